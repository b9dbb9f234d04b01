//! A device in a temporary directory, with rules and commands for it.

use bytes::Bytes;
use futures::FutureExt;
use identity::{Digest, PublicKey};
use native::{AccessRule, AccessRules, Allowed, Error, RuleKey, Submitter};
use objects::{Cid, Codec};
use protocol::{
    End, Limits,
    fleet::Access,
    port::{
        HostChange, HostContent, HostEntry, HostView, PreparedProgram, RunOutput, RunRequest,
        RunResult,
    },
};
use std::{
    fmt::Debug,
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    sync::mpsc,
};
use tempfile::TempDir;

pub(crate) const OWNER: Submitter = Submitter { key: PublicKey([1; 32]), is_owner: true };

/// Has a data directory `data`, a file `secret`, and the directory `app`.
pub(crate) struct Device {
    root: PathBuf,
    _directory: TempDir,
}

impl Device {
    pub(crate) fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let device = Self { root: directory.path().canonicalize().unwrap(), _directory: directory };
        device.write("data/key", "key");
        device.write("secret", "secret");
        fs::create_dir(device.path("app")).unwrap();
        device
    }

    /// An absolute name stays as it is.
    pub(crate) fn path(&self, name: &str) -> String {
        self.root.join(name).to_str().unwrap().into()
    }

    pub(crate) fn paths<T: FromIterator<String>>(&self, names: &[&str]) -> T {
        names.iter().map(|name| self.path(name)).collect()
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        let path = self.root.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    pub(crate) fn link(&self, name: &str, target: &str) {
        symlink(target, self.path(name)).unwrap();
    }

    pub(crate) fn fifo(&self, name: &str) {
        rustix::fs::mkfifoat(rustix::fs::CWD, self.path(name), 0o600.into()).unwrap();
    }

    /// Everything below a directory, sorted: `name=text`, `name/`, `name->target` or `name|`.
    pub(crate) fn tree(&self, name: &str) -> Vec<String> {
        let top = self.root.join(name);
        let (mut open, mut found) = (vec![top.clone()], Vec::new());
        while let Some(directory) = open.pop() {
            for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
                let (path, kind) = (entry.path(), entry.file_type().unwrap());
                let rest = if kind.is_dir() {
                    open.push(path.clone());
                    "/".into()
                } else if kind.is_symlink() {
                    format!("->{}", fs::read_link(&path).unwrap().display())
                } else if kind.is_file() {
                    format!("={}", fs::read_to_string(&path).unwrap())
                } else {
                    "|".into()
                };
                found.push(format!("{}{rest}", path.strip_prefix(&top).unwrap().display()));
            }
        }
        found.sort();
        found
    }

    /// The entries of a view in the form of [`Self::tree`].
    pub(crate) fn listed(&self, view: &HostView) -> Vec<String> {
        let line = |(path, entry): (&String, &HostEntry)| {
            let name = Path::new(path).strip_prefix(&self.root).unwrap().display();
            match &entry.content {
                HostContent::Directory => format!("{name}/"),
                HostContent::File(bytes) => format!("{name}={}", String::from_utf8_lossy(bytes)),
                HostContent::Symlink(target) => format!("{name}->{target}"),
            }
        };
        view.entries.iter().map(line).collect()
    }

    pub(crate) fn permissions(&self, rules: &[AccessRule]) -> Result<AccessRules, Error> {
        AccessRules::new(rules, &self.root.join("data"))
    }

    /// A command that wants these paths, where the owner may write the `granted` ones.
    pub(crate) fn allow(&self, granted: &[&str], read: &[&str], write: &[&str]) -> Allowed {
        let rule = AccessRule { write: self.paths(granted), ..owner_rule() };
        let wanted =
            Access { read: self.paths(read), write: self.paths(write), ..Access::default() };
        self.permissions(&[rule]).unwrap().allow(OWNER, &wanted, None).unwrap()
    }
}

pub(crate) fn owner_rule() -> AccessRule {
    AccessRule { keys: vec![RuleKey::Owner], ..AccessRule::default() }
}

pub(crate) fn request() -> RunRequest {
    RunRequest {
        program: Cid::of(Codec::Raw, b""),
        bytes: Bytes::new(),
        args: Vec::new(),
        inputs: Vec::new(),
        stdin: None,
        stored: None,
        env: Vec::new(),
        seed: Digest::default(),
        limits: Limits::default(),
        host: None,
        watcher: None,
    }
}

/// Stands for the engine, which an adapter must not import.
pub(crate) fn program(
    code: u32,
    work: impl FnOnce(RunRequest) -> Vec<(String, HostChange)> + Send + 'static,
) -> PreparedProgram {
    Box::new(move |request| {
        let output = RunOutput {
            end: End::Exit(code),
            fuel_used: 1,
            stdout: Bytes::new(),
            stderr: Bytes::new(),
            outputs: Vec::new(),
            spilled: None,
            host_changes: work(request).into_iter().collect(),
        };
        std::future::ready(RunResult::Done(output)).boxed()
    })
}

/// The request as the engine gets it.
pub(crate) async fn passed(allowed: Allowed, request: RunRequest) -> Result<RunRequest, Error> {
    let (sender, receiver) = mpsc::channel();
    let keep = move |request| sender.send(request).map(|()| Vec::new()).unwrap();
    allowed.run_sandboxed(program(0, keep), request).await?;
    Ok(receiver.recv().unwrap())
}

pub(crate) async fn view_of(allowed: Allowed) -> Result<HostView, Error> {
    Ok(passed(allowed, request()).await?.host.unwrap())
}

/// Checks the kind of an error and a part of its sentence, and that the sentence fits on the ledger.
#[track_caller]
pub(crate) fn assert_error<T: Debug>(
    result: Result<T, Error>,
    kind: fn(String) -> Error,
    part: &str,
) {
    let error = result.unwrap_err();
    let sentence = error.to_string();
    assert_eq!(error, kind(sentence.clone()));
    assert!(sentence.contains(part), "{sentence}");
    assert!(sentence.chars().count() < 200 && !sentence.contains(char::is_control), "{sentence}");
}
