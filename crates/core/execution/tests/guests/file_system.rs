//! Tests the file system of version 4 of the system interface: `/` with copies of the inputs, links,
//! times and rights.

use super::{
    rust_std::compile,
    script::{
        CREAT, DIRECTORY, EXCL, EXIST, INVAL, NOENT, NOTDIR, PERM, READ, ROFS, Script, TRUNC, WRITE,
    },
    support::{LIMITS, command, engine_of, request},
};
use bytes::Bytes;
use execution::{GuestInterface, RunOutput, RunRequest, RunResult};
use protocol::{End, Limits};

const BADF: u8 = 8;
const LOOP: u8 = 32;
const NOTSOCK: u8 = 57;
const XDEV: u8 = 75;
const NOTCAPABLE: u8 = 76;

/// The descriptor of `/`.
const ROOT: u32 = 5;
/// The first descriptor that a program gets.
const NEXT: u32 = 6;

const SOURCE: &str = r#"
use std::{
    env,
    ffi::CString,
    fs,
    io::{Read, Write},
    path::Path,
    time::{Duration, SystemTime},
};

unsafe extern "C" {
    fn symlink(old: *const std::ffi::c_char, new: *const std::ffi::c_char) -> i32;
}

fn link(old: &str, new: &str) -> bool {
    let (old, new) = (CString::new(old).unwrap(), CString::new(new).unwrap());
    unsafe { symlink(old.as_ptr(), new.as_ptr()) == 0 }
}

fn names(path: &str) -> Vec<String> {
    let entries = fs::read_dir(path).unwrap();
    entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

fn text(path: impl AsRef<Path>) -> String {
    fs::read_to_string(path).unwrap()
}

fn main() {
    match env::args().nth(1).as_deref() {
        None => files(),
        Some("links") => links(),
        Some("times") => times(),
        Some("devices") => devices(),
        Some(other) => panic!("{other}"),
    }
}

fn files() {
    assert_eq!(names("."), ["a.csv", "b.csv", "dev", "in", "lib", "out", "tmp"]);
    assert_eq!(names("/in"), ["a.csv", "b.csv", "lib", "out"]);
    assert_eq!(text("a.csv"), "1,2\n");
    assert_eq!(text("lib/deep/c.txt"), text("/in/lib/deep/c.txt"));
    assert_eq!(text("/in/out/d"), "only there");
    assert_eq!(text("/out/../lib/deep/../deep/c.txt"), "c");
    assert!(fs::read("/etc/passwd").is_err());
    assert!(fs::write("/in/a.csv", "x").is_err());
    fs::File::options().append(true).open("a.csv").unwrap().write_all(b"3\n").unwrap();
    assert_eq!((text("a.csv"), text("/in/a.csv")), ("1,2\n3\n".into(), "1,2\n".into()));
    fs::create_dir("plots").unwrap();
    fs::write("plots/one", "1").unwrap();
    fs::write("/tmp/scratch", "x").unwrap();
    fs::copy("/tmp/scratch", "both").unwrap();
    fs::write("/out/both", "out").unwrap();
    fs::rename("lib/deep", "moved").unwrap();
    env::set_current_dir("plots").unwrap();
    fs::write("two", text("../b.csv")).unwrap();
}

fn links() {
    assert!(link("lib/deep", "short"));
    assert_eq!(text("short/c.txt"), "c");
    assert_eq!(fs::read_link("short").unwrap(), Path::new("lib/deep"));
    assert!(fs::symlink_metadata("short").unwrap().is_symlink());
    assert!(fs::metadata("short").unwrap().is_dir());
    assert!(!link("/in", "absolute"));
    assert!(link("../a.csv", "/out/input"));
    assert_eq!(text("/out/input"), "1,2\n");
    assert!(link("loop", "loop"));
    assert!(fs::read("loop").is_err());
    fs::write("new", "one").unwrap();
    fs::hard_link("new", "/out/new").unwrap();
    fs::write("new", "other").unwrap();
    assert_eq!(text("/out/new"), "other");
    assert!(fs::hard_link("/in/a.csv", "linked").is_err());
    fs::remove_file("new").unwrap();
    fs::remove_file("short").unwrap();
    assert_eq!(text("lib/deep/c.txt"), "c");
}

fn devices() {
    assert_eq!(names("/dev"), ["null", "random", "stderr", "stdin", "stdout", "urandom"]);
    assert_eq!(text("/dev/null"), "");
    fs::write("/dev/null", "lost").unwrap();
    assert!(!fs::metadata("/dev/null").unwrap().is_file());
    let random = |path: &str| {
        let mut bytes = [0; 100];
        fs::File::open(path).unwrap().read_exact(&mut bytes).unwrap();
        bytes
    };
    let (one, other) = (random("/dev/urandom"), random("/dev/random"));
    assert!(one != other && one != [0; 100]);
    println!("{}", text("/dev/stdin"));
    fs::write("/dev/stdout", one).unwrap();
    fs::write("/dev/stderr", "error").unwrap();
    assert!(fs::write("/dev/new", "x").is_err());
    assert!(fs::remove_file("/dev/null").is_err());
    assert!(fs::rename("/dev", "other").is_err());
}

fn times() {
    let start = SystemTime::UNIX_EPOCH + Duration::from_secs(946_684_800);
    let modified = |path: &str| fs::metadata(path).unwrap().modified().unwrap();
    assert_eq!((modified("a.csv"), modified("/in/a.csv")), (start, start));
    std::thread::sleep(Duration::from_secs(60));
    fs::write("new", "x").unwrap();
    for changed in ["new", "/"] {
        let age = modified(changed).duration_since(start).unwrap();
        assert!(age >= Duration::from_secs(60) && age < Duration::from_secs(61), "{age:?}");
    }
    let chosen = start - Duration::from_millis(1500);
    fs::File::options().write(true).open("a.csv").unwrap().set_modified(chosen).unwrap();
    assert_eq!((modified("a.csv"), modified("/in/a.csv")), (chosen, start));
}
"#;

fn request_with(program: &Bytes, args: &[&str]) -> RunRequest {
    let mut request = request(program);
    request.args = args.iter().map(|&arg| arg.into()).collect();
    let inputs =
        [("lib/deep/c.txt", "c"), ("a.csv", "1,2\n"), ("out/d", "only there"), ("b.csv", "4\n")];
    request.inputs = inputs.map(|(path, text)| (path.into(), text.into())).into();
    request.limits = Limits { memory_bytes: 64 << 20, ..LIMITS };
    request
}

async fn run(request: RunRequest) -> RunOutput {
    match engine_of(GuestInterface::V4).run(request).await {
        RunResult::Done(output) => output,
        RunResult::NoResult(reason) => panic!("no result: {reason:?}"),
    }
}

#[tokio::test]
async fn the_rust_standard_library_sees_a_whole_file_system() {
    for target in ["wasm32-wasip1", "wasm32-wasip2"] {
        let program = compile(SOURCE, target);
        let results = async |args: &[&str]| {
            let output = run(request_with(&program, args)).await;
            let errors = String::from_utf8_lossy(&output.stderr);
            assert_eq!(output.end, End::Exit(0), "{target} {args:?}: {errors}");
            output.outputs
        };
        let file = |path: &str, text: &'static str| (path.to_owned(), Bytes::from(text));
        let expected = [
            file("a.csv", "1,2\n3\n"),
            file("both", "out"),
            file("moved/c.txt", "c"),
            file("plots/one", "1"),
            file("plots/two", "4\n"),
        ];
        assert_eq!(results(&[]).await, expected);
        assert_eq!(results(&["links"]).await, [file("new", "other")]);
        assert_eq!(results(&["times"]).await, [file("new", "x")]);
        let mut with_devices = request_with(&program, &["devices"]);
        with_devices.stdin = Some("input".into());
        let output = run(with_devices.clone()).await;
        assert_eq!(output.end, End::Exit(0), "{}", String::from_utf8_lossy(&output.stderr));
        assert_eq!((&output.stdout[..6], output.stdout.len()), (&b"input\n"[..], 106));
        assert_eq!((&output.stderr[..], output.outputs.len()), (&b"error"[..], 0));
        assert_eq!(run(with_devices).await, output);
    }
}

fn script() -> Script {
    Script::new(GuestInterface::V4)
}

#[tokio::test]
async fn programs_that_know_only_in_and_out_keep_working() {
    let mut script = script();
    script.open(3, "a.csv", 0, READ, 0);
    script.open(3, "a.csv", 0, WRITE, ROFS);
    script.open(4, "f", CREAT, WRITE, 0);
    script.write(NEXT + 1, "x", 0);
    assert_eq!(script.check().await, [("f".to_owned(), Bytes::from("x"))]);
}

#[tokio::test]
async fn a_program_can_open_a_symbolic_link_only_by_following_it() {
    let mut script = script();
    script.symlink("target", (ROOT, "link"), 0);
    script.open_link(ROOT, "link", 0, LOOP);
    script.open_link(ROOT, "link", DIRECTORY, LOOP);
    script.open_link(ROOT, "link", CREAT | EXCL, EXIST);
    script.open(ROOT, "link", 0, READ, NOENT);
    script.at("path_create_directory", ROOT, "link", EXIST);
    script.at("path_create_directory", ROOT, "target", 0);
    script.open(ROOT, "link", DIRECTORY, READ, 0);
    script.at("path_remove_directory", ROOT, "link", NOTDIR);
    script.at("path_unlink_file", ROOT, "link/", NOTDIR);
    script.at("path_remove_directory", ROOT, "target", 0);
    script.open(ROOT, "link", CREAT, WRITE, 0);
    script.write(NEXT + 1, "through the link", 0);
    script.open(ROOT, "link", DIRECTORY, READ, NOTDIR);
    script.at("path_unlink_file", ROOT, "link", 0);
    script.symlink("loop", (ROOT, "loop"), 0);
    script.open(ROOT, "loop", 0, READ, LOOP);
    assert_eq!(script.check().await, [("target".to_owned(), Bytes::from("through the link"))]);
}

#[tokio::test]
async fn links_need_a_new_name_and_a_relative_target() {
    let mut script = script();
    script.at("path_create_directory", ROOT, "d", 0);
    script.open(ROOT, "f", CREAT, WRITE, 0);
    for (path, errno) in
        [("d", EXIST), ("d/", EXIST), ("f", EXIST), ("f/", NOTDIR), ("new/", NOENT), (".", EXIST)]
    {
        script.symlink("f", (ROOT, path), errno);
        script.link(0, (ROOT, "f"), (ROOT, path), errno);
    }
    script.symlink("/f", (ROOT, "g"), PERM);
    script.symlink("", (ROOT, "g"), NOENT);
    script.link(0, (ROOT, "d"), (ROOT, "g"), PERM);
    script.link(0, (ROOT, "none"), (ROOT, "g"), NOENT);
    script.link(0, (3, "a.csv"), (ROOT, "g"), XDEV);
    script.link(1, (ROOT, "f"), (ROOT, "g"), INVAL);
    script.symlink("none", (ROOT, "dangling"), 0);
    script.link(0, (ROOT, "dangling"), (ROOT, "g"), 0);
    script.open(ROOT, "g", 0, READ, NOENT);
    assert_eq!(script.check().await, [("f".to_owned(), Bytes::new())]);
}

#[tokio::test]
async fn dropped_rights_are_gone() {
    let rights = |fd: u32, base: u64, inheriting: u64| {
        format!(
            "(call $fd_fdstat_set_rights (i32.const {fd}) (i64.const {base}) (i64.const {inheriting}))"
        )
    };
    let (path_open, unlink, set_size) = (1 << 13, 1 << 26, 1 << 19);
    let mut script = script();
    script.open(ROOT, "f", CREAT, READ | WRITE, 0);
    script.write(NEXT, "x", 0);
    script.call(rights(NEXT, READ, 0), 0);
    script.write(NEXT, "y", NOTCAPABLE);
    script.call("(call $fd_sync (i32.const 6))".into(), NOTCAPABLE);
    script.call(rights(NEXT, READ | WRITE, 0), NOTCAPABLE);
    script.call(rights(99, 0, 0), BADF);
    script.call("(call $fd_renumber (i32.const 6) (i32.const 4))".into(), 0);
    script.write(4, "y", NOTCAPABLE);
    script.call(rights(ROOT, path_open | set_size, READ), 0);
    script.at("path_unlink_file", ROOT, "f", NOTCAPABLE);
    script.open(ROOT, "g", CREAT, READ, NOTCAPABLE);
    script.open(ROOT, "f", 0, WRITE, NOTCAPABLE);
    script.open(ROOT, "f", TRUNC, READ, 0);
    script.call(rights(ROOT, path_open | unlink, READ), NOTCAPABLE);
    script.call(rights(ROOT, path_open, READ), 0);
    script.open(ROOT, "f", TRUNC, READ, NOTCAPABLE);
    assert_eq!(script.check().await, [("f".to_owned(), Bytes::new())]);
}

#[tokio::test]
async fn no_descriptor_is_a_socket() {
    let mut script = script();
    for (fd, errno) in [(1, NOTSOCK), (ROOT, NOTSOCK), (NEXT, BADF)] {
        let zeros = |count| "(i32.const 0) ".repeat(count);
        for (name, others) in
            [("sock_accept", 2), ("sock_recv", 5), ("sock_send", 4), ("sock_shutdown", 1)]
        {
            script.call(format!("(call ${name} (i32.const {fd}) {})", zeros(others)), errno);
        }
    }
    script.check().await;
}

#[tokio::test]
async fn copying_an_input_costs_output_and_fuel() {
    let mut script = script();
    script.open(ROOT, "big", 0, WRITE, 0);
    let read_only = script.request();
    script.write(NEXT, "x", 0);
    let writing = script.request();
    let run_with = async |request: &RunRequest, output_bytes| {
        let mut request = request.clone();
        request.inputs = vec![("big".into(), vec![0; 100_000].into())];
        request.limits = Limits { output_bytes, ..request.limits };
        run(request).await
    };
    let (opened, written) =
        (run_with(&read_only, 1 << 20).await, run_with(&writing, 1 << 20).await);
    assert!(opened.outputs.is_empty());
    assert_eq!(written.outputs[0].1.len(), 100_000);
    assert!(written.fuel_used > opened.fuel_used + 100_000, "{written:?}");
    assert_eq!(run_with(&writing, 99_999).await.end, End::OutputLimit);
    assert_eq!(run_with(&read_only, 99_999).await.end, End::Exit(0));
}

/// The stdout of a program that makes `calls` and then prints `len` bytes from address 1024.
async fn printed(data: &str, calls: &[&str], len: u32) -> Bytes {
    let checked = calls.iter().map(|call| format!("(if {call} (then unreachable))\n"));
    let program = command(&format!(
        r#"{data} (func (export "_start") {} (call $print (i32.const 1024) (i32.const {len})))"#,
        checked.collect::<String>()
    ));
    let output = run(request_with(&program, &[])).await;
    assert_eq!(output.end, End::Exit(0));
    output.stdout
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().unwrap())
}

#[tokio::test]
async fn a_directory_has_the_rights_to_create_links() {
    let stat = printed("", &["(call $fd_fdstat_get (i32.const 5) (i32.const 1024))"], 24).await;
    let links = 1 << 11 | 1 << 12 | 1 << 24;
    assert_eq!((u64_at(&stat, 8) & links, u64_at(&stat, 16) & links), (links, links));
}

#[tokio::test]
async fn a_symbolic_link_has_a_type_size_and_times_of_its_own() {
    let link = "(i32.const 5) (i32.const 0) (i32.const 5) (i32.const 1)";
    let calls = [
        "(call $path_symlink (i32.const 0) (i32.const 5) (i32.const 5) (i32.const 5) (i32.const 1))",
        &format!(
            "(call $path_filestat_set_times {link} (i64.const 3) (i64.const 7) (i32.const 4))"
        ),
        &format!("(call $path_filestat_get {link} (i32.const 1024))"),
        "(call $path_filestat_get (i32.const 5) (i32.const 1) (i32.const 5) (i32.const 1)
           (i32.const 1088))",
        "(call $path_readlink (i32.const 5) (i32.const 5) (i32.const 1) (i32.const 1152)
           (i32.const 3) (i32.const 1156))",
    ];
    let seen = printed(r#"(data (i32.const 0) "a.csvs")"#, &calls, 136).await;
    let (own, followed) = seen.split_at(64);
    let start_ns = 946_684_800_000_000_000;
    assert_eq!((own[16], u64_at(own, 32), u64_at(own, 48)), (7, 5, 7));
    assert_eq!((followed[16], u64_at(followed, 32), u64_at(followed, 48)), (4, 4, start_ns));
    assert_eq!(seen[128..], *b"a.c\0\x03\0\0\0", "as much as fits");
}

#[tokio::test]
async fn a_file_keeps_its_inode_number_under_every_name() {
    let (old, new) = ("(i32.const 0) (i32.const 5)", "(i32.const 5) (i32.const 1)");
    let calls = [
        &format!("(call $path_filestat_get (i32.const 5) (i32.const 0) {old} (i32.const 1024))"),
        &format!("(call $path_link (i32.const 5) (i32.const 0) {old} (i32.const 4) {new})"),
        &format!("(call $path_filestat_get (i32.const 4) (i32.const 0) {new} (i32.const 1088))"),
        &format!("(call $path_rename (i32.const 5) {old} (i32.const 5) {new})"),
        &format!("(call $path_filestat_get (i32.const 5) (i32.const 0) {new} (i32.const 1152))"),
        "(call $fd_readdir (i32.const 4) (i32.const 1216) (i32.const 100) (i64.const 2) (i32.const 8))",
    ];
    let seen = printed(r#"(data (i32.const 0) "a.csvs")"#, &calls, 217).await;
    let inode = u64_at(&seen, 8);
    assert_ne!(inode, 0);
    assert_eq!([72, 136, 200].map(|at| u64_at(&seen, at)), [inode; 3]);
    assert_eq!([24, 88, 152].map(|at| u64_at(&seen, at)), [1, 2, 2], "the number of names");
    assert_eq!(seen[216..], *b"s");
}
