//! Installs npm packages, in exactly the versions of a lock file.

use crate::{debian, installation::install_once, steps::Steps};
use anyhow::{Context as _, ensure};
use std::{
    fs, io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

/// The oldest version of Node.js that can install all packages.
const NODE_MAJOR: u32 = 18;
/// The files that list all packages and their versions.
const FILES: [&str; 2] = ["package.json", "package-lock.json"];

/// Installs the packages that the files in `source` list, into `built`, and returns the directory
/// `node_modules` there.
pub(crate) fn find_or_install(
    steps: &mut Steps,
    title: &str,
    (source, built): (&Path, &Path),
) -> anyhow::Result<PathBuf> {
    let read = |file| {
        let path = source.join(file);
        fs::read_to_string(&path).with_context(|| path.display().to_string())
    };
    let [packages, lock] = FILES.map(read);
    let (packages, lock) = (packages?, lock?);
    install_once(built, &format!("{packages}{lock}"), || {
        find_or_install_node(steps)?;
        for (file, content) in FILES.iter().zip([&packages, &lock]) {
            fs::write(built.join(file), content).with_context(|| built.display().to_string())?;
        }
        // `npm ci` refuses a lock file that lacks the packages for other platforms, and only a
        // machine that can download these packages can list them. `npm install` uses the same
        // versions and checks the same hashes.
        let mut install = steps.command("npm");
        install.args(["install", "--no-save", "--no-audit", "--no-fund", "--no-update-notifier"]);
        install.arg("--ignore-scripts");
        steps.run(title, install.current_dir(built))
    })?;
    Ok(built.join("node_modules"))
}

/// Makes sure that Node.js and npm are installed.
fn find_or_install_node(steps: &mut Steps) -> anyhow::Result<()> {
    debian::install_missing(steps, debian::NODE)?;
    let found = major().context("`node --version` fails")?;
    ensure!(found >= NODE_MAJOR, "Node.js {found} is too old; install {NODE_MAJOR} or later");
    Ok(())
}

/// The major version of the machine's Node.js; `None` if there is none.
pub(crate) fn major() -> Option<u32> {
    let output = Command::new("node").arg("--version").output().ok()?;
    major_of(std::str::from_utf8(&output.stdout).ok()?)
}

fn major_of(version: &str) -> Option<u32> {
    version.trim().strip_prefix('v')?.split('.').next()?.parse().ok()
}

/// Creates the symbolic link `link` to `to`, and replaces an earlier one.
pub(crate) fn link(to: &Path, link: &Path) -> anyhow::Result<()> {
    match fs::remove_file(link) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => symlink(to, link),
    }
    .with_context(|| link.display().to_string())
}

#[cfg(test)]
mod tests {
    use super::major_of;

    #[test]
    fn the_major_version_of_node_is_parsed() {
        assert_eq!(major_of("v18.19.0\n"), Some(18));
        assert_eq!(major_of("18"), None);
    }
}
