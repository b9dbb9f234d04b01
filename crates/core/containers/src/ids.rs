//! Which users of the machine stand for the users of a box.

use caps::{CapSet, Capability};
use protocol::service::USER_IDS;
use rustix::process::{getegid, geteuid};
use std::{fs, io, os::unix::fs::lchown, path::Path};

/// Above the ranges that systemd and `useradd` hand out.
pub(crate) const FIRST_ID: u32 = 0x7000_0000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ids {
    /// Each user of a box is another one that has no rights on the machine. This needs root, or
    /// [`crate::enter_subordinate_ids`].
    Range,
    /// The box has one user, which is that of the node.
    Single,
}

impl Ids {
    pub(crate) fn of_this_process() -> io::Result<Self> {
        // Root in a container may have only a few ids.
        let has_range = |line: &str| {
            let numbers: Vec<u64> =
                line.split_whitespace().filter_map(|it| it.parse().ok()).collect();
            matches!(numbers[..], [first, _, count] if first <= FIRST_ID.into() && first + count >= (FIRST_ID + USER_IDS).into())
        };
        let map = disk::if_present(fs::read_to_string("/proc/self/uid_map"))?.unwrap_or_default();
        let has_subordinate_ids =
            map.lines().any(|line| line.trim_start().starts_with(&format!("{FIRST_ID} ")))
                && caps::has_cap(None, CapSet::Effective, Capability::CAP_SETUID)
                    .map_err(io::Error::other)?;
        Ok(if (geteuid().is_root() || has_subordinate_ids) && map.lines().any(has_range) {
            Self::Range
        } else {
            Self::Single
        })
    }

    /// Gives these users to a process that has just made a user namespace.
    pub(crate) fn map(self, pid: u32) -> io::Result<()> {
        let write = |file, text: String| fs::write(format!("/proc/{pid}/{file}"), text);
        let (uid, gid, count) = match self {
            Self::Range => (FIRST_ID, FIRST_ID, USER_IDS),
            Self::Single => {
                write("setgroups", "deny".into())?;
                (geteuid().as_raw(), getegid().as_raw(), 1)
            }
        };
        write("uid_map", format!("0 {uid} {count}"))?;
        write("gid_map", format!("0 {gid} {count}"))
    }

    /// The user or group of a box that an id of the machine maps to.
    pub(crate) fn in_box(id: u32) -> Option<u32> {
        id.checked_sub(FIRST_ID).filter(|id| *id < USER_IDS)
    }

    /// Gives a file to a user and a group of the box.
    pub(crate) fn chown(self, path: &Path, (uid, gid): (u32, u32)) -> io::Result<()> {
        match self {
            Self::Range => lchown(path, Some(FIRST_ID + uid), Some(FIRST_ID + gid)),
            Self::Single => Ok(()),
        }
    }
}
