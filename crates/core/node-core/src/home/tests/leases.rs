//! Lost probes, and a worker that is connected but silent.

use super::{node, world};
use crate::{
    messenger::{MessageKind, Messenger},
    worker::PROGRESS,
};
use futures::StreamExt;
use identity::canonical;
use protocol::{
    ProgressReply, ProgressRequest, ReplicaProgress, limits,
    port::{Events, Incoming, Streams, read_frame, write_frame},
};
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::task::JoinSet;
use work::{Input, Work};

/// Answers that every replica runs.
async fn answer_probes(mut probes: Events<Incoming>) {
    while let Some(Incoming { mut stream, .. }) = probes.next().await {
        let Ok(Some(bytes)) = read_frame(&mut stream, limits::PROGRESS_BYTES).await else {
            continue;
        };
        let request: ProgressRequest = canonical::decode(&bytes, limits::PROGRESS_BYTES).unwrap();
        let replicas = vec![ReplicaProgress::AtWork; request.replicas.len()];
        let _given_up =
            write_frame(&mut stream, &canonical::encode(&ProgressReply { replicas })).await;
    }
}

#[tokio::test]
async fn a_lost_probe_and_a_lost_reply_are_repeated() {
    let mut world = world(cluster::Config::default().input_bytes).await;
    let to_lose =
        Arc::new(Mutex::new(BTreeSet::from([MessageKind::Probe, MessageKind::ProbeReply])));
    let losing = to_lose.clone();
    let loss = Arc::new(move |kind: MessageKind| losing.lock().unwrap().remove(&kind));
    world.home.workers.messenger = Messenger::with_loss(world.home.streams.clone(), loss).0;
    let answering =
        tokio::spawn(answer_probes(world.mesh.node(node(102)).accept(PROGRESS).unwrap()));
    assert!(world.home.workers.responds(node(102)).await);
    assert!(to_lose.lock().unwrap().is_empty());
    answering.abort();
}

#[tokio::test]
async fn a_silent_worker_loses_its_replica_and_returns_while_a_long_task_goes_on() {
    let world = world(cluster::Config::default().input_bytes).await;
    let home = &world.home;
    let [busy, silent] = [102, 103].map(|n| world.mesh.node(node(n)).accept(PROGRESS).unwrap());
    home.submit_input(Input::Heartbeat { node: node(101), replicas: Vec::new() }).await.unwrap();
    world.submit_job().await;
    let (mut answering, mut checking) = (JoinSet::new(), JoinSet::new());
    answering.spawn(answer_probes(busy));
    checking.spawn(home.clone().check_progress());
    checking.spawn(home.clone().watch_peers(None, Default::default()));
    let view = |n| home.cluster.read_local(|work| work.node(&node(n))).0;
    let has_replica = |n| home.cluster.read_local(Work::nodes_with_replicas).0.contains(&node(n));
    let mut checks = tokio::time::interval(Duration::from_millis(20));
    while has_replica(103) {
        checks.tick().await;
    }
    answering.spawn(answer_probes(silent));
    while !has_replica(103) {
        checks.tick().await;
    }
    assert!(has_replica(102));
    assert_eq!((view(102).unwrap().history.lost, view(103).unwrap().history.silent), (0, 0));
    assert_eq!(world.mesh.offences(), []);
}
