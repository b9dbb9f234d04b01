//! Tests the preview 1 calls for files and directories.

use super::{
    script::{
        CREAT, DIRECTORY, EXCL, EXIST, ILSEQ, INVAL, ISDIR, NAMETOOLONG, NOENT, NOTDIR, NOTEMPTY,
        PERM, READ, ROFS, Script, TRUNC, WRITE,
    },
    support::{command, output_of, request, stdout_of},
};
use bytes::Bytes;
use execution::GuestInterface;

#[tokio::test]
async fn paths_cannot_leave_their_directory() {
    let mut script = Script::new(GuestInterface::V3);
    for path in ["..", "../out/f", "/in/a.csv", "/", "a/../..", "./..", "../../etc/passwd"] {
        let errno = if path.starts_with("a/") { NOENT } else { PERM };
        for fd in [3, 4] {
            script.open(fd, path, 0, READ, errno);
            script.open(fd, path, CREAT, WRITE, errno);
            script.stat(fd, path, errno);
            script.at("path_create_directory", fd, path, errno);
            script.at("path_remove_directory", fd, path, errno);
            script.at("path_unlink_file", fd, path, errno);
            script.rename((fd, path), (4, "x"), errno);
        }
    }
    script.at("path_create_directory", 4, "d", 0);
    script.open(4, "d", DIRECTORY, READ, 0);
    script.open(5, "..", 0, READ, PERM);
    script.open(5, "../d", 0, READ, PERM);
    script.open(4, "d/..", 0, READ, 0);
    script.rename((4, "d"), (5, "../e"), PERM);
    assert!(script.check().await.is_empty());
}

#[tokio::test]
async fn inputs_are_read_only() {
    let mut script = Script::new(GuestInterface::V3);
    script.open(3, "a.csv", 0, WRITE, ROFS);
    script.open(3, "a.csv", 0, READ | WRITE, ROFS);
    script.open(3, "a.csv", TRUNC, READ, ROFS);
    script.open(3, "new", CREAT, WRITE, ROFS);
    script.at("path_create_directory", 3, "new", ROFS);
    script.at("path_unlink_file", 3, "a.csv", ROFS);
    script.rename((3, "a.csv"), (4, "a.csv"), ROFS);
    script.rename((3, "a.csv"), (3, "c.csv"), ROFS);
    script.open(3, "a.csv", 0, READ, 0);
    script.write(5, "x", 8);
    script.call("(call $fd_filestat_set_size (i32.const 5) (i64.const 0))".into(), 8);
    script.call(
        "(call $fd_filestat_set_times (i32.const 5) (i64.const 0) (i64.const 0) (i32.const 5))"
            .into(),
        ROFS,
    );
    script.open(4, "f", CREAT, WRITE, 0);
    script.rename((4, "f"), (3, "f"), ROFS);
    let left: Vec<_> = script.check().await.into_iter().map(|(path, _)| path).collect();
    assert_eq!(left, ["f"]);
}

#[tokio::test]
async fn open_flags_are_respected() {
    let mut script = Script::new(GuestInterface::V3);
    script.open(4, "f", 0, READ, NOENT);
    script.open(4, "f", CREAT | EXCL, WRITE, 0);
    script.open(4, "f", CREAT | EXCL, WRITE, EXIST);
    script.open(4, "f", DIRECTORY, READ, NOTDIR);
    script.open(4, "f/", 0, READ, NOTDIR);
    script.open(4, "f/g", CREAT, WRITE, NOTDIR);
    script.open(4, "g/", CREAT, WRITE, ISDIR);
    script.open(4, "g", CREAT | DIRECTORY, WRITE, INVAL);
    script.open(4, "d/f", CREAT, WRITE, NOENT);
    script.open(4, "", CREAT, WRITE, NOENT);
    script.open(4, "f", 16, READ, INVAL);
    script.open(4, ".", 0, READ, 0);
    script.open(4, ".", 0, WRITE, ISDIR);
    script.open(4, ".", CREAT | EXCL, READ, EXIST);
    script.open(4, b"bad\xff", CREAT, WRITE, ILSEQ);
    script.open(4, "line\nbreak", CREAT, WRITE, ILSEQ);
    script.open(4, "n".repeat(256), CREAT, WRITE, NAMETOOLONG);
    script.open(4, "n/".repeat(2100), CREAT, WRITE, NAMETOOLONG);
    script.open(1, "f", 0, READ, NOTDIR);
    script.open(99, "f", 0, READ, 8);
    script.write(5, "content", 0);
    script.open(4, "f", TRUNC, WRITE, 0);
    script.write(7, "new", 0);
    script.open_with(4, "f", 0, WRITE, 1, 0);
    script.write(8, "er", 0);
    let left = script.check().await;
    assert_eq!(left, [("f".to_owned(), Bytes::from("newer"))]);
}

#[tokio::test]
async fn directories_are_created_renamed_and_removed() {
    let mut script = Script::new(GuestInterface::V3);
    script.at("path_create_directory", 4, "d", 0);
    script.at("path_create_directory", 4, "d", EXIST);
    script.at("path_create_directory", 4, "d/e/", 0);
    script.at("path_create_directory", 4, "x/y", NOENT);
    script.at("path_create_directory", 4, ".", EXIST);
    script.open(4, "d/e/f", CREAT, WRITE, 0);
    script.at("path_remove_directory", 4, "d/e", NOTEMPTY);
    script.at("path_remove_directory", 4, "d/e/f", NOTDIR);
    script.at("path_unlink_file", 4, "d/e", ISDIR);
    script.at("path_remove_directory", 4, "d/.", INVAL);
    script.rename((4, "d"), (4, "d/e/g"), INVAL);
    script.rename((4, "d/e/f"), (4, "d/e/g/"), NOTDIR);
    script.rename((4, "none"), (4, "some"), NOENT);
    script.rename((4, "d/e"), (4, "moved"), 0);
    script.stat(4, "d/e/f", NOENT);
    script.stat(4, "moved/f", 0);
    script.at("path_remove_directory", 4, "d", 0);
    script.at("path_remove_directory", 4, "d", NOENT);
    let path = script.text(b"moved/f");
    script.call(
        format!(
            "(call $path_readlink (i32.const 4) {path} (i32.const 0) (i32.const 0) (i32.const 0))"
        ),
        INVAL,
    );
    script.write(5, "kept", 0);
    assert_eq!(script.check().await, [("moved/f".to_owned(), Bytes::from("kept"))]);
}

#[tokio::test]
async fn only_the_right_calls_move_the_file_offset() {
    let mut script = Script::new(GuestInterface::V3);
    script.open(4, "f", CREAT, READ | WRITE, 0);
    script.write(5, "0123456789", 0);
    let list = script.buffer("ab");
    script.call(format!("(call $fd_pwrite (i32.const 5) {list} (i64.const 3) (i32.const 0))"), 0);
    script.write(5, "!", 0);
    script
        .call("(call $fd_seek (i32.const 5) (i64.const -4) (i32.const 2) (i32.const 0))".into(), 0);
    script.write(5, "?", 0);
    script
        .call("(call $fd_seek (i32.const 5) (i64.const 3) (i32.const 1) (i32.const 0))".into(), 0);
    script.write(5, "end", 0);
    script.call(
        "(call $fd_seek (i32.const 5) (i64.const -1) (i32.const 0) (i32.const 0))".into(),
        INVAL,
    );
    script.call(
        "(call $fd_seek (i32.const 5) (i64.const 0) (i32.const 3) (i32.const 0))".into(),
        INVAL,
    );
    script
        .call("(call $fd_seek (i32.const 1) (i64.const 0) (i32.const 1) (i32.const 0))".into(), 70);
    script.call("(call $fd_allocate (i32.const 5) (i64.const 0) (i64.const 20))".into(), 0);
    script.call("(call $fd_allocate (i32.const 5) (i64.const 0) (i64.const 0))".into(), INVAL);
    script.call("(call $fd_allocate (i32.const 5) (i64.const 0) (i64.const 5))".into(), 0);
    script.call(
        "(call $fd_advise (i32.const 5) (i64.const 0) (i64.const 0) (i32.const 6))".into(),
        INVAL,
    );
    script.call("(call $fd_sync (i32.const 5))".into(), 0);
    script.call("(call $fd_datasync (i32.const 5))".into(), 0);
    let left = script.check().await;
    assert_eq!(left, [("f".to_owned(), Bytes::from("012ab56?89!end\0\0\0\0\0\0"))]);
}

#[tokio::test]
async fn descriptors_are_renumbered_and_closed() {
    let mut script = Script::new(GuestInterface::V3);
    script.open(4, "f", CREAT, WRITE, 0);
    script.open(4, "g", CREAT, WRITE, 0);
    script.call("(call $fd_renumber (i32.const 5) (i32.const 6))".into(), 0);
    script.write(5, "x", 8);
    script.write(6, "to f", 0);
    script.call("(call $fd_renumber (i32.const 6) (i32.const 6))".into(), 0);
    script.call("(call $fd_renumber (i32.const 6) (i32.const 9))".into(), 8);
    script.call("(call $fd_close (i32.const 9))".into(), 8);
    script.call("(call $fd_close (i32.const 6))".into(), 0);
    script.call("(call $fd_close (i32.const 6))".into(), 8);
    script.call("(call $fd_close (i32.const 3))".into(), 0);
    script.call("(call $fd_close (i32.const 4))".into(), 0);
    script.open(4, "f", 0, READ, 8);
    let left = script.check().await;
    let empty = ("g".to_owned(), Bytes::new());
    assert_eq!(left, [("f".to_owned(), Bytes::from("to f")), empty]);
}

#[tokio::test]
async fn a_removed_file_can_still_be_written_and_is_not_an_output() {
    let mut script = Script::new(GuestInterface::V3);
    script.open(4, "f", CREAT, WRITE, 0);
    script.at("path_unlink_file", 4, "f", 0);
    script.write(5, "gone", 0);
    script.call("(call $fd_filestat_get (i32.const 5) (i32.const 128))".into(), 0);
    script.open(4, "f", CREAT, WRITE, 0);
    script.write(6, "here", 0);
    script.call("(call $fd_close (i32.const 5))".into(), 0);
    assert_eq!(script.check().await, [("f".to_owned(), Bytes::from("here"))]);
}

/// A program that lists a directory with a buffer of `len` bytes; for each entry it runs `each` and
/// prints the name.
fn lister(fd: u32, len: u32, each: &str) -> String {
    format!(
        r#"(global $cookie (mut i64) (i64.const 0))
        (func $entry (param $at i32) (param $name_len i32)
          {each}
          (call $print (i32.add (local.get $at) (i32.const 24)) (local.get $name_len))
          (i32.store8 (i32.const 100) (i32.const 10))
          (call $print (i32.const 100) (i32.const 1)))
        (func (export "_start") (local $at i32) (local $end i32) (local $name_len i32)
          (loop $fill
            (if (call $fd_readdir (i32.const {fd}) (i32.const 4096) (i32.const {len})
                  (global.get $cookie) (i32.const 0))
              (then unreachable))
            (local.set $at (i32.const 4096))
            (local.set $end (i32.add (i32.const 4096) (i32.load (i32.const 0))))
            (block $filled
              (loop $next
                (br_if $filled
                  (i32.lt_u (i32.sub (local.get $end) (local.get $at)) (i32.const 24)))
                (local.set $name_len (i32.load offset=16 (local.get $at)))
                (br_if $filled
                  (i32.lt_u (i32.sub (local.get $end) (local.get $at))
                    (i32.add (i32.const 24) (local.get $name_len))))
                (call $entry (local.get $at) (local.get $name_len))
                (global.set $cookie (i64.load (local.get $at)))
                (local.set $at
                  (i32.add (local.get $at) (i32.add (i32.const 24) (local.get $name_len))))
                (br $next)))
            (br_if $fill (i32.eq (i32.load (i32.const 0)) (i32.const {len})))))"#
    )
}

#[tokio::test]
async fn listings_are_sorted_for_every_input_order_and_buffer_size() {
    let mut names: Vec<String> = (0..200).map(|i| format!("{:03}", i * 7919 % 1000)).collect();
    let mut sorted = names.clone();
    sorted.sort_unstable();
    let expected = format!(".\n..\n{}\n", sorted.join("\n"));
    for len in [32, 50, 1000, 30_000] {
        names.rotate_left(31);
        let mut request = request(&command(&lister(3, len, "")));
        request.inputs = names.iter().map(|name| (name.clone(), Bytes::new())).collect();
        assert_eq!(stdout_of(request).await, expected, "a buffer of {len} bytes");
    }
}

#[tokio::test]
async fn removing_listed_files_hides_no_other_entry() {
    let remove = r#"
        (if (i32.gt_u (local.get $name_len) (i32.const 2))
          (then
            (if (call $path_unlink_file
                  (i32.const 4) (i32.add (local.get $at) (i32.const 24)) (local.get $name_len))
              (then unreachable))))"#;
    let program = command(&format!(
        r#"(func $make (local $i i32)
             (loop $again
               (i32.store (i32.const 200) (i32.add (i32.const 0x30303030) (local.get $i)))
               (drop (call $path_open (i32.const 4) (i32.const 0) (i32.const 200) (i32.const 4)
                 (i32.const 1) (i64.const 64) (i64.const 0) (i32.const 0) (i32.const 0)))
               (drop (call $fd_close (i32.load (i32.const 0))))
               (local.set $i (i32.add (local.get $i) (i32.const 1)))
               (br_if $again (i32.lt_u (local.get $i) (i32.const 10)))))
           (start $make)
           {}"#,
        lister(4, 100, remove)
    ));
    let output = output_of(request(&program)).await;
    assert!(output.outputs.is_empty(), "{:?}", output.outputs);
    assert_eq!(output.stdout.iter().filter(|byte| **byte == b'\n').count(), 12);
}
