//! Directories with installed tools. They stay from one run to the next.

use anyhow::Context as _;
use std::{fs, path::Path};

/// The file that is written last. It holds the version of what is installed.
const MARK: &str = ".installed";

/// Installs a version of something into an empty directory, unless that version is there already. A
/// directory that is incomplete, because an installation failed or was killed, is replaced.
pub fn install_once(
    directory: &Path,
    version: &str,
    install: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mark = directory.join(MARK);
    if fs::read_to_string(&mark).is_ok_and(|installed| installed == version) {
        return Ok(());
    }
    if directory.exists() {
        fs::remove_dir_all(directory).with_context(|| directory.display().to_string())?;
    }
    fs::create_dir_all(directory).with_context(|| directory.display().to_string())?;
    install()?;
    fs::write(&mark, version).with_context(|| mark.display().to_string())
}

#[cfg(test)]
mod tests {
    use super::install_once;
    use anyhow::bail;
    use std::fs;

    #[test]
    fn an_incomplete_or_outdated_installation_is_replaced() {
        let parent = tempfile::tempdir().expect("a directory");
        let directory = parent.path().join("tool");
        let mut runs = 0;
        let mut install = |version: &str, fails: bool| {
            let installed = install_once(&directory, version, || {
                runs += 1;
                assert_eq!(fs::read_dir(&directory)?.count(), 0, "it starts empty");
                fs::write(directory.join("program"), version)?;
                if fails { bail!("no network") } else { Ok(()) }
            });
            assert_eq!(installed.is_err(), fails);
            runs
        };
        let runs = [("1", true), ("1", false), ("1", false), ("2", false)]
            .map(|(version, fails)| install(version, fails));
        assert_eq!(runs, [1, 2, 2, 3]);
    }
}
