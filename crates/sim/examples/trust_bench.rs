//! Measures the figures of the bench `trust`, and prints them as JSON.
//!
//! `cargo run --release -p sim --example trust_bench -- SEEDS FILE`
//!
//! `FILE` gets the opinions and ranks of 1,000 owners, for `bench/runner/src/bench/ranks.py`.

use identity::PublicKey;
use protocol::{
    Machine, OwnerRecord, Roster, Time,
    trust::{Grade, Opinion, Subject},
};
use sim::{
    Random,
    levels::{DAY_MS, Scenario, detection_ms},
};
use std::{collections::BTreeSet, error::Error, time::Instant};
use trust::{Config, Input, Judge, Memory};

const OWNERS: u64 = 1_000;
const OPINIONS_EACH: usize = 20;
const ADMIRERS: u64 = 50;
const YEAR: Time = Time(365 * DAY_MS);

/// Author, subject, grade, and age in days.
type Row = [u64; 4];

fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<_> = std::env::args().skip(1).collect();
    let [seeds, file] = &args[..] else { return Err("give a number of seeds, and a file".into()) };
    let (seeds, scenario) = (0..seeds.parse()?, Scenario::default());
    let [wrong_without, wrong_with] = [false, true].map(|has_levels| {
        let times: Vec<_> =
            seeds.clone().flat_map(|seed| scenario.wrong_results(seed, has_levels, YEAR)).collect();
        [30, 90, 365].map(|days| times.iter().filter(|time| time.0 <= days * DAY_MS).count())
    });
    let mut honest = [[0; 3]; 3];
    for seed in seeds.clone() {
        for (sum, it) in honest.iter_mut().zip(scenario.honest_minutes(seed)) {
            *sum = [sum[0] + it.all, sum[1] + it.observed, sum[2] + it.excluded];
        }
    }
    let detection_ms: Vec<_> = seeds.clone().map(detection_ms).collect();
    let gain = seeds.clone().map(gain_by_admirers).max().unwrap_or(0);
    let ranking_ms: Vec<_> =
        seeds.take(50).map(|seed| judged(OWNERS, 0, &rows(seed, OWNERS)).1).collect();
    let opinions = rows(0, OWNERS);
    let (judge, _) = judged(OWNERS, 0, &opinions);
    let ranks: Vec<_> =
        (0..OWNERS).filter_map(|owner| Some(judge.assess(&key(owner))?.rank)).collect();
    std::fs::write(file, format!(r#"{{"opinions": {opinions:?}, "ranks": {ranks:?}}}"#))?;
    println!(
        r#"{{"wrong_without": {wrong_without:?}, "wrong_with": {wrong_with:?}, "honest": {honest:?},
"detection_ms": {detection_ms:?}, "ranking_ms": {ranking_ms:?}, "gain": {gain}}}"#
    );
    Ok(())
}

/// By how much rank and trust of owner 1 change if its invitees and it all praise each other.
fn gain_by_admirers(seed: u64) -> u32 {
    let owners = 50;
    let mut opinions = rows(seed, owners);
    let assess = |admirers, opinions: &[Row]| {
        judged(owners, admirers, opinions).0.assess(&key(1)).expect("it is a member")
    };
    let before = assess(0, &opinions);
    let ring = || (owners..owners + ADMIRERS).chain([1]);
    opinions.extend(ring().flat_map(|by| ring().map(move |subject| [by, subject, 3, 0])));
    let after = assess(ADMIRERS, &opinions);
    after.rank.abs_diff(before.rank)
        + u32::from(after.reputation.trust.0.abs_diff(before.reputation.trust.0))
}

/// Half of the opinions are about neighbours, so that there are many short cycles.
fn rows(seed: u64, owners: u64) -> Vec<Row> {
    let (mut random, mut rows) = (Random::new(seed), Vec::new());
    for by in 0..owners {
        let mut subjects = BTreeSet::new();
        while subjects.len() < OPINIONS_EACH {
            let span = if random.chance(50) { 21 } else { owners };
            subjects.insert((by + owners - 10 + random.below(span)) % owners);
        }
        rows.extend(subjects.into_iter().map(|it| [by, it, random.below(4), random.below(200)]));
    }
    rows
}

/// The judge of owner 0, and the milliseconds that its ranks took. Owner 1 invited the admirers.
fn judged(owners: u64, admirers: u64, rows: &[Row]) -> (Judge, f64) {
    let mut roster = Roster::default();
    for owner in 0..owners + admirers {
        let sponsor = (owner >= owners).then(|| key(1));
        roster.set_owner(
            key(owner),
            OwnerRecord { name: String::new(), sponsor, seconds: BTreeSet::new(), barred: None },
        );
    }
    let opinion = |&[by, subject, grade, days]: &Row| Opinion {
        by: key(by),
        subject: Subject::Owner(key(subject)),
        grade: Grade::try_from(grade as u8).expect("it is below 4"),
        time: Time(YEAR.0 - days * DAY_MS),
    };
    let mut judge = Judge::new(Config::default(), key(0), Memory::default());
    judge.step(YEAR, Input::Roster(roster), &mut Vec::new());
    let (opinions, start) = (rows.iter().map(opinion).collect(), Instant::now());
    judge.step(YEAR, Input::Opinions(opinions), &mut Vec::new());
    (judge, start.elapsed().as_secs_f64() * 1e3)
}

fn key(owner: u64) -> PublicKey {
    PublicKey(std::array::from_fn(|at| owner.to_le_bytes()[at % 8]))
}
