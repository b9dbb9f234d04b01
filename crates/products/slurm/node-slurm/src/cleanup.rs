//! Takes the workers of ended allocations out of the roster, and deletes their files.

use crate::{Allocators, allocation::Allocation, allocator::Allocator, files::WorkerFiles};
use api::ApiError;
use concurrency::block_in_place;
use futures::future::join_all;
use identity::{PublicKey, Signed};
use ledger::Ledger;
use node_core::errors::internal;
use protocol::{Removal, Tx, Withdrawal};
use std::{path::Path, sync::Arc, time::Duration};

/// Workers of one allocator that leave together.
const BATCH: usize = 32;
const RETRY_PAUSE: Duration = Duration::from_secs(10);
/// Logs of ended workers that an allocator keeps.
const KEPT_LOGS: usize = 50;

fn needs_cleanup(allocator: &Allocator) -> bool {
    allocator.allocations.iter().any(|allocation| allocation.has_ended)
        || (allocator.is_removed && allocator.allocations.is_empty())
}

impl Allocators {
    pub(crate) async fn clean_up(self: Arc<Self>) -> anyhow::Result<()> {
        loop {
            self.wait_until(|all| all.iter().any(needs_cleanup)).await;
            let mut has_failed = false;
            for allocator in self.snapshot().into_iter().filter(needs_cleanup) {
                let error = self.clean_up_after(&allocator).await.err().map(|error| {
                    format!("an ended worker cannot be removed yet: {}", error.message)
                });
                has_failed |= error.is_some();
                self.update_one(&allocator.settings.name, |it| it.transient.cleanup_error = error)
                    .map_err(|error| anyhow::anyhow!(error.message))?;
            }
            if has_failed {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
    }

    async fn clean_up_after(&self, allocator: &Allocator) -> Result<(), ApiError> {
        let (name, directory) = (&allocator.settings.name, allocator.directory.as_str());
        if allocator.allocations.is_empty() {
            block_in_place(|| remove_directory(allocator));
            return self.update(|all| all.retain(|it| it.settings.name != *name));
        }
        let mut leaving = Vec::new();
        for allocation in &allocator.allocations {
            if allocation.has_ended && leaving.len() < BATCH {
                leaving.push(self.retire(name, directory, allocation));
            }
        }
        join_all(leaving).await.into_iter().collect()
    }

    async fn retire(
        &self,
        name: &str,
        directory: &str,
        allocation: &Allocation,
    ) -> Result<(), ApiError> {
        let node = allocation.node;
        self.leave_roster(allocation).await?;
        block_in_place(|| WorkerFiles::of(directory, &node).remove_secrets()).map_err(internal)?;
        let oldest = self.update_one(name, |allocator| {
            allocator.allocations.retain(|it| it.node != node);
            allocator.logged.push_back(node);
            if allocator.logged.len() > KEPT_LOGS { allocator.logged.pop_front() } else { None }
        })?;
        if let Some(oldest) = oldest.flatten() {
            block_in_place(|| remove_log(directory, &oldest));
        }
        Ok(())
    }

    /// Ends the invitation first, because the admission of a killed worker may still be under way.
    async fn leave_roster(&self, allocation: &Allocation) -> Result<(), ApiError> {
        let Allocation { node, invitation, expires, .. } = *allocation;
        let (owner, key) = self.context.owner_key()?;
        let network = self.context.home.chain.network();
        let withdrawal = Withdrawal { key: invitation, expires };
        let tx = Tx::Withdraw(Signed::new(withdrawal, network, &key));
        let is_closed = |ledger: &Ledger| {
            ledger.tip().time > expires
                || ledger.check_invitation_is_open(&owner, &invitation).is_err()
        };
        self.context.submit_until_final(&tx, is_closed).await?;
        let tx = Tx::Remove(Signed::new(Removal { node }, network, &key));
        let is_gone = |ledger: &Ledger| ledger.roster().node(&node).is_none();
        self.context.submit_until_final(&tx, is_gone).await
    }
}

fn remove_log(directory: &str, node: &PublicKey) {
    if let Err(error) = WorkerFiles::of(directory, node).remove_log() {
        tracing::warn!(%directory, %error, "cannot delete the log of a worker");
    }
}

/// Files that the user has put there stay, and so does the directory then.
fn remove_directory(allocator: &Allocator) {
    let directory = allocator.directory.as_str();
    allocator.logged.iter().for_each(|node| remove_log(directory, node));
    if let Err(error) = disk::if_present(std::fs::remove_dir(Path::new(directory))) {
        tracing::warn!(%directory, %error, "cannot delete the directory of an allocator");
    }
}
