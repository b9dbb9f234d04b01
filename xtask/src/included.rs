//! The commands `stages`, `extensions` and `verifier`: they build the WebAssembly that `polity` includes.
//! The results are committed, so that a build of `polity` needs no second compiler run.

use crate::{guests, project::Project, setup, steps::Steps};
use anyhow::{Context as _, ensure};
use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

const TARGET: &str = "wasm32-wasip1";

/// A program that `polity` includes. Paths begin at the root of the checkout.
pub(crate) struct Included {
    command: &'static str,
    /// The directory where cargo runs; `sources` are relative to it.
    pub(crate) directory: &'static str,
    cargo_args: &'static str,
    rustc_flag: &'static str,
    /// Below the directory of the target.
    built: &'static str,
    /// A name that ends with `.gz` gets the program compressed.
    committed: &'static str,
    /// Files and directories whose change makes the program out of date. The program carries their
    /// digest.
    sources: &'static [&'static str],
}

/// The ready-made stages of flows.
pub(crate) const STAGES: Included = Included {
    command: "stages",
    directory: "stages",
    cargo_args: "--release",
    // With vector instructions the search for the ends of lines is several times as fast.
    rustc_flag: "-Ctarget-feature=+simd128",
    built: "release/stages.wasm",
    committed: "crates/client/src/flow/stages.wasm",
    sources: &["src", "Cargo.toml", "Cargo.lock"],
};

/// The modules that are linked into the Python interpreter.
pub(crate) const EXTENSIONS: [Included; 2] = [
    Included {
        directory: "python/extensions/speed",
        built: "release/speed.wasm",
        committed: "crates/core/execution/src/python/speed.wasm.gz",
        ..EXTENSION
    },
    Included {
        directory: "python/extensions/formats",
        built: "release/formats.wasm",
        committed: "crates/core/execution/src/python/formats.wasm.gz",
        ..EXTENSION
    },
];
const EXTENSION: Included = Included {
    command: "extensions",
    sources: &["src", "build.rs", ".cargo", "Cargo.toml", "Cargo.lock"],
    ..STAGES
};

/// The program inside `verify.html`. Only a release checks its digest. Between releases, the test
/// `verifier` of `execution` says when it is out of date.
pub(crate) const VERIFIER: Included = Included {
    command: "verifier",
    directory: "crates",
    cargo_args: "--profile browser --package statistics --example verifier",
    rustc_flag: "-Ctarget-feature=+bulk-memory",
    built: "browser/examples/verifier.wasm",
    committed: "web/verify/verifier.wasm.gz",
    sources: &[
        "api",
        "base/possession",
        "base/tables",
        "identity",
        "objects",
        "offline",
        "products/datasets/secure-sum",
        "products/datasets/statistics",
        "protocol",
        "../Cargo.lock",
        "../Cargo.toml",
        "../python/interpreter/released",
        "../python/polity/_names.py",
        "../python/polity_checkpoint.py",
        "../python/tools/execute_notebook.py",
        "../python/tools/notebook_parameters.py",
        "../python/tools/run_notebook.py",
    ],
};

impl Included {
    pub(crate) fn build(&self, project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
        setup::targets(project, steps)?;
        let target = guests::build_directory(project);
        let directory = project.root.join(self.directory);
        let mut fetch = steps.cargo("fetch --quiet --locked");
        steps.run("libraries", fetch.current_dir(&directory))?;
        let home = PathBuf::from(env::var_os("HOME").context("HOME is not set")?);
        let cargo_home = env::var_os("CARGO_HOME").map_or(home.join(".cargo"), PathBuf::from);
        // Panic messages name source files. The last matching prefix wins.
        let prefixes = [vec![home], entries(&cargo_home.join("registry/src"))?].concat();
        let flags = prefixes.iter().map(|path| format!("--remap-path-prefix={}=", path.display()));
        let flags: Vec<_> = flags.chain([self.rustc_flag.into()]).collect();
        let line = format!("build --quiet --locked {} --target {TARGET}", self.cargo_args);
        let mut build = steps.cargo_in(&directory, &target, &line);
        steps.run(self.command, build.env("CARGO_ENCODED_RUSTFLAGS", flags.join("\x1f")))?;

        let mut program = read(&target.join(TARGET).join(self.built))?;
        for path in [&cargo_home, &project.root] {
            let shown = format!("{}/", path.display());
            ensure!(
                !String::from_utf8_lossy(&program).contains(&shown),
                "the program contains {shown}"
            );
        }
        let dep_info = read(&target.join(TARGET).join(self.built).with_extension("d"))?;
        self.check_sources_are_listed(&project.root, &String::from_utf8(dep_info)?)?;
        program.extend(self.digest_section(&project.root)?);
        let plain = project.root.join(self.committed.trim_end_matches(".gz"));
        fs::write(&plain, program).context(self.committed)?;
        if self.committed.ends_with(".gz") {
            let mut compress = Command::new("gzip");
            steps
                .run("compression", compress.args(["--best", "--no-name", "--force"]).arg(plain))?;
        }
        Ok(())
    }

    /// Fails unless the committed program was built from the present sources.
    pub(crate) fn check(&self, root: &Path) -> anyhow::Result<()> {
        // With `--force`, a file that is not compressed passes unchanged.
        let mut gzip = Command::new("gzip");
        gzip.args(["--decompress", "--force", "--stdout"]).arg(root.join(self.committed));
        ensure!(
            gzip.output().context("gzip")?.stdout.ends_with(&self.digest_section(root)?),
            "{} is out of date; run: cargo xtask {}",
            self.committed,
            self.command
        );
        Ok(())
    }

    /// `dep_info` is cargo's list of the files that it compiled, as a rule for `make`.
    fn check_sources_are_listed(&self, root: &Path, dep_info: &str) -> anyhow::Result<()> {
        let listed = self.sources.iter().map(|name| root.join(self.directory).join(name));
        let listed = listed.map(fs::canonicalize).collect::<Result<Vec<_>, _>>()?;
        for name in dep_info.replace("\\ ", "\0").split_whitespace().skip(1) {
            let path = fs::canonicalize(name.replace('\0', " ")).context(name.to_owned())?;
            ensure!(
                listed.iter().any(|source| path.starts_with(source)),
                "add {} to the sources in xtask/src/included.rs",
                path.display()
            );
        }
        Ok(())
    }

    /// A custom section of WebAssembly with a digest of the program's sources.
    fn digest_section(&self, root: &Path) -> anyhow::Result<Vec<u8>> {
        let directory = root.join(self.directory);
        let mut paths: Vec<_> = self.sources.iter().map(|name| directory.join(name)).collect();
        let mut bytes = self.rustc_flag.as_bytes().to_vec();
        while let Some(path) = paths.pop() {
            let below = path.strip_prefix(&directory)?;
            let ending = path.extension().and_then(|ending| ending.to_str());
            if path.is_dir() {
                paths.extend(entries(&path)?);
            } else if matches!(ending, Some("rs" | "toml" | "lock" | "py" | "txt")) {
                bytes.extend(below.as_os_str().as_encoded_bytes());
                bytes.extend(read(&path)?);
            }
        }
        let content = format!("\x07sources{}", source_digest(&bytes));
        Ok([&[0, u8::try_from(content.len())?], content.as_bytes()].concat())
    }
}

/// The digest only has to notice a forgotten build, so FNV-1a is enough.
pub(crate) fn source_digest(bytes: &[u8]) -> String {
    let mix = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    format!("{:016x}", bytes.iter().fold(0xcbf2_9ce4_8422_2325, mix))
}

pub fn entries(directory: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let listed = fs::read_dir(directory).with_context(|| directory.display().to_string())?;
    let mut paths = listed.map(|entry| Ok(entry?.path())).collect::<anyhow::Result<Vec<_>>>()?;
    paths.sort();
    Ok(paths)
}

pub(crate) fn read(path: &Path) -> anyhow::Result<Vec<u8>> {
    fs::read(path).with_context(|| path.display().to_string())
}

#[cfg(test)]
mod tests {
    use super::{EXTENSIONS, Included, STAGES, VERIFIER};
    use std::{fs, path::PathBuf};

    #[test]
    fn the_stages_and_extensions_are_built_from_the_present_sources() -> anyhow::Result<()> {
        let here = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it"));
        let root = here.join("..");
        EXTENSIONS.iter().chain([&STAGES]).try_for_each(|included| included.check(&root))
    }

    #[test]
    fn a_changed_or_unlisted_source_of_the_verifier_is_noticed() -> anyhow::Result<()> {
        let dir = tempfile::tempdir()?;
        let root = dir.path();
        let verifier = Included { committed: "program", sources: &["../run.py"], ..VERIFIER };
        fs::create_dir(root.join(verifier.directory))?;
        fs::write(root.join("run.py"), "1")?;
        fs::write(root.join("program"), verifier.digest_section(root)?)?;
        verifier.check(root)?;
        fs::write(root.join("run.py"), "2")?;
        assert!(verifier.check(root).is_err());

        let rule = |name: &str| format!("built: {}", root.join(name).display());
        verifier.check_sources_are_listed(root, &rule("run.py"))?;
        assert!(verifier.check_sources_are_listed(root, &rule("program")).is_err());
        Ok(())
    }
}
