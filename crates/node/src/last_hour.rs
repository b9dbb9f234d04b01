//! Remembers the last hour of the queue and of the other nodes, so that a view has a past.

use crate::changes::{of_watch, paced};
use api::{
    HourlyLoad, Topic, Totals,
    view::{LastHour, LoadSample, PresenceChange},
};
use concurrency::lock;
use futures::StreamExt;
use identity::PublicKey;
use node_core::NodeContext;
use protocol::{Time, port::Presence};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

const MAX_PRESENCE_CHANGES: usize = 1_000;

#[derive(Default)]
pub(crate) struct HourLog {
    hour: LastHour,
    /// Whether each node was online when this node last knew it.
    online: BTreeMap<PublicKey, bool>,
}

/// Looks at the node twice a second while it works, and otherwise every few seconds. This dials
/// nobody.
pub(crate) async fn record(log: Arc<Mutex<HourLog>>, context: NodeContext) -> anyhow::Result<()> {
    let home = &context.home;
    let mut changes = paced(vec![
        of_watch(home.cluster.watch_applied(), Topic::Work),
        home.streams.events().map(|_| Topic::Peers).boxed(),
    ]);
    while changes.next().await.is_some() {
        let ledger = home.chain.ledger();
        let totals = home.cluster.read_if_attached(work::Work::totals);
        let presence = |node: &PublicKey| match home.is_local(node) {
            true => Presence::Online,
            false => context.objects.peer_info.presence(home.streams.as_ref(), node),
        };
        let nodes = ledger.roster().nodes().map(|(node, _)| (*node, presence(node))).collect();
        lock(&log).add(home.clock.now(), &totals, ledger.tip().time, nodes);
    }
    Ok(())
}

impl HourLog {
    pub(crate) fn since(&self, time: Time) -> LastHour {
        let mut hour = self.hour.clone();
        hour.samples.retain(|sample| sample.time >= time);
        hour.presence.retain(|change| change.time >= time);
        hour
    }

    pub(crate) fn add(
        &mut self,
        now: Time,
        totals: &Totals,
        last_block: Time,
        nodes: Vec<(PublicKey, Presence)>,
    ) {
        // Entries lie in the future if the clock was set back.
        let is_kept = |time: Time| time <= now && now.since_ms(time) <= HourlyLoad::HOUR_MS;
        self.hour.samples.retain(|sample| is_kept(sample.time));
        self.hour.presence.retain(|change| is_kept(change.time));
        self.add_presence(now, nodes);

        let time = Time(now.0 - now.0 % LoadSample::PERIOD_MS);
        let online_nodes = self.online.values().filter(|online| **online).count() as u64;
        let earlier = self.hour.samples.pop_if(|last| last.time == time);
        let earlier = earlier.unwrap_or(LoadSample { online_nodes, ..LoadSample::default() });
        self.hour.samples.push(LoadSample {
            time,
            open_jobs: earlier.open_jobs.max(totals.jobs),
            queued_tasks: earlier.queued_tasks.max(totals.queued.iter().sum()),
            running_tasks: earlier.running_tasks.max(totals.running),
            agreed_tasks: earlier.agreed_tasks.max(totals.agreed),
            online_nodes: earlier.online_nodes.min(online_nodes),
            block_age_ms: earlier.block_age_ms.max(now.since_ms(last_block)),
        });
    }

    fn add_presence(&mut self, time: Time, nodes: Vec<(PublicKey, Presence)>) {
        let before = std::mem::take(&mut self.online);
        for (node, presence) in nodes {
            let online = match (presence, before.get(&node)) {
                (Presence::Online, _) => true,
                // Every start of this node would otherwise report that all others came back.
                (_, None) => continue,
                (Presence::Offline, _) => false,
                (Presence::Unknown, Some(was_online)) => *was_online,
            };
            if before.get(&node) == Some(&!online) {
                self.hour.presence.push(PresenceChange { time, node, online });
            }
            self.online.insert(node, online);
        }
        let excess = self.hour.presence.len().saturating_sub(MAX_PRESENCE_CHANGES);
        self.hour.presence.drain(..excess);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Presence::{Offline, Online, Unknown};

    #[test]
    fn peaks_and_lost_nodes_stay_for_an_hour() {
        let mut log = HourLog::default();
        let mut add = |ms, running, presence| {
            let totals = Totals { running, ..Totals::default() };
            log.add(Time(ms), &totals, Time(0), vec![(PublicKey([1; 32]), presence)]);
            let hour = log.since(Time(0));
            let samples = hour.samples.iter().map(|it| (it.running_tasks, it.online_nodes));
            let changes = hour.presence.iter().map(|change| (change.time.0, change.online));
            (samples.collect::<Vec<_>>(), changes.collect::<Vec<_>>())
        };
        add(0, 7, Online);
        assert_eq!(add(900, 0, Unknown), (vec![(7, 1)], vec![]));
        assert_eq!(add(6_000, 2, Offline), (vec![(7, 1), (2, 0)], vec![(6_000, false)]));
        assert_eq!(add(3_607_000, 1, Online), (vec![(1, 1)], vec![(3_607_000, true)]));
        assert_eq!(add(50, 3, Online), (vec![(3, 1)], vec![]), "the clock was set back");
    }
}
