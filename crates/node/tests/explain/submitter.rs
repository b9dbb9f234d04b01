//! Jobs that end or wait because of their submitter: an early expiry, a dependency, a cancellation.

use super::{
    explanation::{explain, until_explained},
    order::Order,
    test_network::{NOTHING, Node, fast_blocks, found, until_parties, up_all},
};

#[test]
fn expired_held_and_cancelled_jobs_say_why_they_ended() {
    let dir = tempfile::tempdir().unwrap();
    let homes = found(dir.path(), 2, 1, fast_blocks());
    let mut nodes = up_all(dir.path(), &homes);
    nodes.iter_mut().for_each(|node| node.ready(2));
    drop(nodes.remove(1).kill());
    until_parties(&mut nodes[..1], 1);
    let lifetime_ms = 2_000;
    let job = Order { lifetime_ms, ..Order::of(NOTHING, "2of2") }.submit(&nodes[0]);
    let facts = [
        "Finished: 0 of 1 task final, 1 not agreed.",
        "the job ran out of time. It expired at ",
        // The text depends on how long the node has been disconnected, and so on the speed of this
        // test.
        "…",
        "(run by owner 2)",
    ];
    until_explained(&nodes[0], job, &facts, "--timeout");

    a_held_job_names_the_job_that_it_waits_for_and_ends_with_it(&nodes[0]);
}

fn a_held_job_names_the_job_that_it_waits_for_and_ends_with_it(home: &Node) {
    let first = Order::of(NOTHING, "2of2").submit(home);
    let after = vec![first];
    let second = Order { after, ..Order::of(NOTHING, "single") }.submit(home);
    let id = first.to_string();
    let short = &id[id.len() - 8..];
    let held = format!("Waiting until job {short} has succeeded");
    until_explained(home, second, &[&held], &format!("polity job explain {short}"));

    home.polity(&["job", "cancel", short]).ok();
    let cancelled = ["Cancelled: 0 of 1 task final, 1 cancelled."];
    until_explained(home, first, &cancelled, "polity job get");
    let ended = format!("It waited for job {short}.");
    until_explained(home, second, &["Not run:", &ended], &format!("polity job explain {short}"));
    let again = home.polity(&["job", "cancel", short]);
    assert_eq!(again.code, Some(121), "{again:?}");
}

#[test]
fn a_successful_job_says_so_and_how_to_get_the_results() {
    let dir = tempfile::tempdir().unwrap();
    let homes = found(dir.path(), 1, 1, fast_blocks());
    let mut node = up_all(dir.path(), &homes).remove(0);
    node.ready(1);
    let job = Order::of(NOTHING, "single").submit(&node);
    let facts = ["Finished: 1 of 1 task final, and all succeeded."];
    until_explained(&node, job, &facts, "polity job get");
    assert!(explain(&node, job).text.contains("Final in block "));
    let doctor = node.polity(&["doctor"]).ok();
    assert!(!doctor.out.contains('✗') && !doctor.out.contains('\x1b'), "{}", doctor.out);
}
