//! Finds the snapshot that a new one continues.

use super::{SnapshotPlan, disks::Guard};
use crate::{Machine, Node, Summary, history};
use api::EntryInfo;
use client::Failure;

pub(super) struct Predecessor {
    /// This machine's last snapshot of the same paths, or else its last one, or else the last of all.
    pub(super) entry: Option<EntryInfo>,
    /// Whether this machine's last snapshot of any paths is encrypted, or else the last of all.
    pub(super) is_encrypted: bool,
    pub(super) guard: Guard,
}

impl Predecessor {
    /// `last` is the last snapshot of the name.
    pub(super) async fn find(
        node: &Node,
        plan: &SnapshotPlan,
        machine: &Machine,
        source_id: &str,
        last: Option<&EntryInfo>,
    ) -> Result<Self, Failure> {
        let last = last.filter(|_| !plan.fresh);
        let is_same = |entry: &EntryInfo| {
            machine.took(entry) && Summary::of(entry).source_id.as_deref() == Some(source_id)
        };
        let mut own = match last {
            Some(last) if is_same(last) => vec![last.clone()],
            Some(last) => history(node, last).await?,
            None => Vec::new(),
        };
        own.retain(|entry| machine.took(entry));
        let same = own.iter().rfind(|entry| is_same(entry));
        let latest = own.last().or(last);
        let guard = match same {
            _ if plan.allow_missing => Guard::Off,
            Some(_) => Guard::PathsAndMounts,
            None => Guard::Paths,
        };
        let is_encrypted = latest.is_some_and(|entry| Summary::of(entry).encrypted);
        Ok(Self { entry: same.or(latest).cloned(), is_encrypted, guard })
    }
}
