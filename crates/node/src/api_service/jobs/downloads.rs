//! Tells a waiting user which data of a job is on its way, and answers the homes that ask for that.

use super::{compilations::unanswered_replicas, private_jobs::sees_private};
use crate::api_service::ApiService;
use api::{DownloadInfo, DownloadKind, request::list::ListDownloads};
use futures::FutureExt;
use identity::PublicKey;
use node_core::{
    NodeContext, RoutesTo, downloads::DownloadStatus, status_queries, worker::WorkerControl,
};
use protocol::{Attempt, JobId, TaskIndex, port::Protocol};
use std::{collections::BTreeSet, sync::Arc};

const DOWNLOADS: Protocol = Protocol("/polity/downloads/1");
/// The maximum number of replicas in a request.
const MAX_REPLICAS: usize = 16;
/// Larger numbers from a peer are not plausible. Sums of smaller ones cannot overflow.
const MAX_BYTES: u64 = 1 << 44;

/// A job, and one of the asked node's replicas for each id in the job's statements. Every addition
/// to a standing order has its own id.
type DownloadsRequest = (JobId, Vec<(JobId, TaskIndex, Attempt)>);
/// The inputs and the outputs.
type DownloadsReply = (Option<DownloadStatus>, Option<DownloadStatus>);

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on(|api, ListDownloads { job }, call| {
        api.list_downloads(job, sees_private(&call.caller)).map(Ok).boxed()
    });
}

/// Answers members until the network closes. Each learns only about the jobs of its own cluster.
pub(crate) async fn serve(context: NodeContext, worker: Arc<WorkerControl>) -> anyhow::Result<()> {
    let streams = context.objects.streams.clone();
    let is_admitted = context.home.chain.is_admitted();
    let reply_to = move |peer: PublicKey, (job, replicas): DownloadsRequest| -> DownloadsReply {
        let ledger = context.home.chain.ledger();
        let ids = worker.jobs_visible_to(&peer, ledger.roster(), &replicas);
        let own_job = context.home.chain.has_same_owner(&peer, &context.me()).then_some(job);
        (context.executor.downloads().status(ids), context.home.output_downloads.status(own_job))
    };
    Ok(status_queries::serve(streams, is_admitted, DOWNLOADS, reply_to).await?)
}

impl ApiService {
    async fn list_downloads(&self, job: JobId, sees_private: bool) -> Vec<DownloadInfo> {
        let home = self.home();
        let ((is_private, mut nodes), _) = home.cluster.read_local(|work| {
            let record = work.job(&job);
            let is_private = record.is_some_and(|record| record.order().payload.kind.is_private());
            (is_private, unanswered_replicas(work, job, home.clock.now()))
        });
        if !sees_private && (is_private || home.private.get(&job).is_some()) {
            return Vec::new();
        }
        // The leader fetches the outputs. It comes first, because not all nodes may be asked.
        let leader = home.cluster.leader();
        let leader = leader.map(|leader| (leader, nodes.remove(&leader).unwrap_or_default()));
        let mut local_ids = BTreeSet::new();
        let mut requests: Vec<(PublicKey, DownloadsRequest)> = Vec::new();
        for (node, mut replicas) in leader.into_iter().chain(nodes) {
            replicas.dedup_by_key(|replica| replica.0);
            replicas.truncate(MAX_REPLICAS);
            if node == self.me() || home.is_local(&node) {
                local_ids.extend(replicas.iter().map(|replica| replica.0));
            } else {
                requests.push((node, (job, replicas)));
            }
        }
        let replies: Vec<(PublicKey, DownloadsReply)> =
            self.download_queries.ask(&*home.streams, DOWNLOADS, requests).await;
        let inputs = self.context.executor.downloads().status(local_ids);
        let mut all = vec![
            info(DownloadKind::Inputs, None, inputs),
            info(DownloadKind::Outputs, None, home.output_downloads.status([job])),
        ];
        for (node, (inputs, outputs)) in replies {
            all.push(info(DownloadKind::Inputs, Some(node), inputs));
            if home.chain.has_same_owner(&node, &self.me()) {
                all.push(info(DownloadKind::Outputs, Some(node), outputs));
            }
        }
        all.into_iter().flatten().collect()
    }
}

/// `None` unless the status describes a plausible download that has not ended.
fn info(
    kind: DownloadKind,
    node: Option<PublicKey>,
    status: Option<DownloadStatus>,
) -> Option<DownloadInfo> {
    let DownloadStatus { done_bytes, total_bytes, bytes_per_second } = status?;
    if done_bytes >= total_bytes || total_bytes.max(bytes_per_second) > MAX_BYTES {
        return None;
    }
    let left_ms = ((total_bytes - done_bytes) * 1_000).checked_div(bytes_per_second);
    Some(DownloadInfo { kind, node, done_bytes, total_bytes, bytes_per_second, left_ms })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn implausible_numbers_of_a_peer_are_left_out() {
        let left_ms = |done_bytes, total_bytes, bytes_per_second| {
            let status = DownloadStatus { done_bytes, total_bytes, bytes_per_second };
            info(DownloadKind::Inputs, None, Some(status)).map(|download| download.left_ms)
        };
        assert_eq!(left_ms(10, 40, 20), Some(Some(1_500)));
        assert_eq!(left_ms(0, MAX_BYTES, 0), Some(None));
        assert_eq!(left_ms(41, 40, 20), None);
        assert_eq!(left_ms(10, u64::MAX, 20), None);
        assert_eq!(left_ms(10, 40, u64::MAX), None);
    }
}
