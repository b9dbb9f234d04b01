//! Flows that outlive their node's process, their standing orders, and the batches that it keeps.

use super::flow_client::{FlowClient, numbers, stream, written};
use crate::{
    background_node::Machine,
    cluster::test_cluster::TestCluster,
    test_network::{api_client::metrics, until},
};
use api::{NoticeLevel, request::list::ListFlowOrders};
use std::{collections::BTreeMap, fs, io::Write};

#[test]
fn a_file_has_each_line_once_although_the_node_is_killed_again_and_again() {
    let machine = Machine::new();
    let file = "source.in = { from = 'log', buffer = '16K' }\n\
        stage.count = { run = 'aggregate', in = 'in', key = 'k', shards = 3, with = { compute = ['count'] } }\n\
        sink.out = { in = 'count', to = 'out' }";
    let mut log = fs::File::create(machine.path("project/log")).unwrap();
    let mut flow = FlowClient::start(&machine, file);
    const ROUNDS: u64 = 4;
    const LINES: u64 = 7_000;
    for round in 0..ROUNDS {
        let lines: String = (0..LINES).map(|n| format!("{{\"k\":{}}}\n", n % 7)).collect();
        // The second half is on its way when the node dies.
        let (first, second) = lines.as_bytes().split_at(lines.len() / 2 + 3);
        log.write_all(first).unwrap();
        flow.until("a part of the lines", |flow| stream(flow, "count").lines > round * LINES);
        log.write_all(second).unwrap();
        machine.kill();
        flow = FlowClient::start(&machine, file);
    }
    flow.until("all lines in the sink", |flow| flow.sinks[0].lines == ROUNDS * LINES);
    let mut counts = BTreeMap::new();
    for line in written(&machine, "out").lines() {
        let row: serde_json::Value = serde_json::from_str(line).unwrap();
        let count = counts.entry(row["k"].to_string()).or_insert(0);
        *count += 1;
        assert_eq!(row["count"], *count, "{line}");
    }
    assert_eq!(counts.into_values().collect::<Vec<_>>(), [ROUNDS * LINES / 7; 7]);
}

#[test]
fn a_machine_that_stays_away_after_a_power_failure_holds_up_no_order() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = TestCluster::with_newest_rules(dir.path());
    let file = "order = '10s'\nsource.in.from = 'http'\n\
                stage.all = { run = 'select', in = 'in', verify = 'single' }";
    std::fs::write(dir.path().join("test.toml"), file).unwrap();
    cluster.node(0).polity(&["stream", "run", "test.toml", "--detach"]).ok();
    let [first, second, _away] = [0, 1, 2].map(|n| cluster.kill(n));
    for (n, data) in [&first, &second].into_iter().enumerate() {
        cluster.begin(n, data, crate::test_network::POLITY.as_ref());
    }
    cluster.node(0).ready(2);
    cluster.node(1).ready(2);
    cluster.leader();
    let flow = FlowClient::of(&first);
    let orders = || Some(flow.0.call(ListFlowOrders { flow: "test".into() }).ok()?.len());
    let before = until("the orders", orders);
    until("another order", || {
        flow.try_send(&numbers([1]), false).ok()?;
        (orders()? > before).then_some(())
    });
}

#[test]
fn orders_are_renewed_and_without_the_key_the_flow_halts_and_loses_nothing() {
    let machine = Machine::new();
    let file = "order = '10s'\nsource.in.from = 'http'\nstage.all = { run = 'select', in = 'in' }\n\
                sink.out = { in = 'all', to = 'out' }";
    let flow = FlowClient::start(&machine, file);
    let orders = || flow.0.call(ListFlowOrders { flow: "test".into() }).unwrap();
    let mut sent = 0;
    until("a second order", || {
        flow.send(&numbers([sent]));
        sent += 1;
        (orders().len() >= 2).then_some(())
    });
    flow.until_lines("all", sent);

    let (key, away) = (machine.embedded().join("owner.key"), machine.path("owner.key"));
    fs::rename(&key, &away).unwrap();
    let notice = flow.until_notice(NoticeLevel::Retrying, "wait for a new standing order");
    assert!(notice.next.unwrap().contains("polity up"));
    assert!(metrics(&machine.embedded()).contains("{flow=\"test\",level=\"retrying\"} 1"));
    flow.send(&numbers([sent]));
    flow.until("the order to expire", |flow| flow.open_orders == 0);
    assert_eq!(stream(&flow.info(), "all").lines, sent);

    fs::rename(&away, &key).unwrap();
    flow.finish();
    assert_eq!(written(&machine, "out"), numbers(0..=sent));
    flow.until("all receipts", |flow| flow.open_orders == 0);
    for order in orders() {
        let report = flow.0.receipt(order.job).verify(None).unwrap();
        assert!(flow.0.receipt(order.job).body.unsettled.is_empty(), "{report:?}");
    }
    let traced = flow.trace("all", 1).batches.remove(0).step.unwrap().tasks.remove(0);
    assert!(traced.height.is_some() && traced.signers.len() == 1, "{traced:?}");
}

#[test]
fn old_batches_survive_a_garbage_collection_until_their_time_is_over() {
    let machine = Machine::new();
    let file = |keep: &str| {
        format!(
            "source.in = {{ from = 'http', keep = '{keep}' }}\nstage.all = {{ run = 'select', in = 'in' }}"
        )
    };
    let flow = FlowClient::start(&machine, &file("1d"));
    (0..600).for_each(|n| flow.send(&numbers([n])));
    flow.until_lines("all", 600);
    machine.polity(&["storage", "gc", "--grace", "0s"]).ok();
    assert_eq!([flow.read("in"), flow.read("all")], [numbers(0..600), numbers(0..600)]);
    assert_eq!(flow.trace("in", 3).text, "{\"n\":2}");

    let flow = FlowClient::start(&machine, &file("1ms"));
    flow.until("the first segments to go", |flow| stream(flow, "in").dropped_lines == 512);
    assert_eq!(flow.read("in"), numbers(512..600));
}
