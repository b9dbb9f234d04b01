//! Builds programs that make preview 1 calls, and compares the error numbers.

use super::{
    stored_files::{loaded, stored},
    support::{engine_of, errnos_of, request},
};
use bytes::Bytes;
use execution::{GuestInterface, RunRequest, RunResult};
use protocol::End;

pub(crate) const EXIST: u8 = 20;
pub(crate) const ILSEQ: u8 = 25;
pub(crate) const INVAL: u8 = 28;
pub(crate) const ISDIR: u8 = 31;
pub(crate) const NAMETOOLONG: u8 = 37;
pub(crate) const NOENT: u8 = 44;
pub(crate) const NOTDIR: u8 = 54;
pub(crate) const NOTEMPTY: u8 = 55;
pub(crate) const PERM: u8 = 63;
pub(crate) const ROFS: u8 = 69;

pub(crate) const READ: u64 = 2;
pub(crate) const WRITE: u64 = 64;
pub(crate) const CREAT: u32 = 1;
pub(crate) const DIRECTORY: u32 = 2;
pub(crate) const EXCL: u32 = 4;
pub(crate) const TRUNC: u32 = 8;

/// Builds a program from host calls, together with the data that holds their paths, and the
/// expected error numbers.
#[derive(Default)]
pub(crate) struct Script {
    interface: GuestInterface,
    data: String,
    next: usize,
    calls: Vec<String>,
    expected: Vec<u8>,
}

impl Script {
    /// A script for an engine with this system interface.
    pub(crate) fn new(interface: GuestInterface) -> Self {
        Self { interface, ..Self::default() }
    }

    /// Adds a string to the data and returns its address and length as arguments.
    pub(crate) fn text(&mut self, bytes: &[u8]) -> String {
        let at = 1024 + self.next;
        self.next += bytes.len();
        let escaped: String = bytes.iter().map(|byte| format!("\\{byte:02x}")).collect();
        self.data += &format!("(data (i32.const {at}) \"{escaped}\")\n");
        format!("(i32.const {at}) (i32.const {})", bytes.len())
    }

    pub(crate) fn call(&mut self, call: String, errno: u8) {
        self.calls.push(call);
        self.expected.push(errno);
    }

    pub(crate) fn open(
        &mut self,
        fd: u32,
        path: impl AsRef<[u8]>,
        how: u32,
        rights: u64,
        errno: u8,
    ) {
        self.open_with(fd, path, how, rights, 0, errno);
    }

    pub(crate) fn open_with(
        &mut self,
        fd: u32,
        path: impl AsRef<[u8]>,
        how: u32,
        rights: u64,
        flags: u32,
        errno: u8,
    ) {
        let path = self.text(path.as_ref());
        let call = format!(
            "(call $path_open (i32.const {fd}) (i32.const 1) {path} (i32.const {how})
               (i64.const {rights}) (i64.const 0) (i32.const {flags}) (i32.const 0))"
        );
        self.call(call, errno);
    }

    /// Adds a call that takes a descriptor and a path.
    pub(crate) fn at(&mut self, name: &str, fd: u32, path: impl AsRef<[u8]>, errno: u8) {
        let path = self.text(path.as_ref());
        self.call(format!("(call ${name} (i32.const {fd}) {path})"), errno);
    }

    pub(crate) fn stat(&mut self, fd: u32, path: impl AsRef<[u8]>, errno: u8) {
        let path = self.text(path.as_ref());
        let result = "(i32.const 128)";
        self.call(
            format!("(call $path_filestat_get (i32.const {fd}) (i32.const 0) {path} {result})"),
            errno,
        );
    }

    pub(crate) fn rename(&mut self, from: (u32, &str), to: (u32, &str), errno: u8) {
        let (old, new) = (self.text(from.1.as_bytes()), self.text(to.1.as_bytes()));
        let call =
            format!("(call $path_rename (i32.const {}) {old} (i32.const {}) {new})", from.0, to.0);
        self.call(call, errno);
    }

    /// Adds a call that opens a path without following a symbolic link at its end.
    pub(crate) fn open_link(&mut self, fd: u32, path: &str, how: u32, errno: u8) {
        let path = self.text(path.as_bytes());
        let call = format!(
            "(call $path_open (i32.const {fd}) (i32.const 0) {path} (i32.const {how})
               (i64.const {READ}) (i64.const 0) (i32.const 0) (i32.const 0))"
        );
        self.call(call, errno);
    }

    pub(crate) fn symlink(&mut self, target: &str, (fd, path): (u32, &str), errno: u8) {
        let (target, path) = (self.text(target.as_bytes()), self.text(path.as_bytes()));
        self.call(format!("(call $path_symlink {target} (i32.const {fd}) {path})"), errno);
    }

    pub(crate) fn link(&mut self, lookup: u32, old: (u32, &str), new: (u32, &str), errno: u8) {
        let (old_path, new_path) = (self.text(old.1.as_bytes()), self.text(new.1.as_bytes()));
        let call = format!(
            "(call $path_link (i32.const {}) (i32.const {lookup}) {old_path} (i32.const {}) {new_path})",
            old.0, new.0
        );
        self.call(call, errno);
    }

    /// Adds a write of `bytes` to a descriptor.
    pub(crate) fn write(&mut self, fd: u32, bytes: &str, errno: u8) {
        let list = self.buffer(bytes);
        let call = format!("(call $fd_write (i32.const {fd}) {list} (i32.const 0))");
        self.call(call, errno);
    }

    /// Adds a list of one buffer that holds `bytes`, and returns the list as arguments.
    pub(crate) fn buffer(&mut self, bytes: &str) -> String {
        let at = 1024 + self.next;
        self.text(bytes.as_bytes());
        let len = bytes.len() as u32;
        let list: Vec<u8> = [at as u32, len].into_iter().flat_map(u32::to_le_bytes).collect();
        let list = self.text(&list);
        format!("{} (i32.const 1)", list.split_inclusive(')').next().unwrap_or_default())
    }

    pub(crate) fn request(&self) -> RunRequest {
        let calls: Vec<&str> = self.calls.iter().map(String::as_str).collect();
        let mut request = request(&errnos_of(&self.data, &calls));
        request.inputs = vec![("a.csv".into(), "1,2,3\n".into()), ("b.csv".into(), "4\n".into())];
        request
    }

    /// Runs all calls, compares their error numbers, and returns the output files.
    pub(crate) async fn check(self) -> Vec<(String, Bytes)> {
        let engine = engine_of(self.interface);
        let run = async |request| match engine.run(request).await {
            RunResult::Done(output) => loaded(output),
            RunResult::NoResult(reason) => panic!("no result: {reason:?}"),
        };
        let output = run(self.request()).await;
        assert_eq!(output, run(stored(self.request(), |_| {})).await, "with stored inputs");
        assert_eq!(output.end, End::Exit(0));
        for (at, call) in self.calls.iter().enumerate() {
            assert_eq!(output.stdout[at], self.expected[at], "call {at}: {call}\n{}", self.data);
        }
        output.outputs
    }
}
