//! Pins the last whole copy of each state on a machine of the cluster.
//!
//! The record of a service does not protect every copy: it names a snapshot only after a majority has
//! it, and a machine that lags has an older one.

use crate::{Services, state_replication::series};
use api::{ApiError, Code, StateCost};
use identity::Digest;
use node_core::errors::{blob_error, refused, store_error};
use objects::Cid;
use protocol::port::Blobs;
use std::collections::BTreeSet;
use storage::{Label, Pin, PinMode};

const LABEL_PREFIX: &str = "state/";

fn label_of(series: Digest) -> String {
    format!("{LABEL_PREFIX}{series}")
}

impl Services {
    /// Fetches an object with all its blocks. A snapshot takes the place of the earlier ones of its
    /// state. A host writes the series itself, so its snapshot must have the `expected` one.
    pub(crate) async fn keep_copy(
        &self,
        root: Cid,
        expected: Option<Digest>,
    ) -> Result<(), ApiError> {
        let store = &self.home().store;
        let _hold = store.hold(Some(root));
        // Listed first, so that a slow copy does not replace a later one.
        let earlier = self.pinned_copies().await?;
        (self.fetch)(root)
            .await
            .map_err(|reason| ApiError::new(Code::ObjectUnavailable, reason))?;
        let series = self.describe_snapshot(root).await?.map(|(series, _)| series);
        if expected.is_some() && series != expected {
            return Err(refused(format!("its host reports {root}, which is not a snapshot of it")));
        }
        let Some(series) = series else { return Ok(()) };
        let label = Label::try_from(label_of(series)).map_err(store_error)?;
        let since_ms = self.home().clock.now().0;
        let pin =
            Pin { label: label.clone(), root, mode: PinMode::Recursive, since_ms, note: None };
        if !earlier.iter().any(|pin| pin.root == root) {
            store.pin(pin).await.map_err(store_error)?;
        }
        for pin in earlier.into_iter().filter(|pin| pin.label == label && pin.root != root) {
            store.unpin(pin.label, pin.root).await.map_err(store_error)?;
        }
        Ok(())
    }

    /// Unpins the copies of states that no service has.
    pub(crate) async fn drop_removed_copies(&self) -> Result<(), ApiError> {
        // Listed first, so that the records know the service of every pin.
        let pins = self.pinned_copies().await?;
        let mut wanted = BTreeSet::new();
        for (_, record) in self.records().await? {
            let paths = record.states.keys().chain(record.current.instances.keys());
            wanted
                .extend(paths.map(|path| label_of(snapshot::series_of(&series(record.id, path)))));
        }
        for pin in pins.into_iter().filter(|pin| !wanted.contains(pin.label.as_str())) {
            self.home().store.unpin(pin.label, pin.root).await.map_err(store_error)?;
        }
        Ok(())
    }

    /// The series and the cost of a snapshot; `None` if this node lacks it, or it is something else.
    pub(crate) async fn describe_snapshot(
        &self,
        root: Cid,
    ) -> Result<Option<(Digest, Option<StateCost>)>, ApiError> {
        let bytes = self.home().store.get(root).await.map_err(blob_error)?;
        Ok(bytes.and_then(|bytes| snapshot::describe_state(&bytes).ok()))
    }

    async fn pinned_copies(&self) -> Result<Vec<Pin>, ApiError> {
        let mut pins = Vec::<Pin>::new();
        loop {
            let after = pins.last().map(|pin| (pin.label.clone(), pin.root));
            let page = self.home().store.pins(LABEL_PREFIX, after, usize::MAX).await;
            let page = page.map_err(store_error)?;
            if page.is_empty() {
                return Ok(pins);
            }
            pins.extend(page);
        }
    }
}
