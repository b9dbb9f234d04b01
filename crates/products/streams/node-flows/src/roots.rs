//! Lists the files that flows need, which a garbage collection must keep.

use crate::Flows;
use api::ApiError;
use node_core::errors::unavailable;
use objects::Cid;
use protocol::flow::Batch;
use std::collections::{BTreeMap, BTreeSet};
use work::{Work, flow::Flow};

impl Flows {
    /// Code, lines and receipts; and the states from which a step can run again or a trial can begin.
    pub(crate) async fn needed_objects(&self) -> Result<Vec<Cid>, ApiError> {
        let of_flows = |work: &Work| {
            let flows = || work.flows().map(|(_, flow)| flow);
            let streams = flows().flat_map(|flow| flow.streams.values());
            let segments =
                streams.flat_map(|stream| stream.segments.iter().map(|sealed| sealed.cid));
            (flows().flat_map(recent_roots).collect::<BTreeSet<_>>(), segments.collect::<Vec<_>>())
        };
        let (mut roots, segments) =
            self.home().cluster.read(of_flows).await.map_err(unavailable)?;
        for cid in segments {
            roots.insert(cid);
            let batches = self.load_segment(cid).await?;
            roots.extend(batches.iter().map(|batch| batch.content));
            let mut first_states = BTreeMap::new();
            for task in batches.iter().filter_map(Batch::step).flat_map(|step| &step.tasks) {
                first_states.entry(task.shard).or_insert(task.state_before);
            }
            roots.extend(first_states.into_values().flatten().map(|state| state.cid));
        }
        Ok(roots.into_iter().collect())
    }
}

fn recent_roots(flow: &Flow) -> Vec<Cid> {
    let mut roots: Vec<Cid> = flow.closed_orders.iter().filter_map(|order| order.receipt).collect();
    for stage in flow.stages.values() {
        roots.extend(stage.versions().flat_map(|version| version.code.objects()));
        roots.extend(stage.states.iter().flatten().map(|state| state.cid));
    }
    for batch in flow.streams.values().flat_map(|stream| &stream.recent) {
        roots.push(batch.content);
        for task in batch.step().into_iter().flat_map(|step| &step.tasks) {
            roots.push(task.stdin);
            roots.extend(task.state_before.map(|state| state.cid));
        }
    }
    roots
}
