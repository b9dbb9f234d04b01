//! The stage `rules`, beside searches in the sorted lines.

use crate::{Event, Random, Stage, date, events, lines_of, objects, watermark};
use serde_json::{Value, json};

/// Runs a rule named `r` over random lines. `search` gets those of one key in the order of their times.
fn compare(rule: &str, search: impl Fn(&[Event]) -> Vec<Vec<Event>>) {
    let mut matches = 0;
    for seed in 0..16 {
        let (delay, events) = (seed as i64 % 2 * 4, events(&mut Random(seed), 120, 6));
        let is_in_time = |it: &Event| it.t >= watermark(&events[..it.n as usize], delay);
        let (mut sorted, late): (Vec<_>, Vec<_>) = events.iter().copied().partition(is_in_time);
        sorted.sort_by_key(|event| event.t);
        let stage = Stage::new(&format!("rules --key=k --time=t --delay={delay}s"));
        let rules = format!("a = v == 0\nb = v in [1, 2] # two values\n\nc = v == 3\nr: {rule}\n");
        let written = stage.with_rules(&rules).run(&lines_of(&events), true);
        assert_eq!((objects(&written.late), written.dead), (lines_of(&late), String::new()));
        for key in 0..3 {
            let lines: Vec<_> = sorted.iter().filter(|event| event.k == key).copied().collect();
            let expected: Vec<Value> =
                search(&lines).iter().map(|it| lines_of(it).into()).collect();
            let found = objects(&written.lines).into_iter().filter(|found| found["k"] == key);
            assert_eq!(found.map(|it| it["lines"].clone()).collect::<Vec<_>>(), expected, "{seed}");
            matches += expected.len();
        }
    }
    assert!(matches > 20, "{rule} has only {matches} matches");
}

/// The lines from an index on that are at most 20 seconds after the first of them.
fn soon_after(lines: &[Event], start: usize) -> &[Event] {
    &lines[start..lines.partition_point(|line| line.t <= lines[start].t + 20)]
}

/// Takes the match that ends first, and searches on after it.
fn without_overlap(
    mut lines: &[Event],
    at_start: fn(&[Event]) -> Option<Vec<Event>>,
) -> Vec<Vec<Event>> {
    let mut found = Vec::new();
    loop {
        let end = |lines_of_match: &Vec<Event>| {
            lines.iter().position(|it| Some(it) == lines_of_match.last())
        };
        let all = (0..lines.len()).filter_map(|start| at_start(soon_after(lines, start)));
        let Some(first) = all.min_by_key(end) else { return found };
        lines = &lines[end(&first).expect("the match has lines") + 1..];
        found.push(first);
    }
}

#[test]
fn a_repeated_step_takes_all_its_lines() {
    compare("a then b+\n  then c within 20s", |lines| {
        without_overlap(lines, |lines| {
            let is_b = |line: &Event| line.v == 1 || line.v == 2;
            let b = lines.iter().position(is_b).filter(|_| lines[0].v == 0)?;
            let c = b + lines[b..].iter().position(|line| line.v == 3)?;
            Some(
                [
                    vec![lines[0]],
                    lines[b..c].iter().copied().filter(is_b).collect(),
                    vec![lines[c]],
                ]
                .concat(),
            )
        })
    });
}

#[test]
fn a_counted_step_can_look_back() {
    compare("true then v > previous(v) and v != first(v) + 1 {2} within 20s", |lines| {
        without_overlap(lines, |lines| {
            let mut found = vec![lines[0]];
            for line in lines {
                if line.v > found[found.len() - 1].v && line.v != lines[0].v + 1 {
                    found.push(*line);
                }
            }
            found.get(..3).map(<[Event]>::to_vec)
        })
    });
}

#[test]
fn a_forbidden_line_between_two_steps_ends_a_match() {
    compare("a then not b then c within 20s", |lines| {
        without_overlap(lines, |lines| {
            let next = lines.iter().find(|line| (1..=3).contains(&line.v))?;
            (lines[0].v == 0 && next.v == 3).then(|| vec![lines[0], *next])
        })
    });
}

#[test]
fn each_line_without_its_answer_is_a_match() {
    compare("a then not c within 20s", |lines| {
        let starts = (0..lines.len()).filter(|start| lines[*start].v == 0);
        let alone = starts.filter(|start| soon_after(lines, *start).iter().all(|line| line.v != 3));
        alone.map(|start| vec![lines[start]]).collect()
    });
}

#[test]
fn an_absence_is_reported_when_the_watermark_passes_its_deadline() {
    let stage = Stage::new("rules --key=1 --time=2 --in=orders --in=payments")
        .with_rules("unpaid: stream() == 'orders' then not stream() == 'payments' within 10s");
    let lines = [
        "orders\ta,0",
        "orders\tb,1",
        "orders\tc,50",
        "payments\ta,10",
        "payments\tx,11",
        "payments\ty,12",
    ];
    assert_eq!(stage.run(&lines[..5], false).lines, "");
    let expected = json!({"rule": "unpaid", "column1": "b", "start": date(1), "end": date(11),
                          "count": 1, "lines": ["b,1"]});
    assert_eq!(objects(&stage.run(&lines, false).lines), [expected]);
}

#[test]
fn partial_matches_survive_only_if_their_rule_is_unchanged() {
    let rules = |names: &[&str]| -> String {
        names.iter().map(|name| format!("{name}: v == 1 then v == 2 within 1m\n")).collect()
    };
    let old =
        rules(&["kept", "changed", "removed"]) + "b = v == 2\nredefined: v == 1 then b within 1m";
    let mut stage = Stage::new("rules --time=t").with_rules(&old);
    stage.step(&[json!({"t": 0, "v": 1})], false);
    let new = rules(&["added"])
        + "b = v >= 2\nredefined: v == 1 then b within 1m\nchanged: v == 1 then v == 2 within 2m\n\
           kept: v==1\n then v==2 within 1m # only the layout differs";
    let stage = stage.with_rules(&new);
    let lines = [json!({"t": 1, "v": 2}), json!({"t": 2, "v": 1}), json!({"t": 3, "v": 2})];
    let found = objects(&stage.run(&lines, false).lines);
    let names: Vec<_> = found.iter().map(|found| &found["rule"]).collect();
    assert_eq!(names, ["kept", "added", "redefined", "changed", "kept"]);
}

#[test]
fn a_condition_without_a_value_is_reported_and_other_rules_go_on() {
    let stage = Stage::new("rules --time=t").with_rules("big: v > 5\nword: v == 'x'");
    let written = stage.run(&[json!({"t": 0, "v": "x"})], false);
    assert_eq!(written.reasons(), ["the rule big: \"x\" is no number"]);
    assert_eq!(objects(&written.lines)[0]["rule"], "word");
}

#[test]
fn the_limits_on_matches_and_their_lines_are_reported() {
    let mut stage = Stage::new("rules --time=t").with_rules("r: n >= 0 + 0 + then n < 0 within 1s");
    stage.step(&(0..1_001).chain([-1]).map(|n| json!({"t": 0, "n": n})).collect::<Vec<_>>(), true);
    let reasons = stage.written.reasons();
    assert!(reasons.len() == 1 && reasons[0].contains("has 1000 partial matches"));
    let found = &objects(&stage.written.lines)[0];
    let numbers = [0, 98, 99].map(|index| &found["lines"][index]["n"]);
    assert_eq!(json!([found["count"], numbers]), json!([1_001, [1, 99, -1]]));
}
