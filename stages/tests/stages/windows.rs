//! `window` and `aggregate`, beside computations that keep all lines.

use crate::{Event, Random, Stage, date, events, lines_of, objects, watermark};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const COMPUTE: &str = "--compute=count --compute=sum(v) --compute=mean(v) --compute=low = min(v) \
                       --compute=max_line(v) --compute=first(n) --compute=last(n)";

fn result(lines: &[Event], start: i64, end: i64, is_update: bool) -> Value {
    let sum: i64 = lines.iter().map(|line| line.v).sum();
    let mut result = json!({
        "k": lines[0].k, "start": date(start), "end": date(end),
        "count": lines.len(), "sum_v": sum, "mean_v": sum as f64 / lines.len() as f64,
        "low": lines.iter().map(|line| line.v).min(),
        "max_line_v": lines.iter().min_by_key(|line| (-line.v, line.t, line.n)).map(|it| it.json()),
        "first_n": lines.iter().min_by_key(|line| (line.t, line.n)).map(|line| line.n),
        "last_n": lines.iter().max_by_key(|line| (line.t, line.n)).map(|line| line.n),
    });
    if is_update {
        result["update"] = true.into();
    }
    result
}

#[test]
fn tumbling_and_sliding_windows_equal_a_list_for_each_window() {
    for seed in 0..40 {
        let random = &mut Random(seed);
        let size = 1 + random.below(12);
        let slide = if seed % 3 == 0 { size } else { 1 + random.below(size) };
        let (offset, delay, lateness) = (random.below(5), random.below(4), random.below(3) * 4);
        let events = events(random, 80, 25);
        let (mut expected, mut late) = (Vec::new(), Vec::new());
        let mut windows: BTreeMap<(i64, i64), Vec<Event>> = BTreeMap::new();
        for (index, event) in events.iter().enumerate() {
            let before = watermark(&events[..index], delay);
            let ends =
                (event.t + 1..=event.t + size).filter(|end| (end - size - offset) % slide == 0);
            let ends: Vec<_> = ends.filter(|end| end + lateness > before).collect();
            late.extend(ends.is_empty().then_some(*event));
            for end in ends {
                let lines = windows.entry((end, event.k)).or_default();
                lines.push(*event);
                expected.extend((end <= before).then(|| result(lines, end - size, end, true)));
            }
            let is_last = index + 1 == events.len();
            let after = if is_last { i64::MAX } else { watermark(&events[..=index], delay) };
            let closed = windows.iter().filter(|((end, _), _)| before < *end && *end <= after);
            expected.extend(closed.map(|((end, _), lines)| result(lines, end - size, *end, false)));
        }
        let stage = Stage::new(&format!(
            "window --key=k --time=t --size={size}s --slide={slide}s --offset={offset}s \
             --delay={delay}s --lateness={lateness}s {COMPUTE}"
        ));
        let written = stage.run(&lines_of(&events), true);
        assert_eq!(objects(&written.lines), expected, "seed {seed}");
        assert_eq!(objects(&written.late), lines_of(&late), "seed {seed}");
        assert_eq!(written.watermark_ms, Some(watermark(&events, delay) * 1_000));
    }
}

/// The sessions of a key by their starts and ends.
fn sessions(events: &[Event], key: i64, gap: i64) -> Vec<(i64, i64, Vec<Event>)> {
    let mut lines: Vec<_> = events.iter().filter(|event| event.k == key).copied().collect();
    lines.sort_by_key(|line| line.t);
    let session = |lines: &[Event]| (lines[0].t, lines[lines.len() - 1].t + gap, lines.to_vec());
    lines.chunk_by(|one, next| next.t - one.t < gap).map(session).collect()
}

#[test]
fn sessions_after_their_updates_equal_the_sorted_lines_cut_at_gaps() {
    let mut updates = 0;
    for seed in 0..40 {
        let random = &mut Random(seed);
        let (gap, delay, lateness) = (1 + random.below(8), random.below(4), random.below(3) * 6);
        let events = events(random, 80, 25);
        let (mut taken, mut late) = (Vec::new(), Vec::new());
        for (index, event) in events.iter().enumerate() {
            let horizon = watermark(&events[..index], delay) - lateness;
            let known = sessions(&taken, event.k, gap);
            let is_inside = known.iter().any(|(start, end, _)| *start <= event.t && *end > horizon);
            if event.t >= horizon || is_inside { &mut taken } else { &mut late }.push(*event);
        }
        let stage = Stage::new(&format!(
            "window --key=k --time=t --gap={gap}s --delay={delay}s --lateness={lateness}s {COMPUTE}"
        ));
        let written = stage.run(&lines_of(&events), true);
        let mut found: Vec<Value> = Vec::new();
        for mut new in objects(&written.lines) {
            if new.as_object_mut().and_then(|new| new.remove("update")).is_some() {
                updates += 1;
                let is_before =
                    |one: &Value, other: &Value| one["end"].as_str() <= other["start"].as_str();
                found.retain(|old| {
                    old["k"] != new["k"] || is_before(old, &new) || is_before(&new, old)
                });
            }
            found.push(new);
        }
        found.sort_by_key(|session| (session["k"].as_i64(), session["start"].to_string()));
        let expected = (0..3).flat_map(|key| sessions(&taken, key, gap));
        let expected = expected.map(|(start, end, lines)| result(&lines, start, end, false));
        assert_eq!(found, expected.collect::<Vec<_>>(), "seed {seed}");
        assert_eq!(objects(&written.late), lines_of(&late), "seed {seed}");
    }
    assert!(updates > 40);
}

#[test]
fn an_input_that_is_behind_keeps_windows_open() {
    let stage = Stage::new("window --in=a --in=b --time=a:t --time=b:u --size=10s");
    let lines = ["a\t{\"t\":1}", "a\t{\"t\":25}", "b\t{\"u\":2}", "b\t{\"u\":12}"];
    assert_eq!(stage.run(&lines[..3], false).lines, "");
    let written = stage.run(&lines, false);
    assert_eq!(objects(&written.lines), [json!({"start": date(0), "end": date(10), "count": 2})]);
    assert_eq!((written.late.as_str(), written.watermark_ms), ("", Some(12_000)));
}

#[test]
fn running_values_equal_those_of_all_lines_so_far() {
    let events = events(&mut Random(1), 100, 0);
    let running = |count: usize, key: i64| {
        let values = || events[..count].iter().filter(|it| it.k == key).map(|it| it.v);
        json!({"k": key, "sum_v": values().sum::<i64>(), "max_v": values().max(),
               "last_v": values().next_back()})
    };
    let command = "aggregate --key=k --compute=sum(v) --compute=max(v) --compute=last(v)";
    let expected = events.iter().enumerate().map(|(index, event)| running(index + 1, event.k));
    let written = Stage::new(command).run(&lines_of(&events), true);
    assert_eq!(objects(&written.lines), expected.collect::<Vec<_>>());
    let written = Stage::new(&format!("{command} --final=true")).run(&lines_of(&events), true);
    assert_eq!(objects(&written.lines), [0, 1, 2].map(|key| running(100, key)));
}

#[test]
fn sums_of_integers_are_exact_and_a_bad_value_changes_nothing() {
    let stage = Stage::new(
        "aggregate --final=true --compute=count --compute=count(v) --compute=sum(v) --compute=min(w)",
    );
    let written = stage.run(
        &[
            r#"{"v":18446744073709551615,"w":"2"}"#,
            r#"{"v":"9007199254740993","w":1.50}"#,
            r#"{"v":"","w":null}"#,
            r#"{"v":1,"w":"low"}"#,
        ],
        true,
    );
    let expected = r#"{"count":3,"count_v":2,"sum_v":18455751272964292608,"min_w":1.50}"#;
    assert_eq!(written.lines.trim(), expected);
    assert_eq!(written.reasons(), ["the field w: \"low\" is no number"]);
}

#[test]
fn the_state_of_a_steady_stream_does_not_grow() {
    for command in [
        "window --size=10s --slide=2s --lateness=5s",
        "window --gap=5s --lateness=5s",
        "dedup --within=10s",
        "rules",
    ] {
        let mut stage = Stage::new(&format!("{command} --key=k --time=t"));
        stage.rules = (command == "rules").then(|| "r: k > 0 then k < 0 within 10s".into());
        let sizes = [1_000, 2_000].map(|start| {
            let lines: Vec<_> = (start..start + 1_000).map(|t| json!({"k": t, "t": t})).collect();
            stage.step(&lines, false);
            stage.state_bytes()
        });
        assert!(sizes[0] == sizes[1] && sizes[0] < 1_000, "{command}: {sizes:?}");
    }
}
