//! The two programs that run models. They are ordinary programs with pinned CIDs, and are installed
//! beside the interpreters.

use crate::{
    failure::Failure,
    job::{content::Content, interpreter},
    text, whole_file,
};
use bytes::Bytes;
use model_format::Architecture;
use objects::Cid;
use std::{
    fs,
    path::{Path, PathBuf},
};

pub const MAX_PROGRAM_BYTES: u64 = 64 << 20;

pub const LLAMA: ModelProgram =
    ModelProgram { name: "llama", pin: include_str!("../../../../models/llama.cid").trim_ascii() };
pub const ONNX: ModelProgram =
    ModelProgram { name: "onnx", pin: include_str!("../../../../models/onnx.cid").trim_ascii() };
pub const PROGRAMS: [ModelProgram; 2] = [LLAMA, ONNX];
/// The programs of version 0.2.1, whose receipts need them for reruns.
pub const RELEASED: [ModelProgram; 2] = [
    ModelProgram {
        name: "llama",
        pin: "bafybeibjm2tbfp4qu66sq6zqo6tcklmxjtnwcqz4hjlju5dqd6x4nr6o5e",
    },
    ModelProgram {
        name: "onnx",
        pin: "bafybeif5vpexfiooau7hfcleqzhg62sgkrtdh53ri4kvs6sfmushvdgfva",
    },
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ModelProgram {
    /// Also the name of its files.
    pub name: &'static str,
    pin: &'static str,
}

/// The file of the program for an architecture, if it is installed.
pub fn find(architecture: &Architecture) -> Option<PathBuf> {
    ModelProgram::of(architecture).find()
}

/// How to get the program whose CID a message lists as missing.
pub(crate) fn install_advice(message: &str) -> Option<String> {
    let mut all = PROGRAMS.iter().chain(&RELEASED);
    let program = all.find(|program| message.contains(program.pin))?;
    Some(format!("the program runs models; run: {}", program.install_command()))
}

impl ModelProgram {
    /// The program of this or an earlier release that has this CID.
    pub fn with_cid(cid: Cid) -> Option<Self> {
        PROGRAMS.into_iter().chain(RELEASED).find(|program| program.cid() == cid)
    }

    pub fn of(architecture: &Architecture) -> Self {
        match architecture {
            Architecture::Llama(_) => LLAMA,
            Architecture::Onnx(_) => ONNX,
        }
    }

    pub fn cid(self) -> Cid {
        self.pin.parse().expect("a test parses every pin")
    }

    pub fn file_in(self, directory: &Path) -> PathBuf {
        directory.join(format!("{}.wasm", self.name))
    }

    /// Where [`Self::install`] writes it. An earlier program leaves the current one in place.
    pub fn installed_file_in(self, directory: &Path) -> PathBuf {
        if RELEASED.contains(&self) {
            self.earlier_file_in(directory, self.cid())
        } else {
            self.file_in(directory)
        }
    }

    pub fn install_command(self) -> &'static str {
        if RELEASED.contains(&self) {
            "polity install models@0.2.1"
        } else {
            "polity install models"
        }
    }

    /// The installed file with the pinned content. A file that cannot be read does not count.
    pub fn find(self) -> Option<PathBuf> {
        self.find_in(&interpreter::directories())
    }

    /// The installed files of this version and of others.
    pub fn all_versions(self) -> Vec<PathBuf> {
        interpreter::versions_in(self.name, &interpreter::directories())
    }

    /// Checks a program against the pin and writes it into a directory. Another version there stays
    /// under a new name, because its receipts need it for reruns.
    ///
    /// # Errors
    /// If the program is not the pinned one, or cannot be written.
    pub fn install(self, program: &Bytes, directory: &Path) -> Result<PathBuf, Failure> {
        let (Self { name, pin }, found) = (self, objects::file(program).0.cid);
        if found != self.cid() {
            return Err(Failure::usage(format!(
                "{name}.wasm has the CID {found}, but Polity needs {pin}"
            ))
            .next("take the file from the package of the right version"));
        }
        let path = self.installed_file_in(directory);
        let failed = |error| Failure::file(&path, &error);
        if let Some(other) = cid_of(&path).filter(|other| *other != found) {
            fs::rename(&path, self.earlier_file_in(directory, other)).map_err(failed)?;
        }
        whole_file::replace(&path, program, 0o644).map_err(failed)?;
        Ok(path)
    }

    fn earlier_file_in(self, directory: &Path, cid: Cid) -> PathBuf {
        directory.join(format!("{}@{}.wasm", self.name, text::short_id(cid)))
    }

    fn find_in(self, directories: &[PathBuf]) -> Option<PathBuf> {
        let mut files = directories.iter().map(|directory| self.installed_file_in(directory));
        files.find(|path| cid_of(path) == Some(self.cid()))
    }
}

fn cid_of(path: &Path) -> Option<Cid> {
    path.metadata().ok().filter(|about| about.is_file() && about.len() <= MAX_PROGRAM_BYTES)?;
    Some(Content::File(path.into()).compute_cids().ok()?.root.cid)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pinned(content: &'static str) -> (ModelProgram, Bytes) {
        let pin = objects::file(&content.into()).0.cid.to_string().leak();
        (ModelProgram { name: "llama", pin }, content.into())
    }

    #[test]
    fn only_the_pinned_program_is_installed_and_found_and_an_earlier_one_stays() {
        let dir = tempfile::tempdir().unwrap();
        let directories = [dir.path().to_path_buf()];
        let ((old, old_bytes), (new, new_bytes)) = (pinned("old"), pinned("new"));
        old.install(&old_bytes, dir.path()).unwrap();
        assert_eq!(new.find_in(&directories), None);
        assert!(new.install(&old_bytes, dir.path()).unwrap_err().message.ends_with(new.pin));
        let path = new.install(&new_bytes, dir.path()).unwrap();
        assert_eq!(new.find_in(&directories), Some(path));
        let all = interpreter::versions_in("llama", &directories);
        assert!(all.iter().any(|path| fs::read(path).unwrap() == old_bytes), "{all:?}");
    }

    #[test]
    fn a_released_program_keeps_its_name_and_has_its_own_advice() {
        for program in RELEASED {
            assert_eq!(ModelProgram::with_cid(program.cid()), Some(program));
            assert!(install_advice(program.pin).unwrap().ends_with("install models@0.2.1"));
            let directory = Path::new("share");
            assert_ne!(program.installed_file_in(directory), program.file_in(directory));
        }
    }

    #[test]
    fn a_rerun_that_lacks_a_program_names_the_command_that_installs_it() {
        for program in PROGRAMS {
            let missing = Failure::usage(format!("missing:\n  the program  {}", program.cid()));
            let next = interpreter::with_install_advice(missing).next.unwrap();
            assert!(next.ends_with("polity install models"), "{next}");
        }
    }
}
