//! Tests of the simulated network through its API. They advance virtual time themselves.

use super::*;
use api::{ClusterChange, Faults, JobState, Topic, request::call};
use futures::{StreamExt, TryStreamExt};
use protocol::{JobEvent, Receipt, TaskIndex};

/// An API whose time moves only in calls of [`advance`].
fn start(nodes: usize, liars: usize) -> SimulatedApi {
    let mut home = SimulatedHome::new(EndlessWorld::new(nodes, liars, 1).unwrap());
    let (calls, waiting) = mpsc::sync_channel::<Call>(WAITING_REQUESTS);
    std::thread::spawn(move || waiting.iter().for_each(|call| call(&mut home)));
    SimulatedApi { calls }
}

async fn advance(api: &SimulatedApi, by_ms: u64) {
    let advance = move |home: &mut SimulatedHome| {
        home.advance(by_ms);
        Ok(())
    };
    api.call(advance).await.unwrap();
}

#[tokio::test]
async fn a_client_follows_a_job_to_a_receipt_that_names_the_liar() {
    let api = start(10, 1);
    let job = api.jobs().await.unwrap()[0].job;
    let live = api.events(job).await.unwrap();
    assert_eq!(api.job(job, TaskIndex(0)).await.unwrap().tasks[1].name, "1.csv");
    assert_eq!(api.receipt(job).await.unwrap_err().code, Code::NotFinished);
    advance(&api, 70_000).await;

    let live: Vec<_> = live.try_collect().await.unwrap();
    assert!(matches!(live[..], [JobEvent::Admitted { .. }, .., JobEvent::Finished { .. }]));
    let past: Vec<_> = api.events(job).await.unwrap().try_collect().await.unwrap();
    assert_eq!(live, past);
    assert_eq!(api.job(job, TaskIndex(0)).await.unwrap().summary.state, JobState::Finished);

    let truth = call(&api, GetSimulation {}).await.unwrap().unwrap();
    let liar = truth.nodes.iter().find(|node| node.faults.lies).unwrap().node;
    let status = api.status().await.unwrap();
    assert_eq!(status.network_name, "simulation");
    let receipt = Receipt::decode(&api.receipt(job).await.unwrap()).unwrap();
    let report = receipt.verify(Some(status.network)).unwrap();
    assert_eq!(report.refuted.values().flatten().next().unwrap().0, liar);
    let nodes = api.nodes().await.unwrap();
    assert!(nodes.iter().all(|node| node.barred_until.is_some() == (node.node == liar)));
    assert_eq!(api.sanctions().await.unwrap().len(), 1);
    assert!(!api.disputes().await.unwrap().is_empty() && !api.evidence().await.unwrap().is_empty());
    let blocks = call(&api, ListBlocks { below: Some(status.height) }).await.unwrap();
    assert_eq!(blocks[0].height.next(), status.height);
}

#[tokio::test]
async fn commands_change_nodes_and_jobs() {
    let api = start(5, 0);
    let nodes = call(&api, GetSimulation {}).await.unwrap().unwrap().nodes;
    let (home, node) = (nodes[0].node, nodes[4].node);
    let faults = Faults { is_cut_off: true, ..Faults::default() };
    let refusal = call(&api, SetFaults { node: home, faults }).await.unwrap_err();
    assert_eq!(refusal.code, Code::Refused);
    let mut changes =
        futures::stream::select_all(api.call(|home| Ok(home.changes())).await.unwrap());
    call(&api, SetFaults { node, faults }).await.unwrap();
    advance(&api, 0).await;
    assert_eq!(changes.next().await, Some(Topic::Peers));
    assert!(api.nodes().await.unwrap().iter().all(|it| it.connected == (it.node != node)));
    api.manage(ClusterChange::Drain { node, reason: "repair".into() }).await.unwrap();
    assert_eq!(api.cluster().await.unwrap().cordons[&node], "repair");

    let job = api.jobs().await.unwrap()[0].job;
    api.pause(job, true).await.unwrap();
    assert!(api.jobs().await.unwrap()[0].paused);
    api.cancel(job).await.unwrap();
    advance(&api, 2_000).await;
    assert!(api.job(job, TaskIndex(0)).await.unwrap().summary.cancelled);
    let again = call(&api, RepeatJob { job }).await.unwrap();
    assert_eq!(api.job(again.job, TaskIndex(0)).await.unwrap().summary.tasks, again.tasks);
    assert_eq!(api.metrics().await.unwrap_err().code, Code::Unsupported);
}

#[tokio::test]
async fn the_running_world_answers_until_its_thread_ends() {
    let api = simulate(SimulationOptions { nodes: 4, liars: 1, seed: 1 }).unwrap();
    assert_eq!(api.status().await.unwrap().peers, 3);
    let api = start(4, 0);
    let events = api.events(api.jobs().await.unwrap()[0].job).await.unwrap();
    assert_eq!(api.call::<()>(|_| panic!("an invariant is broken")).await, Err(stopped()));
    assert_eq!(api.status().await, Err(stopped()));
    assert_eq!(events.try_collect::<Vec<_>>().await, Err(stopped()));
}
