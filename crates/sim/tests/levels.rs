//! Levels of trust in whole simulated networks, and over a simulated year.

use protocol::Time;
use sim::{
    levels::{DAY_MS, Scenario, detection_ms},
    world::{Setting, Statistics, World},
};

/// `JUDGED_SEEDS` sets the number of runs.
#[test]
fn all_invariants_hold_while_nodes_are_observed_quarantined_and_banned() {
    let seeds = std::env::var("JUDGED_SEEDS").map_or(12, |it| it.parse().expect("a number"));
    let mut statistics = Statistics::default();
    for seed in 0..seeds {
        let result = World::new(Setting::judged(seed)).run();
        statistics.add(&result.statistics);
    }
    for level in ["observed", "quarantined", "banned"] {
        assert!(statistics.of(&format!("levels: {level}")) > 0, "{level}: {statistics}");
    }
    assert_eq!(statistics.of("agreements of honest homes refused"), 0);
}

#[test]
fn every_node_quarantines_a_liar_within_five_simulated_seconds() {
    assert!((1..5_000).contains(&detection_ms(0)));
}

#[test]
fn no_wrong_result_of_a_rare_liar_becomes_final_after_its_first_strike() {
    let (scenario, year) = (Scenario::default(), Time(365 * DAY_MS));
    for seed in 0..5 {
        let without = scenario.wrong_results(seed, false, year);
        let with = scenario.wrong_results(seed, true, year);
        assert!(without.starts_with(&with) && with.len() < without.len());
        assert!(with.iter().all(|time| time.0 < 3 * DAY_MS), "seed {seed}");
    }
}

#[test]
fn honest_nodes_with_problems_are_hardly_observed() {
    for minutes in Scenario::default().honest_minutes(0) {
        assert!(minutes.excluded == 0 && minutes.observed * 100 < minutes.all, "{minutes:?}");
    }
}
