//! How lines are read, and what `select` and expressions make of them.

use crate::{Random, Stage, objects};
use serde_json::Value;

#[test]
fn damaged_lines_are_dead_exactly_if_another_parser_refuses_them() {
    let line =
        r#" {"a" : [1,-0.5e+3,{"b":null}],"\u0078y":"a long \"text\" \\ é\n","t":true,"":{}}"#;
    let (random, signs) =
        (&mut Random(7), "{}[]\",:\\ \t\u{1}!#01-+e.uné".chars().collect::<Vec<_>>());
    let mut valid = 0;
    for _ in 0..4_000 {
        let mut damaged: Vec<char> = line.chars().collect();
        let at = random.below(damaged.len() as i64) as usize;
        let sign = signs[random.below(signs.len() as i64) as usize];
        damaged.splice(at..at + random.below(2) as usize, (random.below(4) > 0).then_some(sign));
        let damaged: String = damaged.into_iter().collect();
        let mut stage = Stage::new("select --fields=* --fields=copy = concat(xy)");
        stage.step(&[&damaged], false);
        match serde_json::from_str::<Value>(&damaged) {
            Ok(mut expected) => {
                expected["copy"] = expected["xy"].as_str().unwrap_or_default().into();
                assert_eq!(objects(&stage.written.lines), [expected], "{damaged}");
                valid += 1;
            }
            Err(error) if error.to_string().contains("out of range") => {}
            Err(_) => assert_eq!(objects(&stage.written.dead)[0]["line"], damaged),
        }
    }
    assert!((500..3_500).contains(&valid));
}

#[test]
fn names_and_values_of_every_length_are_told_apart() {
    for length in 1..50 {
        let (name, digits) = ("a".repeat(length), "7".repeat(length));
        let other = |at| format!("\"{}b{}\":0,", &name[..at], &name[at + 1..]);
        let others: String = (0..length).map(other).collect();
        let longer = "a".repeat(length + 32);
        let line = format!(r#"{{"{name}":"{name}",{others}"{longer}":0,"n":{digits}}}"#);
        let stage = Stage::new(&format!("select --where={name} == '{name}' --fields=n"));
        assert_eq!(stage.run(&[line], true).lines, format!("{{\"n\":{digits}}}\n"));
    }
}

#[test]
fn a_condition_compares_text_however_it_is_written() {
    let lines = [r#"{"a":"7"}"#, r#"{"a":"\u0037"}"#, r#"{"a":7.0}"#, r#"{"a":"7.0"}"#, "{}"];
    for (operator, expected) in [("==", &lines[..3]), ("!=", &lines[3..])] {
        let stage = Stage::new(&format!("select --where=a {operator} '7'"));
        assert_eq!(stage.run(&lines, true).lines, expected.join("\n") + "\n");
        assert_eq!(stage.run(&[r#"{"a":"\ud800"}"#], true).reasons().len(), 1);
    }
}

#[test]
fn bad_lines_are_dead_with_a_reason() {
    let mut stage = Stage::new("window --key=k --time=t --size=1s");
    let deep = format!("{{\"k\":{}", "[".repeat(100_000));
    let lines = [
        "",
        "[]",
        &deep,
        r#"{"t":1}"#,
        r#"{"k":[1],"t":1}"#,
        r#"{"k":"\ud800","t":1}"#,
        r#"{"k":1}"#,
    ];
    stage.step(&lines, false);
    stage.try_step(b"\xff\n{\"k\":1,\"t\":1}", true).expect("the step succeeds");
    let expected = [
        "the line is no JSON object",
        "the line is no JSON object",
        "the line is no JSON object",
        "the line has no field k",
        "the field k is an object or an array, which is no key",
        r#""\ud800" is no valid text or number"#,
        "the line has no field t",
        "the line is not UTF-8",
    ];
    assert_eq!(stage.written.reasons(), expected);
    assert_eq!(objects(&stage.written.lines).len(), 1);
}

#[test]
fn a_key_has_one_value_however_it_is_written() {
    let lines = [
        r#"{"a":{"b":7},"c":"\ud83d\ude00\u0000"}"#,
        r#"{"a.b":"7","a":{"b":8},"c":"😀\u0000"}"#,
        r#"{"a":1,"\u0061":{"b":"\u0037"},"c":"😀\u0000"}"#,
    ];
    let written = Stage::new("aggregate --key=a.b --by=c --final=true").run(&lines, true);
    assert_eq!(written.lines, "{\"a.b\":7,\"c\":\"😀\\u0000\",\"count\":3}\n");
    let stage = Stage::new("aggregate --key=2 --compute=sum(3) --final=true");
    let written = stage.run(&[r#""x,y","7",1.5"#, "z,7,2"], true);
    assert_eq!(written.lines, "{\"column2\":\"7\",\"sum_3\":3.5}\n");
}

#[test]
fn select_filters_picks_renames_and_drops() {
    let lines = [r#"{"a": 1.10, "b":{"c":1e400}, "d":"x"}"#, r#"{"a":0}"#];
    for (options, expected) in [
        ("", lines[0]),
        (
            " --fields=d --fields=b.c --fields=e = a --fields=f",
            r#"{"d":"x","b.c":1e400,"e":1.10,"f":null}"#,
        ),
        (" --drop=b", r#"{"a":1.10,"d":"x"}"#),
        (" --fields=* --fields=a = d --drop=d", r#"{"b":{"c":1e400},"a":"x"}"#),
    ] {
        let written = Stage::new(&format!("select --where=a > 1{options}")).run(&lines, true);
        assert_eq!((written.lines, written.dead), (format!("{expected}\n"), String::new()));
    }
}

#[test]
fn expressions_have_their_documented_values() {
    let line = r#"{"i":7,"s":"10","w":"Ab","e":"","odd name":true,"t":"1970-01-02 00:00:00.5"}"#;
    let evaluate =
        |text: &str| Stage::new(&format!("select --fields=x = {text}")).run(&[line], true);
    for (text, expected) in [
        ("1 + 2 * 3 - -4 - 1", "10"),
        ("(1 + 2) * 1e-1 * 10", "3.0000000000000004"),
        ("i / 2", "3.5"),
        ("-i % 3", "2"),
        ("9007199254740993 * s", "90071992547409930"),
        ("missing + 1", "null"),
        ("s == 10 and s != '10.0' and s > '9' and w < 'B'", "true"),
        ("missing == null and not missing < 1 and not e > 0", "true"),
        ("true or 1 / 0 > 1 and false", "true"),
        ("i in [1, '7'] and not w in [] and `odd name`", "true"),
        ("if(i > 7, 1 / 0, coalesce(missing, e, w))", "\"Ab\""),
        ("concat(lower(w), upper(w), '\\'\"', i, length('é'))", r#""abAB'\"71""#),
        ("contains(w, 'b') and starts_with(w, 'A') and not ends_with(w, 'A')", "true"),
        ("floor(-0.5) + round(2.5) + abs(-i) + number(s)", "19"),
        ("seconds(t)", "86400.5"),
    ] {
        assert_eq!(evaluate(text).lines, format!("{{\"x\":{expected}}}\n"), "{text}");
    }
    for (text, reason) in [
        ("i % 0", "a division by zero"),
        ("w > 1", "\"Ab\" is no number"),
        ("not i", "7 is neither true nor false"),
        ("1e308 * 10", "a result is too large"),
    ] {
        let written = evaluate(text);
        assert_eq!((written.lines.as_str(), written.reasons()), ("", vec![reason.into()]));
    }
}
