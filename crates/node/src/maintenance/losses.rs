//! Finds the pins and jobs that need a damaged block.

use super::{Maintenance, PAGE};
use api::{ApiError, path};
use node_core::errors::store_error;
use objects::Cid;
use protocol::JobId;
use storage::{Pin, PinMode, Store};

impl Maintenance {
    /// The first [`path::DAMAGED`] of each.
    pub(crate) async fn losses(&self) -> Result<(Vec<Pin>, Vec<JobId>), ApiError> {
        let store = &self.home.store;
        if store.damaged(None, 1).await.map_err(store_error)?.is_empty() {
            return Ok(Default::default());
        }
        let mut jobs = Vec::new();
        for (job, roots) in self.job_roots().await? {
            if jobs.len() < path::DAMAGED && has_damage(store, roots).await.map_err(store_error)? {
                jobs.push(job);
            }
        }
        Ok((damaged_pins(store).await.map_err(store_error)?, jobs))
    }
}

async fn damaged_pins(store: &Store) -> Result<Vec<Pin>, storage::Error> {
    let mut damaged = Vec::new();
    let mut after = None;
    while damaged.len() < path::DAMAGED {
        let pins = store.pins("", after, PAGE).await?;
        let Some(last) = pins.last() else { break };
        after = Some((last.label.clone(), last.root));
        for pin in pins {
            let is_damaged = match pin.mode {
                PinMode::Direct => store.is_damaged(pin.root).await?,
                PinMode::Recursive => has_damage(store, vec![pin.root]).await?,
            };
            if is_damaged {
                damaged.push(pin);
            }
        }
    }
    damaged.truncate(path::DAMAGED);
    Ok(damaged)
}

async fn has_damage(store: &Store, roots: Vec<Cid>) -> Result<bool, storage::Error> {
    let mut walk = store.walk(roots);
    while let Some(page) = walk.next_page().await? {
        for block in page {
            if !block.is_present() && store.is_damaged(block.cid).await? {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
