//! Makes plausible wrong outcomes for the workers that lie.

use bytes::Bytes;
use identity::{Digest, PublicKey};
use node_core::worker::{Execution, UnrevealedOutputs};
use protocol::{JobId, NoResult, Outcome, TaskIndex, port::Blobs};
use std::sync::Arc;
use storage::Store;

/// A liar lies about one of this many tasks.
const ONE_IN: u32 = 3;

/// Makes wrong outcomes, and stores their outputs so that other nodes can fetch them.
pub(super) struct Liar {
    me: PublicKey,
    store: Store,
    unrevealed: Arc<UnrevealedOutputs>,
}

impl Liar {
    pub(super) fn new(me: PublicKey, store: Store, unrevealed: Arc<UnrevealedOutputs>) -> Self {
        Self { me, store, unrevealed }
    }

    /// The seed for wrong outcomes that no other node claims.
    pub(super) fn own_seed(&self) -> &[u8] {
        &self.me.0
    }

    /// Replaces an honest outcome by a wrong one. Its output is stored, and held back from peers
    /// like any other output.
    pub(super) async fn falsify(
        &self,
        honest: Execution,
        seed: &[u8],
    ) -> Result<Execution, NoResult> {
        let Execution { outcome, mut hidden_blocks } = honest;
        let (outcome, stdout) = wrong(outcome, seed);
        self.unrevealed.hold(&[outcome.stdout]);
        hidden_blocks.push(outcome.stdout);
        if let Err(error) = self.store.put(vec![(outcome.stdout, stdout)]).await {
            tracing::error!(%error, "the output of a wrong outcome cannot be stored");
            self.unrevealed.withdraw(&hidden_blocks);
            return Err(NoResult::HostFailure);
        }
        Ok(Execution { outcome, hidden_blocks })
    }
}

/// Whether a liar lies about this task. A random choice could leave out a whole job.
pub(super) fn is_chosen(task: TaskIndex) -> bool {
    task.0.is_multiple_of(ONE_IN)
}

/// A plausible wrong outcome, and the text that the program printed according to it.
pub(super) fn wrong(honest: Outcome, seed: &[u8]) -> (Outcome, Bytes) {
    let digest = digest_of(&honest.job, honest.task, seed);
    let printed = Bytes::from(format!("{digest}\n"));
    let (root, _) = objects::file(&printed);
    let fuel = honest.fuel.saturating_add(1);
    (Outcome { fuel, stdout: root.cid, ..honest }, printed)
}

fn digest_of(job: &JobId, task: TaskIndex, seed: &[u8]) -> Digest {
    Digest::of("polity misbehave", &[&job.0.to_bytes(), &task.0.to_be_bytes(), seed])
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Cid, Codec};
    use protocol::End;

    fn honest(task: u32) -> Outcome {
        Outcome {
            job: JobId(Cid::of(Codec::Raw, b"job")),
            task: TaskIndex(task),
            end: End::Exit(0),
            fuel: 7,
            fingerprint: Digest([1; 32]),
            outputs: Vec::new(),
            stdout: Cid::of(Codec::Raw, b"right"),
            stderr: Cid::of(Codec::Raw, b""),
            logs: None,
        }
    }

    #[test]
    fn the_same_seed_gives_the_same_wrong_outcome() {
        let wrong_outcome = |seed: &[u8]| wrong(honest(3), seed).0;
        assert_eq!(wrong_outcome(b"one"), wrong_outcome(b"one"));
        assert_ne!(wrong_outcome(b"one"), wrong_outcome(b"two"));
        assert_ne!(wrong_outcome(b"one").digest(), honest(3).digest());
        assert!(wrong_outcome(b"one").check().is_ok());
    }

    #[test]
    fn a_wrong_outcome_names_the_output_that_is_stored() {
        let (outcome, printed) = wrong(honest(3), b"one");
        assert_eq!(outcome.stdout, Cid::of(Codec::Raw, &printed));
    }

    #[test]
    fn a_liar_lies_about_every_third_task() {
        let chosen: Vec<_> = (0..9).filter(|task| is_chosen(TaskIndex(*task))).collect();
        assert_eq!(chosen, [0, 3, 6]);
    }
}
