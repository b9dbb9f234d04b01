//! What it costs to bring final blocks to all nodes. `--no-capture` shows the counts.

use sim::spread::{DELAY_MS, Setting, Topology};

#[test]
fn a_node_among_1000_owners_sends_as_many_messages_for_a_block_as_among_50() {
    let topologies = [50, 1_000].map(|nodes| Topology::settle(nodes, 1));
    for (what, blocks, are_urgent) in [("a sweep", 25, false), ("a command", 5, true)] {
        let setting = Setting { blocks, are_urgent, loss_percent: 0 };
        let [few, many] = topologies.each_ref().map(|topology| topology.spread(setting, 1));
        println!("{what}, 50 nodes: {few:.2?}\n{what}, 1,000 nodes: {many:.2?}");
        assert!(many.mean <= 1.3 * few.mean && many.busiest <= 1.3 * few.busiest);
        for cost in [few, many] {
            assert_eq!(cost.copies, 1.0);
            assert!(cost.submitter_ms <= 3 * DELAY_MS.1, "an announcement and one round trip");
            assert!(cost.slowest_ms < if are_urgent { 400 } else { 2_000 });
            assert!(cost.mean < if are_urgent { 12.0 } else { 3.0 });
        }
    }
}

#[test]
fn blocks_arrive_once_even_if_announcements_are_lost() {
    for (loss_percent, limit_ms) in [(10, 2_000), (100, 30_000)] {
        // The last blocks end no batch.
        let setting = Setting { blocks: 23, are_urgent: false, loss_percent };
        let cost = Topology::settle(50, 2).spread(setting, 2);
        assert!(cost.copies == 1.0 && cost.slowest_ms < limit_ms, "{cost:?}");
    }
}
