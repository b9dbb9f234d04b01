//! Small values for tests.

use api::{JobState, JobSummary, NodeInfo, Status};
use identity::{Digest, NetworkId, PublicKey};
use objects::{Cid, Codec};
use protocol::{
    Distinct, End, Height, JobId, Outcome, Profile, TaskIndex, TaskSpec, TaskTable, Time,
};

/// The outcome of a task that wrote nothing.
pub(crate) fn outcome(task: u32, end: End) -> Outcome {
    let cid = Cid::of(Codec::Raw, b"");
    Outcome {
        job: JobId(cid),
        task: TaskIndex(task),
        end,
        fuel: 1,
        fingerprint: Digest([1; 32]),
        outputs: Vec::new(),
        stdout: cid,
        stderr: cid,
        logs: None,
    }
}

/// A table with tasks of these names, without inputs.
pub(crate) fn table(names: &[&str]) -> TaskTable {
    let task = |name: &&str| TaskSpec {
        name: (*name).into(),
        inputs: Vec::new(),
        stdin: None,
        params: Vec::new(),
    };
    TaskTable::of(Vec::new(), names.iter().map(task).collect())
}

/// The status of a validator with two peers.
pub(crate) fn status() -> Status {
    Status {
        node: PublicKey([1; 32]),
        owner: PublicKey([11; 32]),
        network: NetworkId(Digest([2; 32])),
        network_name: "test".into(),
        version: "0.1.0".into(),
        addresses: Vec::new(),
        validator: true,
        admitted: true,
        exclusion: None,
        validators: 4,
        height: Height(41),
        head_time: Time(0),
        clock: Time(0),
        peers: 2,
        parties: 3,
        fingerprint: Digest([5; 32]),
        job_lifetime_ms: 86_400_000,
        distinct: Distinct::Owners,
        heartbeat_ms: 60_000,
        reserve_bytes: 0,
        totals: Default::default(),
        sync: Default::default(),
        uptime_ms: None,
        reachability: api::Reachability::default(),
        owner_keys: None,
        ledger_recovery: None,
        kernel_engine: None,
        script_engine: None,
        parties_before_outage: None,
    }
}

/// A running job of one task.
pub(crate) fn summary() -> JobSummary {
    JobSummary {
        job: JobId(Cid::of(Codec::Raw, b"")),
        submitter: PublicKey([11; 32]),
        issued: Time(1),
        state: JobState::Running,
        tasks: 1,
        agreed: 0,
        settled: 0,
        unsettled: 0,
        failed: 0,
        cancelled: false,
        receipt: None,
        priority: Default::default(),
        deadline: None,
        paused: false,
        running: 0,
        open: false,
        private: false,
        finished: None,
    }
}

pub(crate) fn node(n: u8, labels: &[(&str, &str)]) -> NodeInfo {
    let key = PublicKey([n; 32]);
    let labels = labels.iter().map(|(name, value)| (name.to_string(), value.to_string()));
    let profile = Profile { labels: labels.collect(), ..Profile::default() };
    NodeInfo {
        node: key,
        owner: key,
        owner_name: "Elm".into(),
        party: key,
        barred_until: None,
        lost: Vec::new(),
        validator: false,
        connected: true,
        addresses: Vec::new(),
        about: None,
        features: None,
        profile: Some(profile),
        reach: None,
        relay: None,
        rtt_ms: None,
        location: None,
        neighbour: false,
        load: None,
    }
}
