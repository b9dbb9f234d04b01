//! How the changes of a sandboxed program reach the disk.

use crate::support::{Device, assert_error, program, request};
use native::Error;
use protocol::port::{HostChange, HostContent, RunResult};
use std::{
    fs::{self, Permissions},
    os::unix::fs::{MetadataExt, PermissionsExt, chown},
    sync::Arc,
};

/// Changes in the form of [`Device::tree`]; `-name` removes, and `<name` at the end is the origin.
fn changes(device: &Device, lines: &[&str]) -> Vec<(String, HostChange)> {
    let change = |line: &&str| {
        if let Some(name) = line.strip_prefix('-') {
            return (device.path(name), HostChange::Removed);
        }
        let (line, origin) = line.split_once('<').map_or((*line, None), |(a, b)| (a, Some(b)));
        let (name, content) = match (line.split_once('='), line.split_once("->")) {
            (Some((name, text)), _) => (name, HostContent::File(text.to_owned().into())),
            (_, Some((name, target))) => (name, HostContent::Symlink(target.into())),
            _ => (line.trim_end_matches('/'), HostContent::Directory),
        };
        let origin = origin.map(|name| device.path(name));
        (device.path(name), HostChange::Written { content, origin })
    };
    lines.iter().map(change).collect()
}

async fn apply(device: &Device, write: &str, lines: &[&str]) -> Result<RunResult, Error> {
    let changes = changes(device, lines);
    device.allow(&["app"], &[], &[write]).run_sandboxed(program(0, |_| changes), request()).await
}

#[tokio::test]
async fn every_kind_of_change_is_written() {
    let device = Device::new();
    for name in ["changed", "gone", "kept", "old/inner", "to-directory", "to-file/deep/x"] {
        device.write(&format!("app/{name}"), "1");
    }
    device.link("app/current", "old");
    device.fifo("app/pipe");
    let lines = [
        "app/changed=2",
        "-app/gone",
        "-app/old",
        "-app/old/inner",
        "app/new/<app/old",
        "app/new/inner=1<app/old/inner",
        "app/new/empty/",
        "app/current->new",
        "app/to-directory/",
        "app/to-directory/x=3",
        "app/to-file=4",
        "-app/to-file/deep",
        "-app/to-file/deep/x",
    ];
    apply(&device, "app", &lines).await.unwrap();
    let expected = "changed=2 current->new kept=1 new/ new/empty/ new/inner=1 pipe| to-directory/ \
                    to-directory/x=3 to-file=4";
    assert_eq!(device.tree("app").join(" "), expected);
}

#[tokio::test]
async fn a_wanted_path_itself_can_be_created_changed_and_removed() {
    let device = Device::new();
    for (lines, expected) in [
        (&["app/x=1"][..], "x=1"),
        (&["app/x=2"], "x=2"),
        (&["app/x/", "app/x/y=3"], "x/ x/y=3"),
        (&["-app/x", "-app/x/y"], ""),
    ] {
        apply(&device, "app/x", lines).await.unwrap();
        assert_eq!(device.tree("app").join(" "), expected);
    }
}

#[tokio::test]
async fn replaced_and_renamed_files_keep_mode_and_owner() {
    let device = Device::new();
    for (name, mode) in [("app/conf", 0o640), ("app/tool", 0o4755), ("app/same", 0o644)] {
        device.write(name, "1");
        if rustix::process::geteuid().is_root() {
            chown(device.path(name), Some(1234), Some(5678)).unwrap();
        }
        fs::set_permissions(device.path(name), Permissions::from_mode(mode)).unwrap();
    }
    let metadata = |name| fs::metadata(device.path(name)).unwrap();
    let (before, same) = (metadata("app/conf"), metadata("app/same"));
    let lines = ["app/conf=2", "app/conf.old=1<app/conf", "app/tool=2", "app/same=1<app/same"];
    apply(&device, "app", &lines).await.unwrap();
    for (name, mode) in [("app/conf", 0o640), ("app/conf.old", 0o640), ("app/tool", 0o755)] {
        let now = metadata(name);
        assert_eq!((now.mode() & 0o7777, now.uid(), now.gid()), (mode, before.uid(), before.gid()));
    }
    assert_eq!(metadata("app/conf.old").modified().unwrap(), before.modified().unwrap());
    assert_eq!(metadata("app/same").ino(), same.ino(), "equal content is not written");
}

#[tokio::test]
async fn a_replaced_file_keeps_its_access_control_list() {
    const ATTRIBUTE: &str = "system.posix_acl_access";
    let device = Device::new();
    device.write("app/conf", "1");
    // Tag, rights and id: the owner and user 1234 may read and write, the group and others nothing.
    let entries = [
        (1u16, 6u16, u32::MAX),
        (2, 6, 1234),
        (4, 0, u32::MAX),
        (16, 6, u32::MAX),
        (32, 0, u32::MAX),
    ];
    let mut list = 2u32.to_le_bytes().to_vec();
    for (tag, rights, id) in entries {
        list.extend([&tag.to_le_bytes()[..], &rights.to_le_bytes(), &id.to_le_bytes()].concat());
    }
    let (path, flags) = (device.path("app/conf"), rustix::fs::XattrFlags::empty());
    rustix::fs::setxattr(&path, ATTRIBUTE, &list, flags).unwrap();
    apply(&device, "app", &["app/conf=2"]).await.unwrap();
    let mut kept = vec![0; list.len()];
    rustix::fs::getxattr(&path, ATTRIBUTE, &mut kept[..]).unwrap();
    assert_eq!((kept, device.tree("app")), (list, vec!["conf=2".to_string()]));
}

#[tokio::test]
async fn a_program_that_fails_changes_nothing() {
    let device = Device::new();
    let changes = changes(&device, &["app/new=1"]);
    let allowed = device.allow(&["app"], &[], &["app"]);
    allowed.run_sandboxed(program(1, |_| changes), request()).await.unwrap();
    assert_eq!(device.tree("app"), [""; 0]);
}

#[tokio::test]
async fn one_change_that_cannot_be_written_stops_all() {
    let device = Device::new();
    device.write("app/sub/file", "1");
    device.fifo("app/sub/pipe");
    device.link("app/absolute", &device.path("secret"));
    let before = device.tree("");
    let long_link = format!("app/{}->../secret", "l".repeat(200));
    let long_name = format!("app/z/{}=1", "n".repeat(200));
    let unwritable_link = format!("app/z->{}", "t".repeat(5000));
    for (lines, part) in [
        (&["app/sub/pipe=1"][..], "did not see"),
        (&["app/absolute=1"], "did not see"),
        (&["-app/sub", "-app/sub/file"], "did not see"),
        (&[&long_link], "could lead out"),
        (&["app/link->/etc"], "could lead out"),
        (&["app->data"], "could lead out"),
        (&["secret=2"], "permission denied"),
        (&["app/../secret=2"], "permission denied"),
        (&[&unwritable_link, &long_name], "no file changed"),
    ] {
        let lines = [&["app/a=1"], lines].concat();
        assert_error(apply(&device, "app", &lines).await, Error::Failed, part);
        assert_eq!(device.tree(""), before, "{lines:?}");
    }
}

#[tokio::test]
async fn the_changes_of_other_programs_are_not_overwritten() {
    let replace_by_link = |device: &Device| {
        fs::remove_dir_all(device.path("app/sub")).unwrap();
        device.link("app/sub", "../data");
    };
    let cases: [(fn(&Device), _, _); 5] = [
        (
            |device| device.write("app/sub/file", "other"),
            &["app/sub/file=2"][..],
            "another program",
        ),
        (|device| device.write("app/sub/file", "other"), &["-app/sub/file"], "another program"),
        (|device| device.write("app/new", "other"), &["app/new=2"], "did not see"),
        (|device| device.write("app/sub/new", ""), &["-app/sub", "-app/sub/file"], "did not see"),
        (replace_by_link, &["app/sub/planted=2"], "another program"),
    ];
    for (meanwhile, lines, part) in cases {
        let (device, expected) = (Arc::new(Device::new()), Device::new());
        device.write("app/sub/file", "1");
        expected.write("app/sub/file", "1");
        meanwhile(&expected);
        let (changes, shared) = (changes(&device, &[&["app/a=1"], lines].concat()), device.clone());
        let work = move |_| {
            meanwhile(&shared);
            changes
        };
        let allowed = device.allow(&["app"], &[], &["app"]);
        assert_error(allowed.run_sandboxed(program(0, work), request()).await, Error::Failed, part);
        assert_eq!(device.tree(""), expected.tree(""));
    }
}
