//! A project with scripts, which run in Polity or in an environment that micromamba has made alone.

use crate::bench::{
    bench_env::BenchEnv,
    local_network::Node,
    process::{self, CommandOutput},
    programs::READ_TABLE,
};
use anyhow::Context as _;
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};
use xtask_lib::{included::entries, installation::install_once};

const LIMIT: Duration = Duration::from_secs(3_600);
const LOCK: &str = "polity.lock";
pub(super) const SHELL_SCRIPT: &str = "task.sh";

pub(super) struct ScriptDir<'a> {
    env: &'a BenchEnv,
    pub(super) path: PathBuf,
    pub(super) scripts: Vec<String>,
    /// Keeps the lock and micromamba's environment from one run to the next.
    cache: PathBuf,
}

impl<'a> ScriptDir<'a> {
    /// Copies the first `count` scripts of `bench/programs` and `bench/linux`.
    pub(super) fn with_programs(env: &'a BenchEnv, count: Option<u64>) -> anyhow::Result<Self> {
        let mut sources = entries(&env.scripts)?;
        sources.retain(|source| !source.ends_with(READ_TABLE));
        sources.extend(entries(&env.scripts.with_file_name("linux"))?);
        sources.truncate(count.unwrap_or(env.full_or_quick(sources.len() as u64, 1)) as usize);
        let path = env.new_dir("project")?;
        let mut scripts = Vec::new();
        for source in sources {
            let name = source.file_name().context("a script has no name")?;
            fs::copy(&source, path.join(name))?;
            scripts.push(name.display().to_string());
        }
        let cache = env.cache.join(format!("linux/programs-{}", scripts.len()));
        Ok(Self { env, path, scripts, cache })
    }

    pub(super) fn with_shell_script(env: &'a BenchEnv, source: &str) -> anyhow::Result<Self> {
        let path = env.new_dir("project")?;
        fs::write(path.join(SHELL_SCRIPT), source)?;
        let cache = env.cache.join("linux/shell");
        Ok(Self { env, path, scripts: vec![SHELL_SCRIPT.into()], cache })
    }

    /// Gives both sides the same builds of all packages.
    pub(super) fn installed(self) -> anyhow::Result<Self> {
        let kept_lock = self.cache.join(LOCK);
        if kept_lock.try_exists()? {
            fs::copy(&kept_lock, self.path.join(LOCK))?;
        }
        self.run(&mut self.install_command())?;
        let mut explicit = String::from("@EXPLICIT\n");
        for line in self.locked("conda ")? {
            let channel_and_file: Vec<_> = line.split(' ').take(2).collect();
            explicit += &format!("https://conda.anaconda.org/{}\n", channel_and_file.join("/"));
        }
        install_once(&self.cache, &explicit, || {
            let list = self.cache.join("explicit.txt");
            fs::write(&list, &explicit)?;
            self.run(micromamba_create(&self.cache).arg("--file").arg(list))?;
            fs::copy(self.path.join(LOCK), kept_lock)?;
            Ok(())
        })?;
        Ok(self)
    }

    pub(super) fn install_command(&self) -> Command {
        let mut install = Command::new(&self.env.polity);
        install.args(["install", "environment"]);
        install
    }

    /// The rest of each line of the lock that has this prefix.
    pub(super) fn locked(&self, prefix: &str) -> anyhow::Result<Vec<String>> {
        let lock = fs::read_to_string(self.path.join(LOCK))?;
        Ok(lock.lines().filter_map(|line| line.strip_prefix(prefix)).map(String::from).collect())
    }

    /// Runs a script with a new argument, so that the node cannot reuse an earlier result.
    pub(super) fn task_ms(&self, node: &Node, script: &str) -> anyhow::Result<f64> {
        let number = self.env.unused_numbers(1).start.to_string();
        let mut run = node.polity(&["run", script, "--linux", "--arg", &number]);
        self.time_ms(run.arg("-o").arg(self.env.unused_path("out")))
    }

    /// Runs a script outside Polity, with one thread.
    pub(super) fn plain_ms(&self, script: &str) -> anyhow::Result<f64> {
        let bin = self.cache.join("env/bin");
        let mut plain = Command::new(bin.join(interpreter(script)));
        plain.env_clear().env("PATH", bin).env("HOME", &self.cache).env("LANG", "C.UTF-8");
        plain.envs([("OPENBLAS_NUM_THREADS", "1"), ("OMP_NUM_THREADS", "1"), ("TZ", "UTC")]);
        self.time_ms(plain.arg(script))
    }

    pub(super) fn time_ms(&self, command: &mut Command) -> anyhow::Result<f64> {
        Ok(self.run(command)?.took.as_secs_f64() * 1e3)
    }

    pub(super) fn run(&self, command: &mut Command) -> anyhow::Result<CommandOutput> {
        process::run(&self.env.scratch, command.current_dir(&self.path), LIMIT)
    }
}

pub(super) fn interpreter(script: &str) -> &'static str {
    match script.rsplit('.').next() {
        Some("py") => "python",
        Some("R") => "Rscript",
        _ => "bash",
    }
}

/// A command that creates the environment `dir/env`, and has all its caches in `dir`.
pub(super) fn micromamba_create(dir: &Path) -> Command {
    let mut create = Command::new("micromamba");
    create.args(["create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge"]);
    create.env("MAMBA_ROOT_PREFIX", dir.join("root")).env("CONDA_PKGS_DIRS", dir.join("packages"));
    create.env("XDG_CACHE_HOME", dir.join("cache")).arg("--prefix").arg(dir.join("env"));
    create
}
