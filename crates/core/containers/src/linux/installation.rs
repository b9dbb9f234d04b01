//! Installs the packages of a lock into a private directory, each step in a box without a network.
//!
//! micromamba unpacks the conda packages with the machine's C library, and runs none of their code.
//! All later steps are those of `install.sh`, under the conditions of a task.

use super::{
    LinuxError, archives,
    environment_files::{FileVersions, normalize, overlapping, stem},
    environments::{HOME_DIR, Manifest, PREFIX_DIR},
    install_context::InstallContext,
    linux_box::{BoxUser, Confinement, LinuxBox, STDERR, STDOUT},
    repeat::{Conditions, PREFIX, package_variables},
    scratch_dir::ScratchDir,
    usage::Bounds,
};
use crate::{Isolation, helper::Mount, state::remove_tree};
use identity::Digest;
use protocol::{
    DAY_MS, Limits,
    linux::{BoxVersion, HOME, Lock, Package, PackageFormat},
};
use std::{
    cell::Cell,
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

const SCRIPT: &str = "/polity/install.sh";
const STEP_LIMITS: Limits = Limits { output_bytes: 64 << 20, wall_ms: DAY_MS, ..Limits::UNLIMITED };
/// An installation ends before it takes the last space from other programs.
const RESERVE_BYTES: u64 = 64 << 20;
const LOG_LINES: usize = 15;
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);
/// The progress after the conda packages, and after all others, in thousandths.
const UNPACKED: usize = 600;
const INSTALLED: usize = 850;
/// What micromamba needs of the machine.
const LOADER: &str = "/lib64/ld-linux-x86-64.so.2";
const LIBRARIES: [&str; 6] =
    ["libc.so.6", "libdl.so.2", "libm.so.6", "libpthread.so.0", "libresolv.so.2", "librt.so.1"];
/// A shell sets these for itself.
const SHELL_VARIABLES: [&str; 5] = ["_", "OLDPWD", "PS1", "PWD", "SHLVL"];

struct Installation<'a> {
    scratch: &'a Path,
    prefix: PathBuf,
    user: BoxUser,
    conditions: Conditions,
    bounds: Bounds,
    manifest: Manifest,
    site: &'a InstallContext<'a>,
    confinement: Confinement,
    reported: Cell<usize>,
}

/// Fills `target` with the archives below `cache`. It blocks.
pub(super) fn install(
    lock: &Lock,
    cache: &Path,
    scratch: &ScratchDir,
    target: &Path,
    site: &InstallContext<'_>,
) -> Result<Manifest, LinuxError> {
    let machine = &site.state.machine;
    let confinement = site.confinement(scratch.watch.clone())?;
    let cores =
        confinement.lease.as_ref().map_or(machine.cores, |lease| lease.cores.into()).to_string();
    let scratch = &*scratch.path;
    let is_under_gvisor = confinement.isolation == Isolation::Runsc;
    // Both versions install the same files, but version 1 would wait in each step under gVisor.
    let version = if is_under_gvisor { BoxVersion::V2 } else { BoxVersion::V1 };
    let start_seconds = lock.day.start().0 / 1_000;
    let mut installation = Installation {
        scratch,
        prefix: target.join(PREFIX_DIR),
        user: BoxUser::find()?,
        conditions: Conditions {
            version,
            is_under_gvisor,
            seed: Digest::default(),
            start_seconds,
            cpus: 1,
        },
        bounds: Bounds::new(STEP_LIMITS, machine.memory_bytes, RESERVE_BYTES),
        manifest: Manifest { variables: package_variables(lock), ..Manifest::default() },
        site,
        confinement,
        reported: Cell::new(0),
    };
    installation.user.create_dir(&scratch.join("archives"))?;
    archives::gather(lock, cache, &scratch.join("archives"))?;
    let (conda, mut others): (Vec<_>, Vec<_>) =
        lock.packages.iter().partition(|package| package.format == PackageFormat::Conda);
    others.sort_by_key(|package| package.format);
    installation.unpack(&conda)?;
    installation.run_step("the shell", &["shell"], Mount::Writable)?;
    installation.activate()?;
    let has_script = |package: &&Package| {
        let (name, _) = package.name_and_version();
        installation.prefix.join(format!("bin/.{name}-post-link.sh")).symlink_metadata().is_ok()
    };
    let scripted: Vec<_> = conda.into_iter().filter(has_script).chain(others).collect();
    installation.run_scripts(&scripted)?;
    installation.report(INSTALLED);
    installation.run_step("the caches", &["caches", &cores], Mount::Writable)?;
    normalize(&installation.prefix)?;
    installation.run_step("the list of fonts", &["home"], Mount::ReadOnly)?;
    normalize(&scratch.join(HOME_DIR))?;
    fs::rename(scratch.join(HOME_DIR), target.join(HOME_DIR))?;
    Ok(installation.manifest)
}

impl Installation<'_> {
    fn unpack(&mut self, packages: &[&Package]) -> Result<(), LinuxError> {
        let command = format!(
            "{} create --no-rc --offline --yes --quiet --no-pyc --skip-run-link-scripts \
             --root-prefix /opt/mamba --prefix {PREFIX} --file /packages.txt",
            installer()
        );
        let mut step = LinuxBox::empty(command.split(' ').map(String::from).collect());
        let mut list = "@EXPLICIT\n".to_string();
        for Package { file_name, sha256, .. } in packages {
            list += &format!("file:///archives/{file_name}#sha256:{sha256}\n");
        }
        step.root.files.insert("/packages.txt".into(), list.into());
        step.variables.insert("HOME".into(), HOME.into());
        step.variables.insert("LD_LIBRARY_PATH".into(), "/lib64".into());
        step.mount(LOADER, Mount::ReadOnly(LOADER.into()));
        let libraries = library_dir()?;
        for name in LIBRARIES {
            step.mount(&format!("/lib64/{name}"), Mount::ReadOnly(libraries.join(name)));
        }
        // On one mount, micromamba links the unpacked files and does not copy them.
        let opt = self.scratch.join("opt");
        self.user.create_dir(&opt)?;
        step.mount("/opt", Mount::Writable(opt.clone()));
        let unpacked = opt.join("mamba/pkgs/file/archives");
        self.run("the conda packages", step, &|| {
            let begun = packages.iter().filter(|package| unpacked.join(stem(package)).exists());
            UNPACKED * begun.count() / (packages.len() + 1)
        })?;
        fs::rename(opt.join(PREFIX_DIR), &self.prefix)?;
        if !fs::symlink_metadata(&self.prefix)?.is_dir() {
            return Err(io::Error::other("a package has replaced the environment by a link").into());
        }
        remove_tree(&opt)?;
        normalize(&self.prefix)?;
        self.manifest.overwriting = overlapping(&self.prefix, packages)?;
        self.report(UNPACKED);
        Ok(())
    }

    fn activate(&mut self) -> Result<(), LinuxError> {
        self.run_step("the activation scripts", &["activate", &installer()], Mount::ReadOnly)?;
        let printed = fs::read(self.scratch.join(STDOUT))?;
        let printed = String::from_utf8_lossy(&printed);
        let (before, after) =
            printed.split_once("\0\0").ok_or_else(|| LinuxError::Installation {
                what: "the activation scripts".into(),
                log: "one of them has ended the shell".into(),
            })?;
        let fixed = self.conditions.variables();
        for line in after.split('\0').filter(|line| !before.split('\0').any(|old| old == *line)) {
            if let Some((name, value)) = line.split_once('=')
                && !fixed.contains_key(name)
                && !SHELL_VARIABLES.contains(&name)
            {
                self.manifest.variables.insert(name.into(), value.into());
            }
        }
        Ok(())
    }

    /// One package at a time, to see which of them changes the files of others.
    fn run_scripts(&mut self, packages: &[&Package]) -> Result<(), LinuxError> {
        if packages.is_empty() {
            return Ok(());
        }
        normalize(&self.prefix)?;
        let mut versions = FileVersions::read(&self.prefix)?;
        for (done, package) in packages.iter().enumerate() {
            self.report(UNPACKED + (INSTALLED - UNPACKED) * done / packages.len());
            let Package { format, file_name, .. } = package;
            let (name, version) = package.name_and_version();
            self.run_step(
                file_name,
                &[&format.to_string(), file_name, name, version],
                Mount::Writable,
            )?;
            // The next package sees the same times on every machine.
            normalize(&self.prefix)?;
            if versions.update(&self.prefix)? && !self.manifest.overwriting.contains(file_name) {
                self.manifest.overwriting.push(file_name.clone());
            }
        }
        Ok(())
    }

    fn run_step(
        &self,
        what: &str,
        args: &[&str],
        access: fn(PathBuf) -> Mount,
    ) -> Result<(), LinuxError> {
        let command = ["bash", SCRIPT].iter().chain(args).map(|word| word.to_string()).collect();
        let mut step = LinuxBox::new(command, access(self.prefix.clone()), &self.conditions);
        step.root.files.insert(SCRIPT.into(), include_bytes!("install.sh").into());
        step.variables.extend(self.manifest.variables.clone());
        self.run(what, step, &|| 0)
    }

    fn run(
        &self,
        what: &str,
        mut step: LinuxBox,
        progress: &dyn Fn() -> usize,
    ) -> Result<(), LinuxError> {
        for (path, name) in [("/tmp", "tmp"), (HOME, HOME_DIR)] {
            let dir = self.scratch.join(name);
            remove_tree(&dir)?;
            self.user.create_dir(&dir)?;
            step.mount(path, Mount::Writable(dir));
        }
        step.mount("/archives", Mount::ReadOnly(self.scratch.join("archives")));
        step.directory = "/tmp".into();
        step.confinement = self.confinement.clone();
        let code = self.site.wait_for(async {
            let mut running = std::pin::pin!(step.run(self.scratch, self.bounds, None));
            loop {
                match tokio::time::timeout(PROGRESS_INTERVAL, &mut running).await {
                    Ok(ended) => return ended,
                    Err(_) => self.report(progress()),
                }
            }
        })??;
        if code == Some(0) {
            return Ok(());
        }
        let printed = fs::read(self.scratch.join(STDERR))?;
        let printed = String::from_utf8_lossy(&printed);
        // An installer that cleans up leaves a disk that is no longer full.
        if printed.contains("No space left on device") || printed.contains("Disk quota exceeded") {
            return Err(LinuxError::DiskFull(self.scratch.into()));
        }
        let lines = printed.lines().skip(printed.lines().count().saturating_sub(LOG_LINES));
        let log: Vec<_> =
            lines.map(|line| format!("  {}", protocol::printable(line, 300))).collect();
        Err(LinuxError::Installation { what: what.into(), log: log.join("\n") })
    }

    fn report(&self, permille: usize) {
        if permille > self.reported.get() {
            self.reported.set(permille);
            (self.site.on_progress)(permille as u16);
        }
    }
}

fn installer() -> String {
    format!("/archives/{}", Package::installer().file_name)
}

/// The directory of the machine's C library, which is that of its loader.
fn library_dir() -> Result<PathBuf, LinuxError> {
    let loader = fs::canonicalize(LOADER).map_err(|error| {
        LinuxError::Unsupported(format!("micromamba needs {LOADER} ({error}); install glibc"))
    })?;
    Ok(disk::parent_dir(&loader).into())
}
