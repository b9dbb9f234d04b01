//! Fetches the logs of a native task before its result counts. Only one node vouches for them, so
//! a log that it withholds or misstates would spoil a result on which several owners agree.

use super::Home;
use bytes::Bytes;
use futures::future::{join_all, try_join_all};
use identity::PublicKey;
use objects::{Cid, Codec};
use protocol::{Outcome, Output, port::Blobs};
use std::time::Duration;

/// Half of the time that a node has to reveal its result.
const FETCH_TIME: Duration = Duration::from_secs(15);
const NOTE: &[u8] = b"polity: the logs of this task did not arrive from the node that ran it\n";

impl Home {
    /// Replaces the logs that `node` does not deliver by a note. No digest changes.
    pub(super) async fn fetch_or_drop_logs(&self, node: PublicKey, outcomes: &mut [Outcome]) {
        let secure = async |outcome: &mut Outcome| {
            let fetched = tokio::time::timeout(FETCH_TIME, self.fetch_logs(node, outcome)).await;
            let Err(reason) = fetched.unwrap_or_else(|_| Err("they take too long".into())) else {
                return;
            };
            tracing::warn!(job = %outcome.job, task = %outcome.task, node = %node.short(), reason,
                "the logs of a task are left out");
            *outcome = outcome.without_logs();
            let note = Cid::of(Codec::Raw, NOTE);
            match self.store.put(vec![(note, Bytes::from_static(NOTE))]).await {
                Ok(()) => outcome.stderr = note,
                Err(error) => tracing::warn!(%error, "a note about missing logs cannot be stored"),
            }
        };
        join_all(outcomes.iter_mut().filter(|outcome| outcome.logs.is_some()).map(secure)).await;
    }

    async fn fetch_logs(&self, node: PublicKey, outcome: &Outcome) -> Result<(), String> {
        outcome.check().map_err(|error| error.to_string())?;
        let logs: Vec<_> =
            outcome.outputs.iter().filter(|file| outcome.is_unsigned(&file.path)).collect();
        let total = outcome.outputs.iter().fold(0_u64, |sum, it| sum.saturating_add(it.size_bytes));
        let left_bytes = self.max_output_bytes(&outcome.job).checked_sub(total);
        let left_bytes = left_bytes.ok_or("they exceed the output limit")?;
        if let Some(log) = logs.iter().find(|log| leads_through_a_file(log, &outcome.outputs)) {
            return Err(format!("a part of the path {:?} is a file", log.path));
        }
        let from = [node];
        let fetch = async |cid, max_bytes| {
            self.fetcher.fetch_file(cid, &from, max_bytes).await.map_err(|error| error.to_string())
        };
        fetch(outcome.stderr, left_bytes).await?;
        for part in logs.chunks(super::outputs::OUTPUT_FETCHES) {
            let sizes = try_join_all(part.iter().map(|log| fetch(log.cid, log.size_bytes))).await?;
            if !sizes.into_iter().eq(part.iter().map(|log| log.size_bytes)) {
                return Err("a log is smaller than stated".into());
            }
        }
        Ok(())
    }
}

/// `files` are sorted by path.
fn leads_through_a_file(log: &Output, files: &[Output]) -> bool {
    let mut directories = log.path.match_indices('/').map(|(at, _)| &log.path[..at]);
    directories.any(|path| files.binary_search_by(|file| file.path.as_str().cmp(path)).is_ok())
}
