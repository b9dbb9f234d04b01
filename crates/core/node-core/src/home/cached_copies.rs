//! Copies content that is read often to other members of the cluster.
//!
//! Nothing pins these copies, so garbage collection removes them, and they never count as durable.

use super::{Home, HomeError, mirror::request_copies};
use concurrency::lock;
use identity::PublicKey;
use objects::Cid;
use protocol::{DAY_MS, Time};
use std::{collections::HashMap, sync::Mutex};
use tokio::sync::Notify;

/// The reads in one day at which content gets its first, second and third copy.
const READS: [u32; 3] = [4, 8, 16];
/// The maximum number of CIDs whose reads are counted, and of pending copies.
const MAX_CIDS: usize = 65_536;
const MIN_BYTES: u64 = 256 << 10;
/// In one day, a member gets at most its free space divided by this.
const SPACE_DIVISOR: u64 = 10;

#[derive(Default)]
pub(super) struct ReadCounts {
    today: Mutex<Day>,
    has_due: Notify,
}

#[derive(Default)]
struct Day {
    number: u64,
    reads: HashMap<Cid, u32>,
    /// Content that needs a copy, with its size and the index of the copy.
    due: Vec<(Cid, u64, usize)>,
    sent_bytes: HashMap<PublicKey, u64>,
}

impl Day {
    fn count(&mut self, now: Time, cid: Cid, bytes: u64) {
        if self.number != now.0 / DAY_MS {
            *self = Self { number: now.0 / DAY_MS, ..Self::default() };
        }
        if self.reads.len() >= MAX_CIDS {
            self.reads.clear();
        }
        let reads = self.reads.entry(cid).or_default();
        *reads = reads.saturating_add(1);
        if let Some(copy) = READS.iter().position(|needed| needed == reads)
            && self.due.len() < MAX_CIDS
        {
            self.due.push((cid, bytes, copy));
        }
    }

    /// The next copy that is due, and its member. `members` have their free bytes.
    fn next_copy(&mut self, members: &[(PublicKey, u64)]) -> Option<(Cid, PublicKey)> {
        while let Some((cid, bytes, copy)) = self.due.pop() {
            if copy >= members.len() {
                continue;
            }
            let first = usize::from(cid.digest().as_bytes()[0]);
            let (member, free_bytes) = members[(first + copy) % members.len()];
            let sent = self.sent_bytes.entry(member).or_default();
            if sent.saturating_add(bytes) <= free_bytes / SPACE_DIVISOR {
                *sent += bytes;
                return Some((cid, member));
            }
        }
        None
    }
}

impl Home {
    /// Counts one read of a block or a whole file by a client or a job.
    pub fn count_read(&self, cid: Cid, bytes: u64) {
        if bytes >= MIN_BYTES {
            let mut today = lock(&self.read_counts.today);
            today.count(self.clock.now(), cid, bytes);
            if !today.due.is_empty() {
                self.read_counts.has_due.notify_one();
            }
        }
    }

    pub(super) async fn make_cached_copies(self) -> Result<(), HomeError> {
        loop {
            let mut others = self.other_members();
            let connected = self.streams.peers();
            others.retain(|member| connected.contains(member));
            let (members, _) = self.cluster.read_local(|work| {
                let with_space =
                    |member: &PublicKey| Some((*member, work.profile(member)?.disk_bytes));
                others.iter().filter_map(with_space).collect::<Vec<_>>()
            });
            let next = lock(&self.read_counts.today).next_copy(&members);
            let Some((cid, member)) = next else {
                self.read_counts.has_due.notified().await;
                continue;
            };
            if let (_, Err(reason)) = request_copies(&*self.streams, member, &[cid], None).await {
                tracing::debug!(%cid, member = %member.short(), reason, "no cached copy was made");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::Codec;

    /// The numbers of the reads that caused a copy, with its member.
    fn copies(pause_ms: u64, free_bytes: u64) -> Vec<(u64, PublicKey)> {
        let (mut day, members) = (Day::default(), [1, 2].map(|n| (PublicKey([n; 32]), free_bytes)));
        let read = |number| {
            day.count(Time(number * pause_ms), Cid::of(Codec::Raw, b"read"), 100);
            day.next_copy(&members).map(|(_, member)| (number, member))
        };
        (1..40).filter_map(read).collect()
    }

    #[test]
    fn frequent_reads_cause_copies_on_different_members_that_have_space() {
        assert!(matches!(copies(1, 1_000)[..], [(4, first), (8, second)] if first != second));
        assert_eq!(copies(1, 999), []);
        assert_eq!(copies(DAY_MS / 3, 1_000), []);
    }
}
