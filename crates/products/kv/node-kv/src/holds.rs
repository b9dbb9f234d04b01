//! Lists the holds on keys with their reasons, and counts keys, locks and prepared commits.

use crate::{Kv, decision::decide};
use api::{
    ApiError,
    kv::{Consistency, HoldInfo, HoldKind},
};
use ledger::Ledger;
use node_core::metrics::MetricsText;
use protocol::{
    Time,
    kv::{Lock, TableState},
};
use work::kv::{KvTable, Prepared};

/// How long after its end by this node's clock a hold counts as overdue.
const OVERDUE_MS: u64 = 5_000;
const NO_LEADER: &str = "the cluster has no leader; start a majority of its machines";

/// What one table contributes to a metric.
type Gauge = fn(&TableState) -> u64;

/// The names and meanings of the metrics that each table has.
const GAUGES: [(&str, &str, Gauge); 2] = [
    ("polity_kv_keys", "Keys of this owner", |it| it.keys),
    ("polity_kv_bytes", "What the keys and locks take of their limit", |it| it.size_bytes),
];

impl Kv {
    pub(crate) async fn list_holds(&self) -> Result<Vec<HoldInfo>, ApiError> {
        let _following = self.home().cluster.catch_up().await;
        let (owner, ledger) = (self.owner()?, self.home().chain.ledger());
        let (now, has_leader) = (self.home().clock.now(), self.home().cluster.leader().is_some());
        let mut holds = Vec::new();
        self.cluster_table(|table| {
            for prepared in table.prepared().values() {
                let is_decided = decide(&ledger, &owner, &prepared.ledger).is_some();
                holds.push(commit(prepared, is_decided, has_leader, &ledger, now));
            }
            for (key, held) in table.view().state.locks.iter() {
                let stalled = (!has_leader).then_some(NO_LEADER);
                holds.push(lock(key, held, Consistency::Cluster, stalled, now));
            }
        });
        // An idle ledger shows the end of a lease late, but the next request for the lock gets it. So
        // an ended lease counts only if the ledger has stalled.
        let is_stalled =
            now.since_ms(ledger.tip().time) > ledger.params().heartbeat_ms + OVERDUE_MS;
        let stalled = is_stalled.then(|| no_block(&ledger));
        let table = ledger.kv_table(&owner);
        for (key, held) in table.view().state.locks.iter() {
            if held.expires > ledger.tip().time && (is_stalled || held.expires > now) {
                holds.push(lock(key, held, Consistency::Ledger, stalled.as_deref(), now));
            }
        }
        Ok(holds)
    }

    pub(crate) fn metrics_text(&self) -> String {
        let (now, ledger) = (self.home().clock.now(), self.home().chain.ledger());
        let table = self.owner().map(|owner| ledger.kv_table(&owner)).unwrap_or_default();
        let mut on_ledger = table.view().state.clone();
        on_ledger.size_bytes = table.size_bytes();
        let (in_cluster, since) =
            self.home().cluster.read_if_attached(|work| cluster_state(work.kv()));
        if on_ledger.size_bytes == 0 && in_cluster.version == 0 && since.is_empty() {
            return String::new();
        }
        let places = [("cluster", &in_cluster), ("ledger", &on_ledger)];
        let mut text = MetricsText::default();
        for (name, help, gauge) in GAUGES {
            text.header(name, help, "gauge");
            for (at, state) in places {
                text.line(name, &[("place", at)], gauge(state));
            }
        }
        text.header("polity_kv_locks", "Locks whose leases have not ended", "gauge");
        for (at, state) in places {
            let count = state.locks.values().filter(|lock| lock.expires > now).count();
            text.line("polity_kv_locks", &[("place", at)], count);
        }
        let (count, age) = ("polity_kv_prepared_commits", "polity_kv_prepared_seconds");
        text.gauge(count, "Commits that hold keys of the cluster", since.len());
        let seconds = since.iter().min().map_or(0, |since| now.since_ms(*since) / 1_000);
        text.gauge(age, "Age of the oldest prepared commit", seconds);
        text.into_string()
    }
}

/// The state of the table, and when each commit was prepared.
fn cluster_state(table: &KvTable) -> (TableState, Vec<Time>) {
    (table.view().state.clone(), table.prepared().values().map(|it| it.since).collect())
}

fn no_block(ledger: &Ledger) -> String {
    format!("this node has had no block since {}; see why with: polity doctor", ledger.tip().time)
}

/// `stalled` says why the time that ends the lease does not advance.
fn lock(
    key: &str,
    lock: &Lock,
    consistency: Consistency,
    stalled: Option<&str>,
    now: Time,
) -> HoldInfo {
    let expires = lock.expires;
    let reason = match stalled {
        Some(cause) => format!("its lease until {expires} cannot end, because {cause}"),
        None if expires > now => {
            format!("its lease lasts until {expires}, unless its holder renews or releases it")
        }
        None => format!("its lease ends at {expires} by the clock of the cluster's leader"),
    };
    HoldInfo {
        kind: HoldKind::Lock,
        keys: vec![key.into()],
        consistency,
        holder: lock.holder.clone(),
        fence: Some(lock.fence),
        since: lock.since,
        expires,
        reason,
        overdue: now.since_ms(expires) > OVERDUE_MS,
    }
}

fn commit(
    prepared: &Prepared,
    is_decided: bool,
    has_leader: bool,
    ledger: &Ledger,
    now: Time,
) -> HoldInfo {
    let expires = prepared.ledger.expires();
    let waits = format!("it waits for a block that decides it, or for one after {expires}");
    let reason = match (is_decided, has_leader) {
        (true, true) => "the ledger has decided it, and the leader is finishing it".into(),
        (true, false) => format!("the ledger has decided it, but {NO_LEADER}"),
        (false, _) if now.since_ms(ledger.tip().time) > OVERDUE_MS => {
            format!("{waits}, but {}", no_block(ledger))
        }
        (false, _) => waits,
    };
    HoldInfo {
        kind: HoldKind::Commit,
        keys: prepared.keys.iter().map(ToString::to_string).chain(prepared.prefix()).collect(),
        consistency: Consistency::Cluster,
        holder: prepared.by.to_string(),
        fence: None,
        since: prepared.since,
        expires,
        reason,
        overdue: now.since_ms(expires) > OVERDUE_MS,
    }
}
