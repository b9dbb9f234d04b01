//! Fetches what devices have printed and written.

use crate::Fleet;
use futures::{StreamExt, stream};
use identity::{PublicKey, canonical};
use ledger::Ledger;
use objects::Cid;
use protocol::{
    Output,
    fleet::{CommandStatus, DeviceRecord},
    limits,
    port::Blobs,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use storage::exchange::FetchError;

/// Nodes that are asked at the same time.
const NODES_AT_ONCE: usize = 16;
/// A request ends at a missing block, and then fetches no further group.
const ROOTS_AT_ONCE: usize = 16;
/// Blocks that have arrived by then stay, so the next try goes on from there.
const FETCH_TIMEOUT: Duration = Duration::from_secs(60);

impl Fleet {
    /// Fetches the outputs of all devices that can be reached, and returns whether this node has all.
    pub(crate) async fn fetch_outputs(&self, ledger: &Ledger, status: &CommandStatus) -> bool {
        let mut by_node: BTreeMap<PublicKey, Vec<Arc<DeviceRecord>>> = BTreeMap::new();
        let is_online = self.presence();
        for device in &status.devices {
            let Some(recorded) = &device.recorded else { continue };
            let via = ledger.device(&device.device).and_then(|info| info.via);
            let node = ledger.device(&via.unwrap_or(device.device));
            // The home may have the outputs of a node that is away.
            let node = node.filter(|node| is_online(node) != Some(false));
            let node = node.map_or(status.order.payload.home, |node| node.device);
            by_node.entry(node).or_default().push(recorded.record.clone());
        }
        let limit_bytes = status.order.payload.limits.output_bytes;
        let fetch = |(node, records)| self.fetch_records(node, records, limit_bytes);
        let all = stream::iter(by_node).map(fetch).buffer_unordered(NODES_AT_ONCE);
        let all = all.fold(true, async |so_far, has_all| so_far && has_all);
        tokio::time::timeout(FETCH_TIMEOUT, all).await.unwrap_or_else(|_| {
            tracing::info!(job = %status.job, "some outputs of a command have not arrived yet");
            false
        })
    }

    async fn fetch_records(
        &self,
        node: PublicKey,
        records: Vec<Arc<DeviceRecord>>,
        limit_bytes: u64,
    ) -> bool {
        let mut from = self.sources(node);
        if node != self.home().key.public() && !from.contains(&node) {
            // The request dials it.
            from.insert(0, node);
        }
        let (roots, mut failure): (Vec<_>, _) =
            (records.iter().flat_map(|it| it.objects()).collect(), None);
        // Most outputs are one block, and one request fetches many of them.
        for roots in roots.chunks(ROOTS_AT_ONCE) {
            failure = self.home().fetcher.fetch_all(roots, &from).await.err().or(failure);
        }
        let is_here = self.context.objects.only_stored(roots).await;
        let is_here: BTreeSet<_> = is_here.into_iter().flatten().collect();
        let arrived = records.iter().filter(|it| it.objects().all(|cid| is_here.contains(&cid)));
        let mut whole = 0;
        for record in arrived {
            let fetched = self.fetch_record(record, &from, limit_bytes).await;
            whole += usize::from(fetched.is_ok());
            failure = fetched.err().or(failure);
        }
        if let Some(error) = failure {
            tracing::info!(node = %node.short(), %error, "an output of a command is missing");
        }
        whole == records.len()
    }

    /// Fetches no more than a device may have written.
    async fn fetch_record(
        &self,
        record: &DeviceRecord,
        from: &[PublicKey],
        mut left_bytes: u64,
    ) -> Result<(), FetchError> {
        let files = self.file_list(record.files).await.unwrap_or_default();
        let files = files.iter().map(|file| file.cid);
        for root in record.stdout.into_iter().chain(record.stderr).chain(files) {
            let size_bytes = self.home().fetcher.fetch_file(root, from, left_bytes).await?;
            left_bytes = left_bytes.saturating_sub(size_bytes);
        }
        Ok(())
    }

    /// The list of result files, if this node has it and it is valid. It comes from a device.
    pub(crate) async fn file_list(&self, list: Option<Cid>) -> Option<Vec<Output>> {
        let bytes = self.home().store.get(list?).await.ok()??;
        let files: Vec<Output> = canonical::decode(&bytes, limits::BLOB_BYTES).ok()?;
        Output::check_all(&files).ok().map(|()| files)
    }
}
