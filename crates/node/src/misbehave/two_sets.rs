//! A home that shows the replicas of one task different sets: every other node gets a set with its
//! own commitment only, as if no other node had committed.

use identity::PublicKey;
use node_core::home::HomeFaultInjection;
use protocol::ToWorker;

pub(super) struct TwoSets;

impl HomeFaultInjection for TwoSets {
    fn message_to_send(&self, to: &PublicKey, honest: ToWorker) -> Option<ToWorker> {
        match honest {
            ToWorker::Sets { job, mut sets, commits } if to.0[0].is_multiple_of(2) => {
                for (_, members) in &mut sets {
                    members.retain(|member| member.node == *to);
                }
                Some(ToWorker::Sets { job, sets, commits })
            }
            other => Some(other),
        }
    }
}
