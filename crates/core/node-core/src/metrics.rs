//! Counts and measures the work of this node, and renders the metrics in the text format of
//! Prometheus (exposition format, version 0.0.4).

use crate::chain::Chain;
use protocol::{JobEvent, NotAgreed, Priority, StoreStats, Time, ToWorker, Totals, port::Clock};
use std::{
    collections::BTreeSet,
    fmt::{Display, Write},
    fs,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};
use work::Effect;

/// Upper bounds of the buckets, in microseconds: from the decision time of the scheduler to the
/// latency of networks.
const BOUNDS_US: [u64; 15] = [
    50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 1_000_000,
    5_000_000, 30_000_000,
];

/// Counts durations by size.
#[derive(Debug, Default)]
pub(crate) struct Histogram {
    /// The number of durations in each bucket: not above its bound, and above the bound before. The
    /// last bucket has no bound.
    buckets: [AtomicU64; BOUNDS_US.len() + 1],
    sum_us: AtomicU64,
}

impl Histogram {
    pub(crate) fn observe(&self, took: Duration) {
        let us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        let index = BOUNDS_US.iter().position(|bound| us <= *bound).unwrap_or(BOUNDS_US.len());
        self.buckets[index].fetch_add(1, Ordering::Relaxed);
        self.sum_us.fetch_add(us, Ordering::Relaxed);
    }
}

/// Counters and histograms, updated while the node runs.
#[derive(Debug, Default)]
pub(crate) struct Metrics {
    /// Time that the scheduler needed for an input that led to new assignments.
    decision: Histogram,
    /// Time from proposing an entry of the cluster's log until the queue has applied it.
    commit: Histogram,
    /// Time from proposing a block, by the proposer's clock, until it is final here, by this one.
    finality: Histogram,
    succeeded: AtomicU64,
    failed: AtomicU64,
    disputed: AtomicU64,
    /// In the order of [`UNSETTLED_LABELS`].
    unsettled: [AtomicU64; UNSETTLED_LABELS.len()],
}

/// Labels for the reasons why a task ends without agreement.
const UNSETTLED_LABELS: [&str; 11] = [
    "dissent",
    "undecided",
    "refuted",
    "expired",
    "no_candidates",
    "cancelled",
    "refused_by_ledger",
    "after",
    "poison",
    "over_budget",
    "unfinished",
];

fn unsettled_index(why: &NotAgreed) -> usize {
    match why {
        NotAgreed::Dissent => 0,
        NotAgreed::Undecided => 1,
        NotAgreed::Refuted => 2,
        NotAgreed::Expired => 3,
        NotAgreed::NoCandidates => 4,
        NotAgreed::Cancelled => 5,
        NotAgreed::RefusedByLedger => 6,
        NotAgreed::After(_) => 7,
        NotAgreed::Poison => 8,
        NotAgreed::OverBudget => 9,
        NotAgreed::Unfinished => 10,
    }
}

impl Metrics {
    /// Counts an event of a job.
    pub(crate) fn count_event(&self, event: &JobEvent) {
        let (counter, count) = match event {
            JobEvent::Agreed { outcome, .. } if outcome.end.is_success() => (&self.succeeded, 1),
            JobEvent::Agreed { .. } => (&self.failed, 1),
            JobEvent::Disputed { .. } => (&self.disputed, 1),
            JobEvent::Unsettled { why, .. } => (&self.unsettled[unsettled_index(why)], 1),
            JobEvent::UnsettledRange { why, count, .. } => {
                (&self.unsettled[unsettled_index(why)], u64::from(*count))
            }
            _ => return,
        };
        counter.fetch_add(count, Ordering::Relaxed);
    }

    pub(crate) fn agreed_tasks(&self) -> u64 {
        self.succeeded.load(Ordering::Relaxed) + self.failed.load(Ordering::Relaxed)
    }

    /// Records how long the scheduler took, if it assigned replicas.
    pub(crate) fn record_decision(&self, took: Duration, effects: &[Effect]) {
        let assigns = |effect: &Effect| {
            matches!(effect, Effect::Send { message: ToWorker::Assign { .. }, .. })
        };
        if effects.iter().any(assigns) {
            self.decision.observe(took);
        }
    }

    /// Records how long an input took to be applied, if it was.
    pub(crate) fn record_commit<E>(&self, begun: Instant, result: &Result<(), E>) {
        if result.is_ok() {
            self.commit.observe(begun.elapsed());
        }
    }

    /// All metrics with their current values.
    pub(crate) fn render(
        &self,
        totals: &Totals,
        copies: u64,
        store: Option<StoreStats>,
        chain: &Chain,
        now: Time,
        peers: usize,
    ) -> String {
        let tip = chain.ledger().tip().clone();
        let mut text = MetricsText::default();
        self.render_queue(&mut text, totals, copies);
        text.histogram(
            "polity_decision_seconds",
            "Time that the scheduler took for an input that assigned replicas",
            &self.decision,
        );
        text.histogram(
            "polity_commit_seconds",
            "Time from proposing an entry of the cluster's log until it is applied",
            &self.commit,
        );
        text.gauge("polity_ledger_height", "Height of the last final block", tip.height.0);
        let age_ms = now.since_ms(tip.time);
        text.gauge(
            "polity_ledger_age_seconds",
            "Time since the last final block was proposed",
            seconds(age_ms * 1_000),
        );
        let sync = chain.peer_heights().sync_status(&BTreeSet::new());
        text.gauge(
            "polity_ledger_behind_blocks",
            "Final blocks that others have and this node lacks",
            sync.tip.0.saturating_sub(tip.height.0),
        );
        text.gauge(
            "polity_ledger_waiting_seconds",
            "Time without a new block while peers are ahead; 0 if none is missing",
            seconds(sync.waiting_ms.saturating_mul(1_000)),
        );
        text.histogram(
            "polity_finality_seconds",
            "Time from proposing a block until it is final on this node",
            &self.finality,
        );
        text.gauge("polity_peers", "Nodes of the polity that are connected", peers);
        if let Some(store) = store {
            text.gauge("polity_store_bytes", "Bytes of blobs in the store", store.bytes);
            text.gauge(
                "polity_store_pack_bytes",
                "Bytes of the store's pack files",
                store.pack_bytes,
            );
            text.gauge(
                "polity_store_free_bytes",
                "Free bytes on the disk of the store",
                store.free_bytes,
            );
        }
        render_process(&mut text);
        text.0
    }

    fn render_queue(&self, text: &mut MetricsText, totals: &Totals, copies: u64) {
        text.header("polity_jobs", "Jobs whose receipts are not stored yet", "gauge");
        text.line("polity_jobs", &[("state", "paused")], totals.paused);
        text.line("polity_jobs", &[("state", "active")], totals.jobs - totals.paused);
        text.header("polity_tasks_queued", "Tasks that are not assigned yet", "gauge");
        for (priority, count) in Priority::ALL.iter().zip(totals.queued) {
            text.line("polity_tasks_queued", &[("priority", &priority.to_string())], count);
        }
        text.gauge("polity_tasks_running", "Tasks that are running", totals.running);
        text.gauge(
            "polity_tasks_agreed",
            "Tasks that were agreed on, and wait for the ledger",
            totals.agreed,
        );
        let done = "polity_tasks_done_total";
        text.header(done, "Tasks that ended since this node started, by result", "counter");
        let get = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        text.line(done, &[("result", "success")], get(&self.succeeded));
        text.line(done, &[("result", "failure")], get(&self.failed));
        for (why, counter) in UNSETTLED_LABELS.iter().zip(&self.unsettled) {
            text.line(done, &[("result", why)], get(counter));
        }
        let disputed = "polity_tasks_disputed_total";
        text.header(disputed, "Tasks whose outcomes differed since this node started", "counter");
        text.line(disputed, &[], get(&self.disputed));
        let copied = "polity_tasks_copied_total";
        text.header(copied, "Extra replicas started for slow tasks", "counter");
        text.line(copied, &[], copies);
    }
}

/// Measures how long blocks take to become final, until the node ends.
pub(crate) async fn count_blocks(
    chain: Chain,
    clock: Arc<dyn Clock>,
    metrics: Arc<Metrics>,
) -> anyhow::Result<()> {
    let mut head = chain.head();
    while head.changed().await.is_ok() {
        head.borrow_and_update();
        let proposed = chain.ledger().tip().time;
        let took_ms = clock.now().since_ms(proposed);
        metrics.finality.observe(Duration::from_millis(took_ms));
    }
    Ok(())
}

/// The memory that this process uses; `None` where /proc is hidden.
pub fn resident_bytes() -> Option<u64> {
    /// The size of a memory page on the machines that Polity supports, as `getconf PAGESIZE` gives
    /// it.
    const PAGE_BYTES: u64 = 4_096;
    let pages = fs::read_to_string("/proc/self/statm").ok()?;
    Some(pages.split(' ').nth(1)?.parse::<u64>().ok()? * PAGE_BYTES)
}

/// Metrics of this process, which exist only on Linux.
fn render_process(text: &mut MetricsText) {
    if let Some(bytes) = resident_bytes() {
        let help = "Memory of this process that is in use";
        text.gauge("process_resident_memory_bytes", help, bytes);
    }
    if let Ok(open) = fs::read_dir("/proc/self/fd") {
        text.gauge("process_open_fds", "Files and connections that are open", open.count());
    }
}

/// Microseconds as seconds, exactly.
pub fn seconds(us: u64) -> String {
    let text = format!("{}.{:06}", us / 1_000_000, us % 1_000_000);
    text.trim_end_matches('0').trim_end_matches('.').to_string()
}

/// Metrics in the text format. It escapes the values of labels.
#[derive(Default)]
pub struct MetricsText(String);

impl MetricsText {
    pub fn into_string(self) -> String {
        self.0
    }

    fn push(&mut self, line: std::fmt::Arguments<'_>) {
        self.0.write_fmt(line).expect("writing to a string cannot fail");
        self.0.push('\n');
    }

    pub fn header(&mut self, name: &str, help: &str, kind: &str) {
        self.push(format_args!("# HELP {name} {help}\n# TYPE {name} {kind}"));
    }

    pub fn line(&mut self, name: &str, labels: &[(&str, &str)], value: impl Display) {
        let escape =
            |value: &str| value.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
        let labels: Vec<_> =
            labels.iter().map(|(name, value)| format!("{name}=\"{}\"", escape(value))).collect();
        match labels.as_slice() {
            [] => self.push(format_args!("{name} {value}")),
            labels => self.push(format_args!("{name}{{{}}} {value}", labels.join(","))),
        }
    }

    /// A gauge with one line for each value of a label. Writes nothing if there is none.
    pub fn gauges<'a, V: Display>(
        &mut self,
        name: &str,
        help: &str,
        label: &str,
        lines: impl IntoIterator<Item = (&'a str, V)>,
    ) {
        for (index, (key, value)) in lines.into_iter().enumerate() {
            if index == 0 {
                self.header(name, help, "gauge");
            }
            self.line(name, &[(label, key)], value);
        }
    }

    pub fn gauge(&mut self, name: &str, help: &str, value: impl Display) {
        self.header(name, help, "gauge");
        self.line(name, &[], value);
    }

    fn histogram(&mut self, name: &str, help: &str, histogram: &Histogram) {
        self.header(name, help, "histogram");
        let (bucket, mut count) = (format!("{name}_bucket"), 0);
        for (index, counter) in histogram.buckets.iter().enumerate() {
            count += counter.load(Ordering::Relaxed);
            let bound = BOUNDS_US.get(index).map_or("+Inf".into(), |bound| seconds(*bound));
            self.line(&bucket, &[("le", &bound)], count);
        }
        let sum = seconds(histogram.sum_us.load(Ordering::Relaxed));
        self.line(&format!("{name}_sum"), &[], sum);
        self.line(&format!("{name}_count"), &[], count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::TaskIndex;

    #[test]
    fn buckets_count_all_durations_up_to_their_bound() {
        let histogram = Histogram::default();
        for us in [10, 50, 51, 5_000_000, 99_000_000] {
            histogram.observe(Duration::from_micros(us));
        }
        let mut text = MetricsText::default();
        text.histogram("x_seconds", "How long", &histogram);
        let lines: Vec<_> = text.0.lines().collect();
        assert_eq!(lines[..2], ["# HELP x_seconds How long", "# TYPE x_seconds histogram"]);
        assert_eq!(lines[2], "x_seconds_bucket{le=\"0.00005\"} 2");
        assert_eq!(lines[3], "x_seconds_bucket{le=\"0.0001\"} 3");
        assert_eq!(lines[lines.len() - 4], "x_seconds_bucket{le=\"30\"} 4");
        assert_eq!(lines[lines.len() - 3], "x_seconds_bucket{le=\"+Inf\"} 5");
        assert_eq!(lines[lines.len() - 2], "x_seconds_sum 104.000111");
        assert_eq!(lines[lines.len() - 1], "x_seconds_count 5");
    }

    #[test]
    fn only_inputs_that_assign_replicas_count_as_decisions() {
        let metrics = Metrics::default();
        let to = identity::PublicKey([1; 32]);
        let job = protocol::JobId(objects::Cid::of(objects::Codec::Raw, b"job"));
        let closed = Effect::Send { to, message: ToWorker::Close { job, tasks: Vec::new() } };
        metrics.record_decision(Duration::from_micros(60), &[closed, Effect::Finished { job }]);
        let count = || metrics.decision.buckets.iter().map(|b| b.load(Ordering::Relaxed)).sum();
        let before: u64 = count();
        let payload = protocol::Job {
            network: identity::NetworkId::FOUNDING,
            home: to,
            program: job.0,
            table: job.0,
            tasks: 1,
            seed: identity::Digest([0; 32]),
            limits: protocol::Limits::default(),
            placement: protocol::Placement::Fast,
            verification: protocol::Verification { k: 1, n: 1 },
            issued: protocol::Time(0),
            expires: protocol::Time(1),
            engine: identity::Digest([0; 32]),
            nonce: identity::Digest([0; 32]),
            terms: protocol::Scheduling::default(),
            kind: protocol::Kind::Sweep,
            owner: None,
            command: None,
        };
        let key = identity::SecretKey::from_seed([1; 32]);
        let order = identity::Signed::new(payload, identity::NetworkId::FOUNDING, &key);
        let message = ToWorker::Assign {
            order,
            drawn: protocol::Height(1),
            replicas: Vec::new(),
            addition: None,
        };
        metrics.record_decision(Duration::from_micros(60), &[Effect::Send { to, message }]);
        assert_eq!((before, count()), (0, 1));
    }

    #[test]
    fn tasks_are_counted_by_their_result() {
        let metrics = Metrics::default();
        let task = TaskIndex(1);
        metrics.count_event(&JobEvent::Unsettled { task, why: NotAgreed::Poison });
        let why = NotAgreed::Cancelled;
        metrics.count_event(&JobEvent::UnsettledRange { from: task, count: 999, why });
        metrics.count_event(&JobEvent::Disputed { task });
        metrics.count_event(&JobEvent::Paused);
        let mut text = MetricsText::default();
        let totals = Totals { jobs: 3, paused: 1, queued: [0, 0, 7, 0, 0], ..Totals::default() };
        metrics.render_queue(&mut text, &totals, 0);
        for line in [
            "polity_jobs{state=\"active\"} 2",
            "polity_tasks_queued{priority=\"normal\"} 7",
            "polity_tasks_done_total{result=\"success\"} 0",
            "polity_tasks_done_total{result=\"cancelled\"} 999",
            "polity_tasks_done_total{result=\"poison\"} 1",
            "polity_tasks_disputed_total 1",
        ] {
            assert!(text.0.lines().any(|other| other == line), "{line} in {}", text.0);
        }
    }

    #[test]
    fn the_value_of_a_label_stays_text() {
        let mut text = MetricsText::default();
        text.gauges("x", "Help", "name", [("a\"\\\nb", 1)]);
        assert_eq!(text.0.lines().skip(2).collect::<Vec<_>>(), [r#"x{name="a\"\\\nb"} 1"#]);
    }

    #[test]
    fn memory_of_the_process_is_reported() {
        let mut text = MetricsText::default();
        render_process(&mut text);
        assert!(
            text.0.contains("process_resident_memory_bytes ") || cfg!(not(target_os = "linux"))
        );
        assert_eq!([seconds(0), seconds(1_500_000), seconds(50)], ["0", "1.5", "0.00005"]);
    }
}
