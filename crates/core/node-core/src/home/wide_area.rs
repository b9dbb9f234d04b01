//! Turns on the queue's rules for outages and slow links, once the whole cluster can read them.

use super::{Home, HomeError};
use futures::StreamExt;
use identity::PublicKey;
use protocol::port::Protocol;
use std::collections::BTreeSet;
use work::{Input, Work};

/// A node that accepts this protocol can read [`Input::WideArea`]. Its streams carry nothing.
const WIDE_AREA: Protocol = Protocol("/polity/wide-area/1");
/// The pause before an older or offline machine is asked again doubles up to the maximum.
const MIN_PAUSE_MS: u64 = 500;
const MAX_PAUSE_MS: u64 = 300_000;

impl Home {
    pub(super) async fn announce_wide_area(self) -> Result<(), HomeError> {
        let mut incoming = self.streams.accept(WIDE_AREA)?;
        while incoming.next().await.is_some() {}
        Ok(())
    }

    /// Waits until tasks run on other machines, because older versions cannot join afterwards.
    pub(super) async fn enable_wide_area(self) -> Result<(), HomeError> {
        let mut applied = self.cluster.watch_applied();
        let mut updated = BTreeSet::new();
        let mut pause_ms = MIN_PAUSE_MS;
        while !self.cluster.read_local(Work::has_wide_area_rules).0 {
            applied.mark_unchanged();
            let (busy, _) = self.cluster.read_local(Work::nodes_with_replicas);
            if busy.iter().all(|node| self.is_local(node)) {
                applied.changed().await.map_err(|_| cluster::Error::Stopped)?;
            } else if self.are_machines_updated(&mut updated).await {
                self.cluster.propose(Input::WideArea).await?;
            } else {
                self.clock.pause(pause_ms).await;
                pause_ms = (2 * pause_ms).min(MAX_PAUSE_MS);
            }
        }
        // A leader's task that ends would be started again.
        std::future::pending().await
    }

    /// A cluster of one machine has nobody to ask, so the rules can apply to all of its first job.
    pub(super) async fn enable_wide_area_if_alone(&self) -> Result<(), cluster::Error> {
        let (is_enabled, _) = self.cluster.read_local(Work::has_wide_area_rules);
        if !is_enabled && self.other_machines().is_empty() {
            self.submit_input_as_leader(Input::WideArea).await?;
        }
        Ok(())
    }

    /// Asks the machines that are not in `updated` yet, and adds them.
    async fn are_machines_updated(&self, updated: &mut BTreeSet<PublicKey>) -> bool {
        for node in self.other_machines() {
            if !updated.contains(&node) && self.streams.open(node, WIDE_AREA).await.is_err() {
                return false;
            }
            updated.insert(node);
        }
        // Another machine may have joined meanwhile.
        self.other_machines().is_subset(updated)
    }

    fn other_machines(&self) -> BTreeSet<PublicKey> {
        let members = self.cluster.status().members.into_iter().map(|member| member.node);
        members
            .chain(self.cluster.workers().into_keys())
            .filter(|node| !self.is_local(node))
            .collect()
    }
}
