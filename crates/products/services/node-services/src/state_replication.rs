//! Takes the snapshots of instances over from their hosts, and keeps them safe.

use crate::Services;
use anyhow::Context;
use api::{ApiError, Code, NodeApi, request::RequestHandler};
use futures::{StreamExt, stream::FuturesUnordered};
use identity::{Digest, PublicKey};
use node_core::{
    errors::{blob_error, refused},
    home::other_voters,
};
use objects::{Cid, Codec};
use protocol::{
    port::Blobs,
    service::{HostEpoch, InstancePath, SavedState, ServiceRecord, message::HostRequest},
    transient::RENEW_MS,
};
use snapshot::Node;
use std::{convert::Infallible, time::Duration};
use tokio::time::{sleep, timeout};

/// The time between two snapshots that are spread. Each leaves records in the catalog for 90 days.
const SPREAD_MS: u64 = 3_600_000;

/// The next attempt goes on with what has been copied by then.
const COPY_TIMEOUT: Duration = Duration::from_secs(1_800);

/// What the leader has to do for the state of one instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StateTask {
    /// The host of this epoch has a snapshot that the cluster lacks.
    Accept(HostEpoch, SavedState),
    Spread(SavedState),
}

impl StateTask {
    pub(crate) fn is_spread(self) -> bool {
        matches!(self, Self::Spread(_))
    }
}

/// Snapshots share their data only within a series.
pub(crate) fn series(service: u64, path: &InstancePath) -> String {
    format!("service {service} {path}")
}

pub(crate) fn due_tasks(record: &ServiceRecord) -> Vec<(InstancePath, StateTask)> {
    let current = &record.current;
    let mut tasks = Vec::new();
    for (path, instance) in
        current.instances.iter().filter(|(path, _)| current.components[&path.component()].has_state)
    {
        let new = instance.status.saved.filter(|saved| record.states.get(path) != Some(saved));
        tasks.extend(
            new.zip(instance.host)
                .map(|(saved, host)| (path.clone(), StateTask::Accept(host, saved))),
        );
    }
    for (path, state) in record.states.iter().filter(|_| current.settings.durability.is_some()) {
        let is_due = |last: &SavedState| {
            last.root != state.root
                && (state.taken.since_ms(last.taken) >= SPREAD_MS
                    || !current.instances.contains_key(path))
        };
        tasks.extend(
            record
                .spread
                .get(path)
                .is_none_or(is_due)
                .then(|| (path.clone(), StateTask::Spread(*state))),
        );
    }
    tasks
}

impl Services {
    pub(crate) async fn run_state_task(
        &self,
        node: &Node,
        name: &str,
        path: &InstancePath,
        task: StateTask,
    ) -> Result<(), ApiError> {
        match task {
            StateTask::Accept(HostEpoch { node: host, epoch }, saved) => {
                let series = snapshot::series_of(&series(self.record(name).await?.id, path));
                tokio::select! {
                    copied = self.replicate(saved.root, Some(series)) => copied?,
                    never = self.hold_on_host(host, saved.root) => match never {},
                }
                let accept = |record: &mut ServiceRecord| {
                    // An instance that has been replaced does not write the state any more.
                    if record
                        .current
                        .instances
                        .get(path)
                        .and_then(|it| it.host)
                        .is_some_and(|it| it.epoch == epoch)
                    {
                        record.states.insert(path.clone(), saved);
                    }
                    Ok(())
                };
                self.change(name, accept).await
            }
            StateTask::Spread(state) => {
                let before = self.record(name).await?;
                let Some(durability) = before.current.settings.durability else { return Ok(()) };
                let store = &self.home().store;
                let _hold = store.hold(Some(state.root));
                // The host may free its copy of the root without links before that is spread.
                let root = store.get(state.root).await.map_err(blob_error)?;
                if let Some(bytes) = root {
                    store
                        .put(vec![(Cid::of(Codec::Raw, &bytes), bytes)])
                        .await
                        .map_err(blob_error)?;
                }
                // The release below reads the snapshot that was spread before.
                let _hold_last = store.hold(before.spread.get(path).map(|last| last.root));
                snapshot::spread(node, state.root, durability).await.map_err(refused)?;
                let note = |record: &mut ServiceRecord| {
                    record.spread.insert(path.clone(), state);
                    Ok(())
                };
                self.change(name, note).await?;
                self.release(&**node, &before, path, vec![state.root]).await
            }
        }
    }

    /// Keeps a host from freeing a snapshot that it replaces while the cluster copies it.
    async fn hold_on_host(&self, host: PublicKey, root: Cid) -> Infallible {
        loop {
            // An older host does not know the request, and keeps its snapshots for a day.
            if let Err(error) = self.ask(host, HostRequest::Hold(root)).await {
                tracing::debug!(%root, %error, "a host does not hold a snapshot");
            }
            sleep(Duration::from_millis(RENEW_MS)).await;
        }
    }

    /// Lets other nodes drop what only the spread snapshot of an instance needed.
    async fn release(
        &self,
        node: &(impl RequestHandler + ?Sized),
        record: &ServiceRecord,
        path: &InstancePath,
        others: Vec<Cid>,
    ) -> Result<(), ApiError> {
        let Some(state) = record.spread.get(path) else { return Ok(()) };
        let objects =
            snapshot::objects_only_in(node, &series(record.id, path), state.root, others).await;
        self.catalog.release(objects.map_err(refused)?).await
    }

    pub(crate) async fn remove(&self, node: &dyn NodeApi, name: String) -> Result<(), ApiError> {
        let record = self.record(&name).await?;
        self.change_or_create(&name, |record| {
            record.take().map(drop).ok_or_else(|| super::records::no_service(&name))
        })
        .await?;
        for path in record.spread.keys() {
            if let Err(error) = self.release(node, &record, path, Vec::new()).await {
                tracing::warn!(service = name, %error, "the shards of a removed service stay on other nodes");
            }
        }
        Ok(())
    }

    /// Brings an object with all its blocks to this node, and to a majority of its cluster.
    /// With a `series`, it must be a snapshot of that series.
    pub(crate) async fn replicate(
        &self,
        root: Cid,
        series: Option<Digest>,
    ) -> Result<(), ApiError> {
        self.keep_copy(root, series).await?;
        let (others, votes) = other_voters(&self.home().cluster, self.me());
        let mut missing = (others.len() + usize::from(votes)) / 2 + 1 - usize::from(votes);
        let ask = |member| async move {
            let answer = timeout(COPY_TIMEOUT, self.ask(member, HostRequest::Keep(root))).await;
            answer.context("a machine takes too long").flatten()
        };
        let mut requests: FuturesUnordered<_> = others.into_iter().map(ask).collect();
        let mut reasons = Vec::new();
        while missing > 0 {
            match requests.next().await {
                Some(Ok(_)) => missing -= 1,
                Some(Err(error)) => reasons.push(error.to_string()),
                None => {
                    let message =
                        format!("{root} could not be copied to a majority: {}", reasons.join("; "));
                    return Err(ApiError::new(Code::Unavailable, message)
                        .next("see which machines are offline: polity cluster status"));
                }
            }
        }
        Ok(())
    }
}
