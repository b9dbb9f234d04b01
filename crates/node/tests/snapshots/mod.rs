//! Snapshots on real nodes, with real trees and a real database.

mod choices;
mod disks;
mod faults;
mod losses;
mod machines;
mod round_trip;

use crate::{
    storage::{TestNetwork, random_bytes},
    test_network::shell,
};
use identity::Digest;
use rustix::fs::{XattrFlags, lgetxattr, setxattr};
use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs::{self, File},
    os::unix::{
        ffi::OsStrExt,
        fs::{FileExt, MetadataExt},
    },
    path::{Path, PathBuf},
};

fn one_node() -> TestNetwork {
    TestNetwork::up(1, |_| String::new())
}

/// A tree with every kind of item and of metadata.
fn write_tree(dir: &Path) {
    fs::create_dir_all(dir.join("sub/empty")).unwrap();
    fs::write(dir.join("large"), random_bytes(1, 6 << 20)).unwrap();
    fs::write(dir.join(OsStr::from_bytes(b"new\nline \xff")), "odd").unwrap();
    (0..50).for_each(|n| {
        fs::write(dir.join(format!("sub/{n}.txt")), format!("secret {n}\n").repeat(n)).unwrap()
    });
    let sparse = File::create(dir.join("sparse")).unwrap();
    sparse.write_all_at(b"middle", 8 << 20).and_then(|()| sparse.set_len(20 << 20)).unwrap();
    File::create(dir.join("sub/small-sparse"))
        .unwrap()
        .write_all_at(b"after a hole", 64 << 10)
        .unwrap();
    match setxattr(dir.join("large"), "user.origin", b"\0binary", XattrFlags::empty()) {
        Ok(()) | Err(rustix::io::Errno::NOTSUP) => {}
        Err(error) => panic!("{error}"),
    }
    shell(
        dir,
        "ln -s /etc/passwd absolute; ln -s gone dangling; ln sub/7.txt hard; mkfifo pipe; \
         mkdir locked; echo x > locked/x; [ $(id -u) != 0 ] || chown -h 1234:5678 locked/x dangling; \
         chmod 4755 locked/x; chmod 555 locked; touch -d '1969-07-20 20:17:40.123456789' sub/1.txt; \
         touch -h -d 2001-01-01 absolute",
    );
}

/// Everything about every item that a snapshot promises to keep.
fn describe_tree(dir: &Path) -> BTreeMap<PathBuf, String> {
    let mut found = BTreeMap::new();
    let mut waiting = vec![dir.to_path_buf()];
    while let Some(path) = waiting.pop() {
        let it = fs::symlink_metadata(&path).unwrap();
        let mut attribute = [0; 64];
        let content = match it.file_type() {
            kind if kind.is_file() => Digest::plain(&fs::read(&path).unwrap()).to_string(),
            kind if kind.is_symlink() => fs::read_link(&path).unwrap().display().to_string(),
            _ => String::new(),
        };
        if it.is_dir() {
            waiting.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        }
        let length = lgetxattr(&path, "user.origin", &mut attribute[..]).unwrap_or(0);
        let is_sparse = it.is_file() && it.blocks() * 512 + (1 << 20) < it.len();
        let numbers = (it.mode(), it.uid(), it.gid(), it.mtime(), it.mtime_nsec(), it.nlink());
        let text = format!("{numbers:?} {is_sparse} {:?} {content}", &attribute[..length]);
        found.insert(path.strip_prefix(dir).unwrap().into(), text);
    }
    found
}

#[track_caller]
fn assert_same(found: &BTreeMap<PathBuf, String>, expected: &BTreeMap<PathBuf, String>) {
    for path in found.keys().chain(expected.keys()) {
        assert_eq!(found.get(path), expected.get(path), "{}", path.display());
    }
}

/// Lets a user other than root remove the test's directory.
fn unlock(network: &TestNetwork) {
    shell(&network.path(""), "find . -name locked -type d -exec chmod 755 {} +");
}
