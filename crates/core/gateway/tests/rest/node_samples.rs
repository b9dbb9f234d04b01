//! What the fake node answers about itself and its peers.

use super::fake::genesis;
use api::{LostRight, NodeInfo, PeerStatusInfo, Status};
use identity::{Digest, PublicKey};
use protocol::{Distinct, Height, Right, Time};

pub(crate) fn status() -> Status {
    Status {
        node: PublicKey([1; 32]),
        owner: PublicKey([2; 32]),
        network: genesis().network(),
        network_name: "net".into(),
        version: "0.1.0".into(),
        addresses: vec!["/ip4/127.0.0.1/udp/1/quic-v1".into()],
        validator: true,
        admitted: true,
        exclusion: None,
        validators: 4,
        height: Height(9),
        head_time: Time(10),
        clock: Time(11),
        peers: 3,
        parties: 4,
        fingerprint: Digest([6; 32]),
        job_lifetime_ms: 1_000,
        distinct: Distinct::Nodes,
        heartbeat_ms: 60_000,
        reserve_bytes: 1,
        totals: Default::default(),
        sync: api::LedgerSync {
            tip: Height(12),
            waiting_ms: 4,
            pending_ms: 6,
            forked: false,
            lagging: [(PublicKey([3; 32]), 40)].into(),
        },
        uptime_ms: Some(5),
        reachability: api::Reachability::default(),
        owner_keys: None,
        ledger_recovery: None,
        kernel_engine: None,
        script_engine: None,
        parties_before_outage: None,
    }
}

pub(crate) fn info() -> NodeInfo {
    NodeInfo {
        node: PublicKey([1; 32]),
        owner: PublicKey([2; 32]),
        owner_name: "lab".into(),
        party: PublicKey([2; 32]),
        barred_until: Some(Time(90)),
        lost: vec![LostRight { right: Right::Execute, until: Time(90) }],
        validator: false,
        connected: true,
        addresses: Vec::new(),
        profile: None,
        reach: None,
        relay: None,
        rtt_ms: None,
        location: None,
        neighbour: false,
        load: None,
        features: Some(protocol::service::Features::current(["about/4".into()].into(), true)),
        about: Some(PeerStatusInfo {
            version: "0.1.0".into(),
            engine: Digest([6; 32]),
            height: Height(8),
            ahead_ms: -5,
            within_ms: 2,
            at: Time(10),
        }),
    }
}
