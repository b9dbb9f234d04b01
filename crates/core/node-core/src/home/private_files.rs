//! Reads the files of private jobs at their home, and collects their results before workers delete
//! them.

use super::{
    Home,
    mirror::{copy_from, copy_to_majority, other_voters},
};
use crate::{
    errors::{blob_error, unavailable, unknown_job},
    private::PrivateStore,
};
use api::{ApiError, Code, path};
use bytes::Bytes;
use identity::PublicKey;
use objects::Cid;
use protocol::{JobId, Outcome, port::Blobs};
use std::{collections::BTreeSet, sync::Arc};
use storage::exchange::Fetcher;
use work::{JobRecord, Work};

impl Home {
    /// The store of a job of this cluster; `None` if the job is not private.
    ///
    /// # Errors
    /// If the cluster does not know the job, so that no caller takes a forgotten job for an
    /// ordinary one.
    pub async fn private_store(&self, job: JobId) -> Result<Option<Arc<PrivateStore>>, ApiError> {
        let find = |work: &Work| work.knows(&job).then(|| work.private_order(&job).cloned());
        let found = match self.cluster.read_local(find).0 {
            None => self.cluster.read(find).await.map_err(unavailable)?,
            found => found,
        };
        match found {
            Some(Some(order)) => self.private.open(&order).await.map_err(blob_error),
            Some(None) => Ok(None),
            None => Err(unknown_job(&job)),
        }
    }

    /// The first of these blocks, at least one, from this node or from others that have the job.
    ///
    /// # Errors
    /// If none of them has the first block.
    pub async fn private_blocks(
        &self,
        store: &PrivateStore,
        cids: Vec<Cid>,
    ) -> Result<Vec<Bytes>, ApiError> {
        let read = || async {
            let here =
                store.blocks.get_some(cids.clone(), path::BLOBS_BYTES).await.map_err(blob_error)?;
            Ok::<Vec<_>, ApiError>(here.into_iter().map_while(|block| block).collect())
        };
        let here = read().await?;
        if !here.is_empty() || cids.is_empty() {
            return Ok(here);
        }
        let fetched = store.fetcher.fetch_all(&cids, &self.holders_of(store)).await;
        match (read().await?, fetched) {
            (here, Err(error)) if here.is_empty() => {
                Err(ApiError::new(Code::ObjectUnavailable, error.to_string())
                    .next("see which machines are offline: polity cluster status"))
            }
            (here, _) => Ok(here),
        }
    }

    /// Brings the table and all results to this node, and to a majority of the cluster.
    pub(super) async fn collect_private(
        &self,
        store: &PrivateStore,
        record: &JobRecord,
    ) -> Result<(), String> {
        let mut roots: BTreeSet<_> = record.outcomes().flat_map(Outcome::objects).collect();
        roots.insert(store.order.payload.table);
        let roots = Vec::from_iter(roots);
        let fetched = copy_from(&self.holders_of(store), &roots, &store.fetcher).await;
        fetched.map_err(|error| format!("a result has not arrived: {error}"))?;
        copy_to_majority(&roots, Some(store), &self.cluster, self.streams.as_ref()).await
    }

    /// The other machines that may have files of a job.
    pub(super) fn holders_of(&self, store: &PrivateStore) -> Vec<PublicKey> {
        let mut nodes = BTreeSet::from([store.order.payload.home]);
        nodes.extend(other_voters(&self.cluster, self.key.public()).0);
        let (is_live, _) = self.cluster.read_local(|work| {
            let Some(record) = work.job(&store.job) else { return false };
            let replicas = record.started_tasks().flat_map(|task| record.replicas(task));
            nodes.extend(replicas.map(|(_, node, _)| node));
            true
        });
        if !is_live {
            // The voters may have changed since the job ended.
            nodes.extend(self.other_members());
        }
        nodes.retain(|node| *node != self.key.public() && !self.is_local(node));
        let mut nodes = Vec::from_iter(nodes);
        let connected = self.streams.peers();
        nodes.sort_by_key(|node| !connected.contains(node));
        nodes
    }

    pub(super) fn blobs_of<'a>(&'a self, private: Option<&'a PrivateStore>) -> &'a dyn Blobs {
        match private {
            Some(store) => &store.blocks,
            None => &self.store,
        }
    }

    pub(super) fn fetcher_of<'a>(&'a self, private: Option<&'a PrivateStore>) -> &'a Fetcher {
        private.map_or(&self.fetcher, |store| &store.fetcher)
    }
}
