//! Random faults hit the machines of one owner: all jobs end, each task becomes final once, and the
//! register that clients read and write stays linearizable.

mod clients;
mod fault_injector;
mod load;
mod machine_client;

use super::{
    test_cluster::{Location, TestCluster},
    test_network::{
        SetOnDrop, env_number,
        star_network::{HUB, StarNetwork},
        until,
    },
};
use clients::RegisterClients;
use fault_injector::FaultInjector;
use load::TASKS;
use machine_client::MachineClient;
use sim::Random;
use std::{
    path::{Path, PathBuf},
    sync::atomic::AtomicBool,
    thread,
    time::Duration,
};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[test]
fn in_chaos_every_task_is_final_once_and_clients_see_one_register() {
    let (seconds, seed) = (env_number("POLITY_CHAOS", 20), env_number("POLITY_SEED", 1));
    eprintln!("{seconds} s of faults, seed {seed}");
    // A failed soak test is analysed: its directories stay where the environment says.
    let given_dir = std::env::var_os("POLITY_SOAK_DIR").map(PathBuf::from);
    let temporary = tempfile::tempdir().unwrap();
    let dir = given_dir.as_deref().unwrap_or(temporary.path());
    let star_network = StarNetwork::new(3);
    let locations = [0, 1, 2].map(|n| Location {
        prefix: star_network.point(n).clone(),
        address: format!("/ip4/{}/udp/4101/quic-v1", StarNetwork::address(n)),
    });
    let mut cluster = TestCluster::with_validator_at(
        dir,
        (HUB, star_network.hub()),
        &StarNetwork::address(0),
        &locations,
    );
    let client_of = |n: usize| MachineClient {
        prefix: locations[n].prefix.clone(),
        data: cluster.node(n).data.clone(),
    };
    let machines: Vec<_> = (0..3).map(client_of).collect();
    let clients = RegisterClients::new(machines.clone(), cluster.validator_key(), seed);

    let is_over = AtomicBool::new(false);
    let mut injector =
        FaultInjector::new(&star_network, machines.clone(), cluster, Random::new(!seed));
    let (totals, orders) = thread::scope(|scope| {
        let end_on_drop = SetOnDrop(&is_over);
        let register = scope.spawn(|| clients.work(&is_over));
        let orders = scope.spawn(|| load::work(&machines, seed, &is_over));
        injector
            .run(Duration::from_secs(seconds), || register.is_finished() || orders.is_finished());
        injector.wait_until_healthy();
        drop(end_on_drop);
        (register.join().unwrap(), orders.join().unwrap())
    });
    eprintln!("{totals:?}\n{:?}", injector.faults);
    let tasks = TASKS * orders.jobs.len();
    eprintln!("{} jobs, {tasks} tasks; {} orders unknown", orders.jobs.len(), orders.unknown);
    assert!(totals.reads > 0 && totals.writes > 0 && !orders.jobs.is_empty());
    check_jobs(&mut injector.cluster, &orders.jobs);
}

/// Checks that every job ends on every machine, also those without an acknowledgement, and that
/// every task of the acknowledged ones is final once.
fn check_jobs(cluster: &mut TestCluster, jobs: &[String]) {
    let current = (0..3).map(|n| cluster.status(n)["applied"].as_u64().unwrap()).max().unwrap();
    for n in 0..3 {
        until(&format!("machine {n} to be current"), || {
            (cluster.status(n)["applied"].as_u64()? >= current).then_some(())
        });
        until(&format!("all jobs to end, as machine {n} says"), || {
            let list = cluster.node(n).polity(&["job", "list", "--json"]).ok().json();
            let all = list.as_array()?;
            let known = |job: &String| all.iter().any(|summary| summary["job"] == *job.as_str());
            assert!(jobs.iter().all(known), "a job is missing: {jobs:?}\n{list}");
            all.iter().all(|summary| summary["state"] == "finished").then_some(())
        });
    }
    for (at, job) in jobs.iter().enumerate() {
        cluster.fetch(at % 3, job, TASKS);
        std::fs::remove_dir_all(out_of(cluster, job, at % 3)).unwrap();
    }
    for n in 0..3 {
        let log = cluster.node(n).log();
        assert!(!log.contains("panicked at"), "{log}");
    }
}

/// The directory to which the results of a job were fetched.
fn out_of(cluster: &TestCluster, job: &str, n: usize) -> PathBuf {
    Path::new(&cluster.dir).join(format!("out-{job}-{n}"))
}
