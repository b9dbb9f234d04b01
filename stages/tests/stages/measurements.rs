//! Missing values, deviations, months, time zones, and the remarks of a step.

use crate::{Stage, objects};
use serde_json::{Value, json};
use stages::{Files, Step};

/// Summer time in 2024 and in 2124.
const BERLIN: &str =
    "-99999999999 3600\n1711846800 7200\n1729990800 3600\n4867088400 7200\n4885837200 3600\n";

/// The start, end and count of each window over these times.
fn windows(options: &str, zone: &'static str, times: &[&str]) -> Vec<String> {
    let stage = Stage { zone: Some(zone), ..Stage::new(&format!("window --time=1 {options}")) };
    let written = stage.run(times, true);
    assert_eq!((written.late.as_str(), written.dead.as_str()), ("", ""));
    let text = |it: &Value| format!("{} {} {}", it["start"], it["end"], it["count"]);
    objects(&written.lines).iter().map(|it| text(it).replace('"', "")).collect()
}

fn files(command: &str, input: &str) -> Files {
    stages::run(&Stage::new(command).arguments, Step::default(), input.as_bytes(), Vec::new())
        .expect("the step succeeds")
}

#[test]
fn na_is_missing_among_numbers_and_text_elsewhere() {
    let stage = Stage::new(
        "aggregate --final=true --key=1 --compute=count --compute=count(1) --compute=count(2) \
         --compute=mean(2) --compute=last(2)",
    );
    let written = stage.run(&["NA,1", "NA,NA", "NA,3", "NA, NaN", "NA,nan", "NA,warm"], true);
    let expected = json!({
        "column1": "NA", "count": 5, "count_1": 5, "count_2": 2, "mean_2": 2.0, "last_2": "3"
    });
    assert_eq!(objects(&written.lines), [expected]);
    assert_eq!(written.reasons(), ["the field 2: \"warm\" is no number"]);
    let selected = Stage::new("select --fields=f = $1 * 2").run(&["NA"], true);
    assert_eq!(selected.lines, "{\"f\":null}\n");
}

#[test]
fn the_deviation_of_large_values_keeps_its_digits_across_panes() {
    let stage = Stage::new("window --time=1 --size=2s --slide=1s --compute=s = std(2)");
    let lines = ["0,1000000000001", "1,1000000000003", "1,NA", "1,1000000000005"];
    let results = objects(&stage.run(&lines, true).lines);
    let deviations: Vec<_> = results.iter().map(|it| it["s"].as_f64()).collect();
    assert_eq!(deviations, [None, Some(2.0), Some(2f64.sqrt())]);
}

#[test]
fn months_seasons_and_years_follow_the_calendar() {
    let times = ["1967-12-31T23:59:59Z", "1968-02-29T23:30:00Z"];
    let spans = |options| windows(options, "", &times).join(", ").replace("T00:00:00Z", "");
    assert_eq!(spans("--size=1mo"), "1967-12-01 1968-01-01 1, 1968-02-01 1968-03-01 1");
    assert_eq!(spans("--size=3mo --offset=-1mo"), "1967-12-01 1968-03-01 2");
    assert_eq!(spans("--size=1y --offset=9mo"), "1967-10-01 1968-10-01 2");
    assert_eq!(spans("--size=1y --offset=-1h"), "1967-12-31T23:00:00Z 1968-12-31T23:00:00Z 2");
    assert!(Stage::new("window --time=t --size=1mo --slide=1d").refusal().contains("both size"));
}

#[test]
fn a_closed_month_takes_lines_during_its_lateness() {
    let stage = Stage::new("window --time=1 --size=1mo --lateness=2d");
    let days = ["2024-01-30", "2024-02-02", "2024-01-31", "2024-02-03", "2024-01-29"];
    let written = stage.run(&days, false);
    assert!(written.lines.ends_with("\"count\":2,\"update\":true}\n"), "{written:?}");
    assert_eq!(written.late, "2024-01-29\n");
}

#[test]
fn local_days_have_23_to_25_hours_in_every_century() {
    let times = ["2024-03-30T23:00Z", "2024-03-31 23:59", "2024-10-27T22:59Z", "2524-07-01"];
    assert_eq!(
        windows("--size=1d --zone=Berlin", BERLIN, &times),
        [
            "2024-03-31T00:00:00+01:00 2024-04-01T00:00:00+02:00 2",
            "2024-10-27T00:00:00+02:00 2024-10-28T00:00:00+01:00 1",
            "2524-07-01T00:00:00+02:00 2524-07-02T00:00:00+02:00 1",
        ]
    );
    // These days begin at a time that is skipped in spring and repeated in autumn.
    let times = ["2024-03-31T01:00Z", "2024-10-27T01:10Z"];
    assert_eq!(
        windows("--size=1d --offset=2h30m --zone=Berlin", BERLIN, &times),
        [
            "2024-03-31T03:00:00+02:00 2024-04-01T02:30:00+02:00 1",
            "2024-10-27T02:30:00+02:00 2024-10-28T02:30:00+01:00 1",
        ]
    );
}

#[test]
fn hours_begin_on_the_local_hour_and_a_repeated_one_has_its_own_window() {
    let times = ["2024-10-27 02:00", "2024-10-27 02:30"].repeat(2);
    assert_eq!(
        windows("--size=1h --zone=Berlin", BERLIN, &times),
        [
            "2024-10-27T02:00:00+02:00 2024-10-27T02:00:00+01:00 2",
            "2024-10-27T02:00:00+01:00 2024-10-27T03:00:00+01:00 2",
        ]
    );
    assert_eq!(
        windows("--size=1h --zone=-03:30", "-99999999999 -12600", &["2024-01-01T12:00Z"]),
        ["2024-01-01T08:00:00-03:30 2024-01-01T09:00:00-03:30 1"]
    );
}

#[test]
fn a_state_is_refused_with_another_zone() {
    let mut utc = Stage::new("window --time=1 --size=1d");
    utc.step(&["2024-01-01"], false);
    let local = Stage::new("window --time=1 --size=1d --zone=Berlin");
    assert!(local.clone().refusal().contains("needs the zone's rules"));
    let refusal = Stage { state: utc.state, zone: Some(BERLIN), ..local }.refusal();
    assert!(
        refusal.contains("the default and would give wrong results with zone = B"),
        "{refusal}"
    );
}

#[test]
fn an_implausible_time_is_named_unless_its_unit_is_given() {
    for number in ["20240101", "2024", "45429.38", "202401010930"] {
        assert!(files("window --time=1 --size=1d", number).warning.contains(number));
        assert_eq!(files("window --time=1 --size=1d --unit=s", number).warning, "");
    }
    assert_eq!(files("window --time=1 --size=1d", "1970-01-01\n1700000000").warning, "");
}

#[test]
fn fields_that_no_line_has_are_listed() {
    let select = "select --fields=Temp --fields=gap --fields=a.b --fields=c.d --fields=9";
    let lines = "{\"temp\":1,\"gap\":null}\n{\"a\":{\"b\":1}}";
    assert_eq!(files(select, lines).missing_fields, "Temp\nc.d\n9\n");
}

#[test]
fn a_number_names_a_member_before_a_column() {
    let stage = Stage::new("aggregate --compute=sum(2023) --compute=sum(1)");
    let written = stage.run(&[r#"{"id":9,"2023":5,"1":2}"#], true);
    assert_eq!(written.lines, "{\"sum_2023\":5,\"sum_1\":2}\n");
}

#[test]
fn a_key_is_the_column_that_chooses_the_shard() {
    let lines = [r#"{"id":8,"1":2,"2023":5}"#, r#"{"id":9,"1":2,"2023":5}"#];
    for (stage, kept) in [("dedup --last=9 --key=1", 2), ("dedup --last=9 --key=2023", 1)] {
        assert_eq!(Stage::new(stage).run(&lines, true).lines.lines().count(), kept, "{stage}");
    }
}

#[test]
fn namibia_is_text_in_comparisons_keys_and_results() {
    let stage = Stage::new(r#"aggregate --where=c=="NA" --where=c>"MZ" --key=c --compute=last(c)"#);
    let written = stage.run(&[r#"{"c":"NA"}"#, r#"{"c":"NULL"}"#], true);
    assert_eq!(written.lines, "{\"c\":\"NA\",\"last_c\":\"NA\"}\n");
}

#[test]
fn keys_that_may_differ_only_by_a_decimal_point_cause_a_warning() {
    assert!(files("aggregate --key=1", "7.0\n7").warning.contains("7.0 and 7 are different keys"));
    assert_eq!(files("aggregate --key=1", "7.0\n7.5").warning, "");
    let join = "join --in=a --in=b --key=1 --time=2 --within=1s";
    assert!(files(join, "a\t7.0,2024-01-01").warning.contains("different keys"));
}
