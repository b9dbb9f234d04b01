//! Sinks whose receivers have limits, and sinks that are added or moved.

use super::{
    flow_client::{FlowClient, numbers, written},
    nginx::Nginx,
    postgres::Postgres,
};
use crate::{background_node::Machine, test_network::until};
use api::NoticeLevel;

fn start(machine: &Machine, sinks: &str) -> FlowClient {
    FlowClient::start(machine, &format!("source.in.from = 'http'\n{sinks}"))
}

fn sink(name: &str, to: &str, more: &str) -> String {
    format!("[sink.{name}]\nin = 'in'\nto = '{to}'\n{more}\n")
}

fn until_delivered(flow: &FlowClient) {
    flow.until("the delivery", |flow| flow.sinks.iter().all(|sink| sink.lag_lines == 0));
}

/// Waits for the text, which must arrive once and in order. Returns the bodies.
#[track_caller]
fn received(nginx: &Nginx, path: &str, text: &str) -> Vec<String> {
    let has_all = |bodies: &Vec<String>| bodies.concat().len() >= text.len();
    let bodies = until("all lines", || Some(nginx.bodies(path, 204)).filter(has_all));
    assert!(bodies.concat() == text, "{path} got other lines");
    bodies
}

#[test]
fn an_http_sink_gets_past_the_limits_of_nginx() {
    let (machine, nginx) = (Machine::new(), Nginx::start());
    let hook = |path: &str, more: &str| sink("hook", &nginx.url(path), more);
    let flow = start(&machine, &hook("/closed", ""));
    (10..50).for_each(|n| flow.send(&numbers([n])));
    flow.until_notice(NoticeLevel::Retrying, "tries again after 60 min");
    assert_eq!(nginx.bodies("/closed", 503).len(), 1, "the sink honours Retry-After");

    let limited = sink("limited", &nginx.url("/limited"), "max_write = 20");
    start(&machine, &(hook("/in", "") + &limited));
    let mut text = numbers(10..50);
    assert_eq!(received(&nginx, "/in", &text).len(), 1, "waiting batches are joined");
    assert_eq!(received(&nginx, "/limited", &text).len(), 20);

    start(&machine, &hook("/in", ""));
    let large = format!("{}\n", "x".repeat(999)).repeat(1_500);
    flow.send(&large);
    flow.send(&format!("{}\nlast\n", "y".repeat(1_100_000)));
    flow.until_notice(NoticeLevel::Failed, "refuses line 1541 of in");
    text += &large;
    received(&nginx, "/in", &text);
    let explanation = machine.polity(&["stream", "explain", "test"]).ok().out;
    assert!(explanation.contains("413") && explanation.contains("skip = [1541]"), "{explanation}");
    start(&machine, &hook("/in", "skip = [1541, 1542]")).finish();
    received(&nginx, "/in", &(text + "last\n"));
}

#[test]
fn a_new_sink_begins_at_the_first_line_and_a_moved_one_goes_on() {
    let (machine, first, second) = (Machine::new(), Postgres::start(), Postgres::start());
    let sinks = |server: &Postgres, name: &str| {
        sink("db", &server.url(), &format!("table = '{name}'")) + &sink("file", name, "")
    };
    let rows = |server: &Postgres, table: &str| {
        server.query(&format!("SELECT data FROM {table} ORDER BY line")) + "\n"
    };
    let run = |sinks: &str, lines: String| {
        let flow = start(&machine, sinks);
        flow.send(&lines);
        until_delivered(&flow);
    };
    run(&sinks(&first, "a"), numbers(1..=10));
    start(&machine, "");
    run(&sinks(&first, "b"), numbers(11..=12));
    assert_eq!([rows(&first, "b"), written(&machine, "b")], [numbers(1..=12), numbers(1..=12)]);
    run(&sinks(&second, "c"), numbers([13]));
    assert_eq!([rows(&second, "c"), written(&machine, "c")], [numbers([13]), numbers([13])]);
    run(&sink("db", "d", ""), numbers([14]));
    assert_eq!(written(&machine, "d"), numbers([14]));

    // A table that has the first lines from an earlier sink gets only the rest.
    start(&machine, "");
    run(&sinks(&first, "a"), numbers([15]));
    assert_eq!(rows(&first, "a"), numbers(1..=15));
    start(&machine, "");
    let of_other_stream = sinks(&first, "a").replace("'in'", "'in.dead'");
    start(&machine, &of_other_stream).until_notice(NoticeLevel::Failed, "has other lines");
    start(&machine, "");
    start(&machine, &sinks(&second, "c")).until_notice(NoticeLevel::Failed, "some of the rows");
}
