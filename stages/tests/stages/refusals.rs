//! Wrong options, rules and states are refused before the first line.

use crate::Stage;

#[test]
fn a_wrong_option_is_named() {
    for (command, part) in [
        ("windows", "no stage is named \"windows\""),
        ("window --sise=1m", "window has no option \"sise\"; it has: size,"),
        ("window --size", "write --name=value"),
        ("window --time=t", "needs the option size"),
        ("window --size=1m", "needs the option time"),
        ("window --time=t --size=60", "the option size is \"60\", but must be a duration"),
        ("window --time=t --size=99999999999999d", "at most 100 years"),
        ("window --time=t --size=0", "size must be longer than 0"),
        ("window --time=t --size=1m --size=2m", "size takes one value"),
        ("window --time=t --size=1m --slide=2m", "the option slide"),
        ("window --time=t --size=1m --gap=2m", "gap and size do not go together"),
        ("window --time=t --size=1m --unit=h", "the option unit"),
        ("window --time=t --size=1m --key=start", "two fields named \"start\""),
        ("aggregate --compute=median(v)", "the option compute is \"median(v)\""),
        ("aggregate --compute=sum", "name a field"),
        ("aggregate --key=0", "the option key: there is no column 0"),
        ("aggregate --final=yes", "true or false"),
        ("aggregate --in=a --in=b --key=a:k", "1 fields of a and 0 of b"),
        ("join --in=a --key=k --time=t --within=1s", "exactly two streams"),
        ("join --in=a --in=b --time=t --within=1s", "needs the option key"),
        ("dedup", "needs the option within"),
        ("dedup --last=5 --time=t", "last and time do not go together"),
        ("rules --time=t", "has no rules"),
        ("select --where=a = 1", "the option where is \"a = 1\": write == to compare"),
        ("select --where=previous(a) > 1", "only rules"),
        ("select --fields=a * 2", "needs a name"),
        ("select --fields=a --fields=a = b", "\"a\" twice"),
        ("select --fields=a --drop=b", "the option drop"),
        (&format!("select --where={}", "(".repeat(100_000)), "nested more than"),
        (&format!("select --where=1{}", "+1".repeat(100_000)), "more than 500 operators"),
    ] {
        let refusal = Stage::new(command).refusal();
        assert!(refusal.contains(part), "{refusal}");
    }
    assert!(Stage::new("select").with_rules("").refusal().contains("reads no rules"));
}

#[test]
fn a_wrong_rule_is_named_by_its_line() {
    let refusal = |rules: &str| Stage::new("rules --time=t").with_rules(rules).refusal();
    for (rule, part) in [
        ("a then b", "write NAME:"),
        ("r: a then b", "needs a time"),
        ("r: a then within 1m", "expected a value, not within"),
        ("r: a then b within 5", "expected a duration"),
        ("r: a then b+ within 5m", "remove that step's +"),
        ("r: not a then b within 5m", "cannot begin with an absence"),
        ("r: a{0} within 5m", "a count from 1"),
        ("r: a == 'x", "the closing ' is missing"),
        ("r: a && b", "write and"),
        ("r: abs(a, b)", "arguments of abs is 1"),
        ("r: a b", "expected then or within, not b"),
        ("good: b", "is taken"),
    ] {
        let refusal = refusal(&format!("# rules\ngood: a\n{rule}\n"));
        assert!(
            refusal.starts_with("line 3 of the rules: ") && refusal.contains(part),
            "{refusal}"
        );
    }
    let doubling = (1..64).map(|n| format!("d{n} = concat(d{0}, d{0})\n", n - 1));
    assert!(refusal(&doubling.collect::<String>()).contains("split it"));
}

#[test]
fn a_state_is_refused_if_it_would_give_wrong_results() {
    let mut stage = Stage::new("window --key=k --time=t --size=60s --compute=sum(v)");
    stage.step(&[r#"{"k":1,"t":1,"v":2}"#, r#"{"k":1,"t":2,"v":3}"#], false);
    let state = stage.state.clone().expect("a state");
    let with =
        |command: &str, state: &[u8]| Stage { state: Some(state.into()), ..Stage::new(command) };
    for (command, part) in [
        ("window --key=k --time=t --size=2m --compute=sum(v)", "made with size = 1m and"),
        ("window --key=k --time=t --size=1m --compute=sum(w)", "with compute = [sum(w)];"),
        ("window --time=t --size=1m --compute=sum(v)", "key and by = [k]"),
        ("aggregate --key=k --compute=sum(v)", "made with the stage window"),
    ] {
        let refusal = with(command, &state).refusal();
        assert!(refusal.contains(part), "{refusal}");
    }
    let harmless =
        "window --key=k --time=t --size=1m --compute=all = sum( v ) --delay=1h --where=v > 0";
    let written = with(harmless, &state).run(&[""; 0], true);
    assert!(written.lines.contains("\"all\":5") && written.watermark_ms == Some(2_000));
    for length in 0..state.len() {
        assert!(with(harmless, &state[..length]).refusal().contains("without its state"));
    }
}
