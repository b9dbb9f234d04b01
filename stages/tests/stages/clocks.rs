//! Times as they are written, wrong clocks, and real gaps.

use crate::{Random, Stage, Written, objects};
use serde_json::{Value, json};

const YEAR: i64 = 365 * 86_400;
const WINDOW: &str = "window --time=t --size=10s";

fn run(command: &str, times: &[i64], is_last: bool) -> Written {
    let lines: Vec<_> = times.iter().map(|t| json!({ "t": t })).collect();
    Stage::new(command).run(&lines, is_last)
}

fn counted(written: &Written) -> usize {
    let counts = objects(&written.lines).into_iter().filter_map(|result| result["count"].as_u64());
    counts.sum::<u64>() as usize
}

#[test]
fn a_line_from_next_year_is_dead_and_changes_nothing_wherever_it_stands() {
    let times: Vec<i64> = (0..40).collect();
    let expected = run(WINDOW, &times, true);
    for place in 0..40 {
        let written = run(WINDOW, &[&times[..place], &[YEAR], &times[place..]].concat(), true);
        assert_eq!((&written.lines, &written.late), (&expected.lines, &expected.late));
        assert_eq!(written.watermark_ms, Some(39_000));
        let reasons = written.reasons();
        assert!(reasons.len() == 1 && reasons[0].contains("1971-01-01T00:00:00Z is more than 15m"));
    }
}

#[test]
fn a_sender_with_a_wrong_clock_is_outvoted() {
    let random = &mut Random(3);
    let mut time = |t| if t > 1 && random.below(5) == 0 { t + YEAR } else { t };
    let times: Vec<i64> = (0..600).map(&mut time).collect();
    let right: Vec<i64> = times.iter().copied().filter(|t| *t < YEAR).collect();
    let written = run(WINDOW, &times, false);
    assert_eq!((written.lines, written.late), (run(WINDOW, &right, false).lines, String::new()));
}

#[test]
fn a_real_gap_is_crossed_when_ten_more_lines_confirm_it() {
    let times: Vec<i64> = (0..5).chain([YEAR, 5]).chain(YEAR + 1..YEAR + 12).collect();
    assert_eq!(run(WINDOW, &times[..times.len() - 1], false).watermark_ms, Some(5_000));
    let written = run(WINDOW, &times, false);
    assert_eq!((written.watermark_ms, counted(&written)), (Some((YEAR + 11) * 1_000), 16));
    assert_eq!(written.late + &written.dead, "");
}

#[test]
fn a_stream_of_nothing_but_gaps_loses_no_line() {
    let times: Vec<i64> = (0..30).map(|day| day * 86_400).collect();
    assert_eq!(counted(&run(WINDOW, &times, false)), 19);
    assert_eq!(counted(&run(WINDOW, &times, true)), 30);
    assert_eq!(counted(&run(WINDOW, &times[..1], true)), 1);
    assert_eq!(objects(&run("dedup --time=t --within=1s", &times, false).lines).len(), 30);
}

#[test]
fn with_any_clocks_each_line_is_counted_or_late_or_dead_and_few_wait() {
    for seed in 0..20 {
        let random = &mut Random(seed);
        let times: Vec<i64> = (0..150).map(|t| t + random.below(2 + t / 30) * YEAR).collect();
        let written = run(&format!("{WINDOW} --confirm=3"), &times, true);
        let others = written.late.lines().count() + written.dead.lines().count();
        assert_eq!(counted(&written) + others, times.len());
    }
    let mut stage = Stage::new(WINDOW);
    let time = |n: i64| json!({ "t": if n > 1 && n % 2 == 0 { YEAR } else { 0 } });
    stage.step(&(0..3_000).map(time).collect::<Vec<_>>(), false);
    assert!(stage.state_bytes() < 3_000 && stage.written.watermark_ms == Some(0));
}

#[test]
fn stages_that_do_not_wait_forget_a_line_from_next_year() {
    for (command, prefix) in [
        ("dedup --within=1s", ""),
        ("rules", ""),
        ("rules --delay=1s", ""),
        ("join --within=1s --in=a --in=b", "a\t"),
    ] {
        let mut stage = Stage::new(&format!("{command} --key=k --time=t"));
        stage.rules =
            command.starts_with("rules").then(|| "r: t > 99 then not false within 1s".into());
        let line =
            |t| format!("{prefix}{}", json!({"k": if t == YEAR { "wrong" } else { "k" }, "t": t}));
        let lines: Vec<_> = [0, 1, YEAR].into_iter().chain(2..20).map(line).collect();
        let written = stage.run(&lines, true);
        assert_eq!((written.late.as_str(), written.reasons().len()), ("", 1), "{command}");
        stage.step(&lines, false);
        assert!(!String::from_utf8_lossy(&stage.state.expect("a state")).contains("wrong"));
    }
}

#[test]
fn times_are_read_in_every_form() {
    let start = |time: &Value, unit: &str| {
        let stage = Stage::new(&format!("window --time=t --size=1ms --unit={unit}"));
        objects(&stage.run(&[json!({ "t": time })], true).lines).pop().map(|it| it["start"].clone())
    };
    for (time, unit) in [
        (json!("2024-02-29T23:30:01.001Z"), "s"),
        (json!("2024-02-29 23:30:01.001999999"), "s"),
        (json!("2024-03-01t05:00:01.001+05:30"), "s"),
        (json!("2024-02-29 15:30:01.001 -0800"), "s"),
        (json!(1_709_249_401.001), "s"),
        (json!("1709249401001"), "ms"),
        (json!(1_709_249_401_001_999_i64), "us"),
        (json!(1_709_249_401_001_999_999_i64), "ns"),
    ] {
        assert_eq!(start(&time, unit), Some(json!("2024-02-29T23:30:01.001Z")), "{time}");
    }
    for day in ["0001-01-01", "1900-03-01", "1969-12-31", "2000-02-29", "2096-12-31", "9999-12-31"]
    {
        assert_eq!(start(&json!(day), "s"), Some(json!(format!("{day}T00:00:00Z"))));
    }
    let wrong = json!([
        "2023-02-29",
        "2024-13-01",
        "2024-01-01T24:00",
        "2024-01-01T10:00Zx",
        "noon",
        1_709_249_401_001_i64,
        1e300,
        true,
        null,
        {}
    ]);
    for time in wrong.as_array().expect("a list") {
        assert_eq!(start(time, "s"), None, "{time}");
    }
}
