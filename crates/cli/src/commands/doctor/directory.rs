//! Checks the data directory: its permissions, its secrets and its locks.

use super::{Check, NodeFacts};
use crate::local_node::node_user;
use client::{
    data::{DataDir, DirOrigin, LOCKED},
    text,
};
use std::{
    fs::{self, File, TryLockError},
    io,
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::Path,
};

/// The files with secrets. Those of additional executors have other names.
const SECRETS: [&str; 3] = ["owner.key", "node.key", "api.token"];

/// The advice for a user without access to the directory.
const USE_OWNER: &str = "run the command as the user who runs the node";

/// The result if this user may not access the directory. Nothing else can be checked then.
pub(super) fn access_denied(data: &DataDir) -> Option<Check> {
    let metadata = fs::metadata(data.root().join("."));
    metadata.is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied).then(|| {
        let message = format!("You do not have permission to read {}.", text::path(data.root()));
        Check::bad("directory", message).next(USE_OWNER)
    })
}

/// The checks that need no running node.
pub(super) fn checks(data: &DataDir) -> Vec<Check> {
    let root = data.root();
    let shown = text::path(root);
    let which = match data.origin() {
        DirOrigin::Named => "the directory that you named",
        DirOrigin::Own => "your own node's",
        DirOrigin::Embedded => "the background node's",
    };
    let Ok(metadata) = fs::metadata(root) else {
        let next = match data.origin() {
            DirOrigin::Named => "check the name; 'polity up' creates it, with --genesis or --join",
            DirOrigin::Own | DirOrigin::Embedded => "the next 'polity run' creates it",
        };
        return vec![
            Check::warn("directory", format!("{shown} ({which}) does not exist.")).next(next),
        ];
    };
    if !metadata.is_dir() {
        return vec![Check::bad("directory", format!("{shown} is not a directory."))];
    }
    let me = rustix::process::geteuid().as_raw();
    let is_mine = metadata.uid() == me && me != node_user::ROOT;
    let user = node_user::of(root).filter(|_| !is_mine).unwrap_or(me);
    let mut checks = vec![genesis(data, which), keys(root, user)];
    if let Err(refusal) = node_user::refuse_root(data) {
        let message = format!("Root cannot start this node: {}.", refusal.message);
        checks.push(Check { next: refusal.next, ..Check::warn("directory", message) });
    }
    if metadata.permissions().mode() & 0o022 != 0 {
        let message = format!("Other users can change {shown}.");
        checks.push(Check::bad("directory", message).next(format!("chmod 700 {shown}")));
    }
    checks
}

fn genesis(data: &DataDir, which: &str) -> Check {
    let shown = text::path(data.root());
    match data.genesis() {
        Ok(Some(genesis)) => {
            let network = genesis.network();
            Check::good("directory", format!("{shown} ({which}) belongs to network {network}."))
        }
        Ok(None) => {
            Check::warn("directory", format!("{shown} ({which}) does not belong to a network yet."))
                .next(
                    "if you founded a network, run: polity up --genesis FILE; to join one, run: \
                 polity up --join -",
                )
        }
        Err(error) => {
            Check { next: error.advice(), ..Check::bad("directory", format!("{error}.")) }
        }
    }
}

/// Checks the secrets: a user who can read these files can act as the owner or the node.
/// `user` is the one who runs the node.
fn keys(root: &Path, user: u32) -> Check {
    let further = (2..=16).map(|number| format!("node-{number}.key"));
    let (mut found, mut exposed, mut foreign) = (0, Vec::new(), Vec::new());
    let me = rustix::process::geteuid().as_raw();
    let mut misowned = None;
    for name in SECRETS.into_iter().map(String::from).chain(further) {
        let path = root.join(&name);
        let Ok(metadata) = fs::metadata(&path) else { continue };
        found += 1;
        if metadata.permissions().mode() & 0o077 != 0 {
            exposed.push(text::path(&path));
        } else if metadata.uid() != user && user != node_user::ROOT {
            misowned = Some((name, metadata.uid()));
        } else if metadata.uid() != me && File::open(&path).is_err() {
            foreign.push(text::path(&path));
        }
    }
    if !exposed.is_empty() {
        let files = exposed.join(" ");
        return Check::bad("keys", format!("Other users can read these secrets: {files}."))
            .next(format!("if nobody has read them, protect them with: chmod 600 {files}"));
    }
    if let Some((name, other)) = misowned {
        let message = format!("The node's user cannot read {name}, which belongs to user {other}.");
        let dir = text::path(root);
        // The files of boxes belong to further users, and must stay so.
        return Check::bad("keys", message)
            .next(format!("sudo chown -R --from={other} {user} {}", text::shell_quote(&dir)));
    }
    if !foreign.is_empty() {
        let files = foreign.join(" ");
        return Check::bad("keys", format!("These secret files belong to another user: {files}."))
            .next(USE_OWNER);
    }
    match found {
        0 => Check::good("keys", "There are none yet; the node creates them when it needs them."),
        _ if user != me => {
            Check::good("keys", format!("Only user {user} can read the {found} secret files."))
        }
        _ => Check::good("keys", format!("Only you can read the {found} secret files.")),
    }
}

/// Checks which process holds the node's locks.
pub(super) fn locks(facts: &NodeFacts<'_>) -> Check {
    let root = facts.data.root();
    let held = LOCKED.iter().any(|name| is_held(&root.join(name).join("lock")));
    match (held, facts.pid) {
        (false, None) => Check::good("locks", "No process uses the directory."),
        (false, Some(pid)) => Check::warn(
            "locks",
            format!("The node (pid {pid}) is running, but has not locked the directory."),
        )
        .next("wait a moment: it is starting or stopping"),
        (true, Some(pid)) => {
            Check::good("locks", format!("The node uses the directory (pid {pid})."))
        }
        (true, None) if facts.node.is_some() => {
            Check::good("locks", "The node uses the directory; its process is not visible to you.")
        }
        (true, None) => {
            let message =
                "Another process uses the directory, probably a node that is starting or stopping.";
            Check::warn("locks", message).next(format!(
                "wait a moment, or find the process with: fuser -v {}/*/lock",
                text::path(root)
            ))
        }
    }
}

fn is_held(path: &Path) -> bool {
    let Ok(file) = File::open(path) else { return false };
    // Closing the file releases the lock.
    matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_that_another_user_left_behind_needs_chown() {
        let dir = tempfile::tempdir().unwrap();
        let token = dir.path().join("api.token");
        fs::write(&token, "token").unwrap();
        fs::set_permissions(&token, fs::Permissions::from_mode(0o600)).unwrap();
        let me = fs::metadata(&token).unwrap().uid();
        assert_eq!(keys(dir.path(), me).next, None);
        let advice = keys(dir.path(), me + 1).next.unwrap();
        assert!(advice.starts_with(&format!("sudo chown -R --from={me} {} ", me + 1)), "{advice}");
    }
}
