//! `join` and `dedup`, beside loops over all pairs of lines.

use crate::{Event, Random, Stage, events, lines_of, objects, watermark};
use serde_json::json;

#[test]
fn a_join_has_all_pairs_however_its_inputs_interleave() {
    for seed in 0..30 {
        let random = &mut Random(seed);
        let (within, delay) = (random.below(10), random.below(6));
        let sides = [events(random, 50, 8), events(random, 50, 8)];
        let [left, right] = sides.each_ref().map(|side| {
            let is_in_time = |it: &&Event| it.t >= watermark(&side[..it.n as usize], delay);
            side.iter().filter(is_in_time).collect::<Vec<_>>()
        });
        let pairs = left.iter().flat_map(|a| right.iter().map(move |b| (a, b)));
        let pairs = pairs.filter(|(a, b)| a.k == b.k && (a.t - b.t).abs() <= within);
        let expected: Vec<_> = pairs.map(|(a, b)| (Some(a.n), Some(b.n))).collect();
        let stage = Stage::new(&format!(
            "join --in=a --in=b.late --key=a:k --key=b.late:id --time=t --within={within}s --delay={delay}s"
        ));
        for most in [3, 60] {
            let mut a = sides[0].iter().map(|it| format!("a\t{}", it.json()));
            let mut b = sides[1].iter().map(|it| {
                format!("b.late\t{}", json!({"id": it.k.to_string(), "t": it.t, "n": it.n}))
            });
            let mut lines = Vec::new();
            while lines.len() < 100 {
                lines.extend(a.by_ref().take(random.below(most) as usize));
                lines.extend(b.by_ref().take(random.below(most) as usize));
            }
            let written = stage.run(&lines, true);
            let pairs = objects(&written.lines).into_iter();
            let mut found: Vec<_> =
                pairs.map(|pair| (pair["a"]["n"].as_i64(), pair["b_late"]["n"].as_i64())).collect();
            found.sort();
            assert_eq!(found, expected, "seed {seed}");
            assert_eq!(written.late.lines().count(), 100 - left.len() - right.len());
        }
    }
}

#[test]
fn a_join_keeps_a_line_until_the_other_input_has_passed_it() {
    let mut stage = Stage::new("join --in=a --in=b --key=1 --time=2 --within=5s");
    let lines = |name| (0..500).map(|t| format!("{name}\tk{t},{t}")).collect::<Vec<_>>();
    stage.step(&lines("a"), false);
    stage.step(&lines("b"), false);
    assert_eq!(objects(&stage.written.lines).len(), 500);
    assert!(stage.written.lines.starts_with("{\"a\":\"k0,0\",\"b\":\"k0,0\"}\n"));
    assert!(stage.state_bytes() < 500);
}

#[test]
fn dedup_by_time_drops_a_line_near_one_that_passed() {
    for seed in 0..30 {
        let random = &mut Random(seed);
        let (within, delay, events) = (random.below(10), random.below(6), events(random, 80, 20));
        let (mut passed, mut late) = (Vec::<Event>::new(), Vec::new());
        for (index, event) in events.iter().enumerate() {
            let oldest = watermark(&events[..index], delay) - within;
            let repeats = |it: &Event| it.k == event.k && (it.t - event.t).abs() <= within;
            if event.t < oldest {
                late.push(*event);
            } else if !passed.iter().filter(|it| it.t >= oldest).any(repeats) {
                passed.push(*event);
            }
        }
        let stage =
            Stage::new(&format!("dedup --key=k --time=t --within={within}s --delay={delay}s"));
        let written = stage.run(&lines_of(&events), true);
        assert_eq!(objects(&written.lines), lines_of(&passed), "seed {seed}");
        assert_eq!(objects(&written.late), lines_of(&late), "seed {seed}");
    }
}

#[test]
fn dedup_by_count_remembers_the_latest_lines_that_passed() {
    let random = &mut Random(5);
    let lines: Vec<_> =
        (0..200).map(|_| format!("k,{}", "long".repeat(random.below(9) as usize))).collect();
    let mut passed: Vec<&str> = Vec::new();
    for line in &lines {
        if !passed.iter().rev().take(4).any(|other| other == line) {
            passed.push(line);
        }
    }
    for command in
        ["dedup --last=4", "dedup --last=4 --key=1 --line=true", "dedup --last=4 --key=2"]
    {
        assert_eq!(Stage::new(command).run(&lines, true).lines.lines().collect::<Vec<_>>(), passed);
    }
}
