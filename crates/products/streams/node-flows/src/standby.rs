//! Keeps a follower ready to take a flow over.
//!
//! Steps stay on the nodes that have run their program. When such a node dies, another one would have
//! to fetch and compile the program first, and the flow would stall for seconds.

use crate::{Fault, FlowHandle};
use node_core::home::other_voters;
use objects::Cid;
use std::collections::BTreeSet;
use work::flow::Flow;

/// Pause before a machine checks again whether it votes, or can fetch a program.
const RETRY_MS: u64 = 2_000;

impl FlowHandle {
    /// Prepares each program of the flow once, if this machine votes. Ends with the flow.
    pub(crate) async fn prepare_programs(&self) {
        let mut done = BTreeSet::new();
        loop {
            let next = |flow: &Flow| {
                let programs: BTreeSet<Cid> =
                    flow.stages.values().map(|stage| stage.current.code.program).collect();
                done.retain(|program| programs.contains(program));
                programs.difference(&done).next().copied()
            };
            let Ok(program) = self.until(next).await else { return };
            // Only voters can lead, and a cluster has few of them.
            let (_, votes) = other_voters(&self.home().cluster, self.home().key.public());
            if votes {
                match self.prepare(program).await {
                    Ok(()) => {
                        done.insert(program);
                        continue;
                    }
                    Err(fault) => {
                        tracing::debug!(%program, ?fault, "a program is not prepared yet")
                    }
                }
            }
            self.home().clock.pause(RETRY_MS).await;
        }
    }

    async fn prepare(&self, program: Cid) -> Result<(), Fault> {
        let runtime = &self.flows.runtime;
        if runtime.prepared(program).await.is_some() {
            return Ok(());
        }
        let content = self.flows.load(program).await?;
        let compilations = self.flows.context.executor.compilations();
        if let Err(reason) = compilations.prepare(&**runtime, program, content).await {
            // A step that comes to this machine tries again, and reports its failure.
            tracing::debug!(%program, %reason, "a program cannot be prepared in advance");
        }
        Ok(())
    }
}
