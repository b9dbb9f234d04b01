//! Gives a node without root the users that boxes need.
//!
//! The node enters a user namespace in which it keeps its own ids, and its user's subordinate ids
//! (subuid(5)) have the numbers that a node of root uses for boxes. So the files and snapshots of a state
//! look the same to both. Programs that the node starts lose the capabilities of that namespace.

use crate::{IoContext, ids::FIRST_ID};
use nix::{
    sched::{CloneFlags, unshare},
    unistd::{User, getegid, geteuid},
};
use protocol::service::USER_IDS;
use std::{
    fs,
    io::{self, Write},
    process::{Command, Stdio},
};

/// Moves this process into such a namespace, unless it is root's. It must have one thread.
///
/// # Errors
/// What the machine lacks, and how to get it.
pub fn enter_subordinate_ids() -> io::Result<()> {
    let uid = geteuid();
    if uid.is_root() {
        return Ok(());
    }
    let number = uid.to_string();
    let name = User::from_uid(uid)?.map_or_else(|| number.clone(), |user| user.name);
    let arguments = |file: &str, own: u32| {
        let ranges = disk::if_present(fs::read_to_string(file)).context(file)?.unwrap_or_default();
        let first = first_id(&ranges, [&name, &number]).ok_or_else(|| {
            io::Error::other(format!(
                "{file} gives {name} no range of {USER_IDS} ids; add a free one with the options \
                 --add-subuids and --add-subgids of usermod"
            ))
        })?;
        let pid = std::process::id();
        io::Result::Ok(format!("{pid} {own} {own} 1 {FIRST_ID} {first} {USER_IDS}"))
    };
    let users = arguments("/etc/subuid", uid.as_raw())?;
    let groups = arguments("/etc/subgid", getegid().as_raw())?;
    // These two programs have their rights only outside of the namespace, so a shell waits there.
    let mut outside = Command::new("/bin/sh")
        .args(["-c", &format!("read entered && newuidmap {users} && newgidmap {groups}")])
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let entered = unshare(CloneFlags::CLONE_NEWUSER).context("no user namespace");
    let told = entered.and_then(|()| outside.stdin.iter_mut().try_for_each(|it| writeln!(it)));
    let mapped = outside.wait_with_output()?;
    told?;
    if mapped.status.success() {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "{}; install newuidmap (Debian: uidmap), and start the node without NoNewPrivileges",
        String::from_utf8_lossy(&mapped.stderr).trim()
    )))
}

/// The start of a user's first range that is large enough.
fn first_id(ranges: &str, user: [&str; 2]) -> Option<u32> {
    ranges.lines().find_map(|line| {
        let (owner, range) = line.trim().split_once(':')?;
        let (first, count) = range.split_once(':')?;
        let fits = user.contains(&owner) && count.parse::<u32>().ok()? >= USER_IDS;
        first.parse().ok().filter(|_| fits)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_belongs_to_a_name_or_a_number_and_is_large_enough() {
        let ranges = "# ranges\nweb:100000:65536\ndb:200000:10\n1001:300000:65536\n";
        assert_eq!(first_id(ranges, ["web", "1000"]), Some(100_000));
        assert_eq!(first_id(ranges, ["db", "1001"]), Some(300_000));
        assert_eq!(first_id(ranges, ["db", "1002"]), None);
    }
}
