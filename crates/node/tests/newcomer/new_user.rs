//! A new user who types commands, with a home directory and a node of its own.

use super::page::{Step, matches, steps};
use std::{
    env,
    ffi::OsString,
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

/// The binary under test.
pub(crate) const POLITY: &str = env!("CARGO_BIN_EXE_polity");

/// A new user with an empty home directory.
pub(crate) struct Newcomer {
    home: tempfile::TempDir,
}

impl Newcomer {
    pub(crate) fn new() -> Self {
        let home = tempfile::tempdir().unwrap();
        fs::create_dir(home.path().join("work")).unwrap();
        Self { home }
    }

    /// A user whose `polity` is a copy in `bin`, with no interpreter installed beside it.
    pub(crate) fn with_own_program() -> Self {
        let user = Self::new();
        fs::create_dir(user.at("bin")).unwrap();
        fs::copy(POLITY, user.at("bin/polity")).unwrap();
        user
    }

    pub(crate) fn at(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// A command that does not see the settings of the user who runs the tests, except for the Rust
    /// toolchain.
    pub(crate) fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.current_dir(self.at("work")).stdin(Stdio::null()).env_remove("POLITY_DATA");
        for (name, dir) in
            [("DATA", "data"), ("CONFIG", "config"), ("STATE", "state"), ("CACHE", "cache")]
        {
            command.env(format!("XDG_{name}_HOME"), self.at(dir));
        }
        command.env("npm_config_update_notifier", "false").env("npm_config_cache", self.at("npm"));
        command
    }

    /// Follows all steps of a page.
    pub(crate) fn follow(&self, page: &str) {
        let text = fs::read_to_string(root().join(page)).unwrap();
        self.follow_text(page, &text);
    }

    /// Follows only the sections with these headings, on a page that offers alternatives.
    pub(crate) fn follow_sections(&self, page: &str, headings: &[&str]) {
        let text = fs::read_to_string(root().join(page)).unwrap();
        let mut sections = Vec::new();
        for &heading in headings {
            let section = text.split("\n## ").find(|part| part.lines().next() == Some(heading));
            sections.push(section.unwrap_or_else(|| panic!("{page} has no section {heading}")));
        }
        self.follow_text(page, &sections.join("\n"));
    }

    fn follow_text(&self, page: &str, text: &str) {
        let steps = steps(text);
        assert!(steps.len() > 2, "{page} has no steps");
        for step in steps {
            match step {
                Step::File { name, text } => fs::write(self.at("work").join(name), text).unwrap(),
                Step::Typed { command, expected } => self.run_command(page, &command, &expected),
            }
        }
    }

    fn run_command(&self, page: &str, command: &str, expected: &[String]) {
        let mut shell = self.command("sh");
        // Variables stay, as in one terminal.
        let script = format!(
            "exec 2>&1\n[ ! -f $VARIABLES ] || . $VARIABLES\nset -a\n{command}\n\
             export -p > $VARIABLES"
        );
        shell.arg("-ec").arg(script);
        shell.env("PATH", search_path(self.at("bin"))).env("VARIABLES", self.at("variables"));
        let output = shell.output().unwrap();
        let result = String::from_utf8(output.stdout).unwrap();
        eprint!("$ {command}\n{result}");
        assert!(output.status.success(), "{page}: {command}: {}\n{result}", output.status);
        let lines: Vec<_> = result.lines().filter(|line| !line.starts_with("npm warn")).collect();
        let expected_text = expected.join("\n");
        assert!(
            matches(expected, &lines),
            "{page}: {command}\nsays\n{result}\nand not\n{expected_text}"
        );
    }
}

impl Drop for Newcomer {
    fn drop(&mut self) {
        // There may be no node, and a failed test has already reported its reason.
        let _ = self.command(POLITY).args(["down", "--force"]).stderr(Stdio::null()).status();
    }
}

pub(crate) fn root() -> PathBuf {
    PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").unwrap()).join("../..")
}

/// `$POLITY_GUESTS/tools`, else `guests/tools` in the target directory that this test was built in.
pub(crate) fn tools() -> PathBuf {
    let beside = || env::current_exe().unwrap().ancestors().nth(3).unwrap().join("guests");
    let tools = env::var_os("POLITY_GUESTS").map_or_else(beside, PathBuf::from).join("tools");
    assert!(tools.is_dir(), "{} is not there; run: cargo xtask guests", tools.display());
    tools
}

/// The search path: the user's programs, the compilers, the tested binary, then that of the test.
fn search_path(user_bin: PathBuf) -> OsString {
    let own = [user_bin, tools().join("bin"), Path::new(POLITY).parent().unwrap().into()];
    let others = env::var_os("PATH").unwrap();
    env::join_paths(own.into_iter().chain(env::split_paths(&others))).unwrap()
}
