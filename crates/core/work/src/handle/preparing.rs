//! A node reports that replicas wait for their program or inputs. That is neither a fault nor run
//! time, but the home cannot check the claim, so it limits the wait.

use super::heartbeat::WALL_TIME_FACTOR;
use crate::{REPORT_INTERVAL_MS, Work, step::StepContext};
use identity::PublicKey;
use protocol::{Attempt, JobId, SizeCaps, TaskIndex, draw::SkipReason};

/// How long a replica may compile, or fetch from other nodes, while the home sends no blocks.
const MAX_UNEXPLAINED_MS: u64 = 300_000;
/// The whole wait may take this long, plus the time for the inputs at the rate below.
const BASE_WAIT_MS: u64 = 3_600_000;
/// A twentieth of 5 Mbit/s, because replicas share the link.
const MIN_BYTES_PER_MS: u64 = 32;

impl Work {
    pub(crate) fn on_preparing(
        &mut self,
        node: PublicKey,
        replicas: &[(JobId, TaskIndex, Attempt)],
        is_uploading: bool,
        step: &mut StepContext<'_>,
    ) {
        self.workers.note_message(&node, step.now);
        self.workers.made_progress(&node);
        let (all_ms, _) = self.allowed_ms(&node);
        let deadline = step.now.after_ms(all_ms.saturating_mul(WALL_TIME_FACTOR));
        for &(id, task, _) in replicas {
            let job = self.job_of(id);
            let Some(record) = self.jobs.get(&job) else { continue };
            let Some(candidate) = record.candidate(&node) else { continue };
            let is_first = record.attempts(task).is_some_and(|all| all.first == Some(candidate));
            let kind = record.order.payload.kind;
            // The log does not have the inputs of a private job, whose author has named its owners.
            let size_bytes = match kind.is_private() {
                true => SizeCaps::of(kind, true).input_bytes,
                false => self.locality.input_bytes(&job, task),
            };
            // Packages can take longer to install, and the next node would need that time again.
            // The logs of earlier versions lack this flag, and must replay alike.
            let installs = self.core_queues && kind.is_linux_or_image();
            let Some(replica) = self.replica_mut(&job, task, &node) else { continue };
            if !replica.live || replica.commit.is_some() {
                continue;
            }
            replica.heartbeat_deadline = Some(deadline);
            let spent = &mut replica.spent;
            spent.is_untimed = true;
            spent.preparing_ms += REPORT_INTERVAL_MS;
            if is_uploading {
                spent.working_ms += REPORT_INTERVAL_MS;
                spent.unexplained_ms = 0;
            } else {
                spent.unexplained_ms += REPORT_INTERVAL_MS;
            }
            if (spent.unexplained_ms > MAX_UNEXPLAINED_MS && !installs)
                || spent.preparing_ms > BASE_WAIT_MS + size_bytes / MIN_BYTES_PER_MS
            {
                // The node goes on, and its outcome counts if it is the first.
                self.skip(job, task, candidate, SkipReason::Busy, step);
                self.advance(job, task, step);
            } else if is_first {
                self.watch_for_straggler(job, task, &node, step);
            }
        }
    }
}
