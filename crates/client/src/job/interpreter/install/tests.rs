//! Tests with an interpreter whose versions are short texts.

use super::*;
use objects::Codec;
use std::os::unix::fs::PermissionsExt;

const OLD: &str = "the old one";
const NEW: &str = "the current one";

/// A directory beside the program, and one of the user.
struct Machine {
    root: tempfile::TempDir,
    interpreter: Interpreter,
}

fn version(name: &'static str, content: &str) -> Version {
    Version { name, cid: Cid::of(Codec::Raw, content.as_bytes()).to_string().leak() }
}

impl Machine {
    fn new() -> Self {
        let [python, _] = INTERPRETERS;
        let earlier = vec![(version("python@old", OLD), OLD.len() as u64)].leak();
        let interpreter = Interpreter { current: version("python", NEW), earlier, ..python };
        Self { root: tempfile::tempdir().unwrap(), interpreter }
    }

    fn at(&self, path: &str) -> PathBuf {
        self.root.path().join(path)
    }

    fn write(&self, path: &str, content: &str) {
        fs::create_dir_all(self.at(path).parent().unwrap()).unwrap();
        fs::write(self.at(path), content).unwrap();
    }

    fn installer(&self, name: &str) -> Installer<'_> {
        let version = self.interpreter.versions().find(|version| version.name == name).unwrap();
        let directories = vec![self.at("beside"), self.at("user")];
        Installer { interpreter: &self.interpreter, version, directories }
    }

    fn install(&self, name: &str, content: &str) -> Result<InstalledProgram, Failure> {
        self.installer(name).install_with(&|_| Ok(content.into()))
    }

    fn for_new_jobs(&self) -> Option<PathBuf> {
        self.interpreter.file_in(&self.installer("python").directories)
    }

    /// Each file with its content.
    fn files(&self, directory: &str) -> Vec<String> {
        let describe = |entry: io::Result<fs::DirEntry>| {
            let entry = entry.unwrap();
            let content = fs::read_to_string(entry.path()).unwrap();
            format!("{}: {content}", entry.file_name().display())
        };
        let mut files: Vec<_> = fs::read_dir(self.at(directory)).unwrap().map(describe).collect();
        files.sort();
        files
    }
}

#[test]
fn an_earlier_version_serves_no_new_job_and_stays_for_reruns() {
    let machine = Machine::new();
    machine.write("beside/python.wasm", OLD);
    machine.write("beside/python.aot", "old code");
    machine.write("beside/.python/part", "left by Ctrl-C");
    assert_eq!(machine.for_new_jobs(), None);
    assert_eq!(machine.installer("python@old").find(), Ok(Some(machine.at("beside/python.wasm"))));

    let (path, kept) = (machine.at("beside/python.wasm"), machine.at("beside/python@old.wasm"));
    let installed = InstalledProgram { path: path.clone(), kept: Some(kept.clone()) };
    assert_eq!(machine.install("python", NEW), Ok(installed));
    assert_eq!(
        machine.files("beside"),
        [
            "python.wasm: the current one",
            "python@old.aot: old code",
            "python@old.wasm: the old one"
        ]
    );
    assert_eq!(machine.for_new_jobs(), Some(path.clone()));
    for (name, path) in [("python", path), ("python@old", kept)] {
        let again = machine.installer(name).install_with(&|_| panic!("{name} is there"));
        assert_eq!(again, Ok(InstalledProgram { path, kept: None }));
    }
}

#[test]
fn an_earlier_version_is_installed_under_its_own_name() {
    let machine = Machine::new();
    machine.install("python@old", OLD).unwrap();
    assert_eq!(machine.files("beside"), ["python@old.wasm: the old one"]);
    assert_eq!(machine.for_new_jobs(), None);
}

#[test]
fn a_wrong_program_replaces_nothing_and_an_unknown_one_is_kept() {
    let machine = Machine::new();
    machine.write("beside/python.wasm", "my own");
    let failure = machine.install("python", "made wrongly").unwrap_err();
    assert!(failure.message.contains(machine.interpreter.current.cid), "{failure:?}");
    assert_eq!(machine.files("beside"), ["python.wasm: my own"]);
    let kept = machine.install("python", NEW).unwrap().kept.unwrap();
    assert_eq!(fs::read_to_string(&kept).unwrap(), "my own");
    assert!(machine.interpreter.all_files_in(&[machine.at("beside")]).contains(&kept));
}

#[test]
fn the_users_directory_takes_what_the_other_one_cannot() {
    let machine = Machine::new();
    machine.write("beside/python.wasm", OLD);
    machine.write("user/python.wasm", NEW);
    assert_eq!(machine.for_new_jobs(), Some(machine.at("user/python.wasm")));
    let installer = machine.installer("python");
    assert_eq!(installer.check_not_hidden(&machine.at("user")), Ok(()));
    machine.write("beside/python.wasm", "another");
    assert!(installer.check_not_hidden(&machine.at("user")).is_err());

    let refuse = |path: &Path| match path.ends_with("beside") {
        true => Err(io::Error::other("others write there")),
        false => Ok(()),
    };
    let locked = installer.lock_directory(&refuse).unwrap();
    assert_eq!(locked.path, machine.at("user"));
    assert!(installer.lock_directory(&refuse).unwrap_err().message.contains("another command"));
    let failure = installer.lock_directory(&|_| Err(io::Error::other("open to all"))).unwrap_err();
    assert!(failure.message.contains("user: open to all"), "{failure:?}");
}

#[test]
fn a_directory_that_anybody_can_write_is_passed_over() {
    let machine = Machine::new();
    machine.write("beside/python.wasm", "planted");
    assert_eq!(machine.installer("python").passed_over(), None);
    fs::set_permissions(machine.at("beside"), fs::Permissions::from_mode(0o777)).unwrap();
    assert_eq!(machine.for_new_jobs(), None);
    let reason = machine.installer("python").passed_over().unwrap();
    assert!(reason.contains("beside/python.wasm is not used: other users"), "{reason}");

    let path = machine.install("python", NEW).unwrap().path;
    assert_eq!(path, machine.at("user/python.wasm"));
    assert_eq!(machine.for_new_jobs(), Some(path));
    assert_eq!(machine.files("beside"), ["python.wasm: planted"]);
}
