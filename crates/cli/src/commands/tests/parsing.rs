//! Tests of parsing command lines, and of the help texts.

use super::{
    super::{Cli, PROGRAM_FIRST, usage_failure, with_escaped_args},
    world::{FakeLaunch, run_polity},
};
use clap::{Command, CommandFactory, Parser};
use client::exit::Exit;
use std::ffi::OsString;

#[test]
fn the_command_line_is_consistent() {
    Cli::command().debug_assert();
}

#[test]
fn an_option_that_consumed_the_program_is_detected() {
    let taken = |line: &str| {
        let error = Cli::try_parse_from(line.split(' ')).unwrap_err();
        super::super::program_was_consumed(&error)
    };
    assert!(taken("polity run --each a.csv p.wasm"));
    assert!(taken("polity run --input a.csv p.wasm"));
    assert!(!taken("polity run --detach"));
    assert!(!taken("polity run --each a.csv --colour red"));
}

#[test]
fn a_file_that_looks_like_an_option_is_recognised() {
    let advice = |line: &str| {
        let args: Vec<_> = line.split(' ').map(OsString::from).collect();
        let error = Cli::try_parse_from(&args).unwrap_err();
        super::super::file_like_option(&args, &error)
    };
    // `-x` is not an option of `run`, but `-o` is.
    for prefix in ["-x", "-o"] {
        let file = tempfile::Builder::new().prefix(prefix).tempfile_in(".").unwrap();
        let name = file.path().file_name().unwrap().to_str().unwrap();
        let found = advice(&format!("polity run p.wasm --each {name}")).unwrap();
        assert!(found.contains(&format!("write ./{name}")), "{found}");
    }
    assert_eq!(advice("polity run p.wasm --nothing"), None);
}

#[test]
fn a_unit_that_is_a_separate_word_is_recognised() {
    let advice = |line: &str| {
        let error = Cli::try_parse_from(line.split(' ')).unwrap_err();
        super::super::separate_unit(&error)
    };
    assert!(advice("polity run p.wasm --memory 64 MiB").unwrap().contains("64MiB"));
    assert!(advice("polity run p.wasm --timeout 90 min").is_some());
    assert_eq!(advice("polity run p.wasm a.csv"), None);
}

#[test]
fn a_word_after_the_program_is_an_argument_or_a_file() {
    let advice = |line: &str| {
        let args: Vec<_> = line.split(' ').map(OsString::from).collect();
        let error = Cli::try_parse_from(&args).unwrap_err();
        super::super::word_after_program(&args, &error)
    };
    let found = advice("polity run fit.py data/a.csv").unwrap();
    assert!(found.contains("--each data/a.csv") && found.contains("--arg data/a.csv"), "{found}");
    assert_eq!(advice("polity run fit.py --colour"), None);
    assert_eq!(advice("polity status now"), None);
    assert_eq!(advice("polity stream run flow.toml now"), None);
}

#[test]
fn control_characters_in_arguments_are_escaped_in_errors() {
    for line in [
        ["polity", "get", "\x1b[31mno\ncid"],
        ["polity", "down", "--\x1b[2J\r"],
        ["polity", "\x1b]0;title\x07\terror:", "x"],
    ] {
        let args = line.map(OsString::from);
        let error = Cli::try_parse_from(&args).unwrap_err();
        let message = with_escaped_args(&args, error).render().to_string();
        assert!(message.contains("\\u{1b}"), "{message}");
        assert!(!message.contains(|c: char| c.is_control() && c != '\n'), "{message:?}");
        assert!(!message.contains("\ncid"), "{message}");
    }
}

#[test]
fn every_documented_command_line_parses() {
    let lines = [
        "polity demo --nodes 5 --keep",
        "polity demo --nodes 5 --liars 1 --keep",
        "polity demo",
        "polity demo --program p.wasm --each x --arg -v --arg {}",
        "polity demo --liars 0",
        "polity found LINE1 LINE2 --validators 4 --name co-op -o g.polity",
        "polity up --data DIR --genesis FILE",
        "polity up --join -",
        "polity up --join @line.txt --name Lab",
        "polity up --listen 4871 --bootstrap /ip4/192.0.2.1/tcp/1/p2p/x --exit-with-stdin",
        "polity invite",
        "polity invite --mine --lifetime 1h",
        "polity run p.wasm --each data/*.csv -o out/",
        "polity run p.wasm --each a.csv b.csv --verify 2of3 --wait agreed",
        "polity run p.wasm --input a b --arg --seed=7 --arg {} --verify single",
        "polity run p.wasm --wait final --timeout 10m --fuel 5G --memory 64M --wall 30s --json --dry-run",
        "polity run p.wasm --placement sealed",
        "polity run p.wasm --collect lr==0.1/all.csv=row.csv --collect-header",
        "polity verify out/receipt.polity --outputs out --genesis HASH",
        "polity verify evidence.polity --rerun --program p.wasm --inputs data",
        "polity verify out --rerun --program p.wasm --inputs a b --task 1.csv 2.csv",
        "polity notebook analysis.ipynb --json",
        "polity vouch 7hTqK2Lm",
        "polity job explain",
        "polity job explain last 17.csv",
        "polity ledger disputes --json",
        "polity ledger sanctions",
        "polity ledger evidence",
        "polity ledger evidence abcd1234 -o evidence.polity",
        "polity job list",
        "polity job describe last --json",
        "polity job describe --tasks",
        "polity job logs last a.csv b.csv --follow",
        "polity job cancel last",
        "polity job close last",
        "polity job pause last",
        "polity job resume abcd1234",
        "polity job explain last --nodes",
        "polity top --once",
        "polity stream pipe window --key id --with size=1m --with final --arg -v --early",
        "polity stream run flow.toml --restart --yes --name other",
        "polity stream read f/s.dead --since 2026-11-22T08:00 -f -n --agreed --depth 6",
        "polity stream send f --source s - --end",
        "polity stream try f --stage s --drop",
        "polity stream remove f --yes",
        "polity secret set pg",
        "polity run p.wasm --array 1000000 --priority low --deadline 12h",
        "polity run p.wasm --gpus 1 --label zone=north --class internal --near 20 --owner Elm",
        "polity doctor --json",
        "polity job logs abcd1234 17.csv --stderr",
        "polity job get last -o out",
        "polity node list",
        "polity node list --label zone=north --label gpu=yes --json",
        "polity cluster backup -o home.backup",
        "polity cluster status --current",
        "polity cluster recover --yes",
        "polity cluster restore home.backup --data /srv/polity",
        "polity node describe",
        "polity ledger head",
        "polity ledger block 7",
        "polity key show --listen 4870 --address 192.0.2.7",
        "polity completions fish",
        "polity man job explain",
        "polity man --dir man1",
    ];
    for line in lines {
        if let Err(error) = Cli::try_parse_from(line.split_whitespace()) {
            panic!("{line}: {error}");
        }
    }
}

#[test]
fn invalid_command_lines_are_usage_errors() {
    let launch = FakeLaunch::default();
    let lines = [
        "",
        "nonsense",
        "run",
        "run p.wasm --each a --input b",
        "run p.wasm --verify 3of2",
        "run p.wasm --verify 2of999",
        "run p.wasm --wait never",
        "run p.wasm --placement slow",
        "verify x --task y",
        "vouch",
        "run p.wasm --timeout 5",
        "run p.wasm --memory much",
        "run p.wasm --wall soon",
        "up --genesis a --join b",
        "up --api 0.0.0.0:80",
        "found",
        "ledger block -1",
        "ledger tx nonsense",
        "stream describe ../jobs",
        "stream read f --from 0",
        "stream read f --since yesterday",
        "stream try f --stage s",
        "stream try f --drop --with size=1m",
        "stream pipe windoww",
        "stream pipe dedup --shards 2",
        "completions",
        "completions tcsh",
        "man nonsense",
        "man run --dir man1",
        "demo --nodes 3",
        "demo --arg x",
        "demo --nodes 5 --liars 2 --program p.wasm --each x",
        "demo --program p.wasm",
    ];
    for line in lines {
        let args: Vec<_> = line.split_whitespace().collect();
        assert_eq!(run_polity(&launch, &args), Exit::Usage, "{line}");
    }
    for line in ["--help", "--version", "run --help", "job get --help"] {
        let args: Vec<_> = line.split_whitespace().collect();
        assert_eq!(run_polity(&launch, &args), Exit::Success, "{line}");
    }
}

#[test]
fn json_errors_have_a_message_and_advice() {
    let wrong = |line: &str| Cli::try_parse_from(line.split_whitespace()).unwrap_err();
    let failure = usage_failure(&wrong("polity run p.wasm --verify 3of2 --json"));
    assert!(failure.message.starts_with("invalid value '3of2'"), "{}", failure.message);
    assert_eq!(failure.exit, Exit::Usage);
    let failure = usage_failure(&wrong("polity run --each a b.wasm --json"));
    assert!(!failure.message.contains("Usage") && !failure.message.starts_with("error"));
    assert!(failure.next.unwrap().ends_with(PROGRAM_FIRST));
    let launch = FakeLaunch::default();
    assert_eq!(run_polity(&launch, &["run", "p.wasm", "--verify", "3of2", "--json"]), Exit::Usage);
}

/// Every command with its words, including inherited options.
pub(super) fn commands() -> Vec<(String, Command)> {
    let mut root = Cli::command().disable_help_subcommand(true);
    root.build();
    let (mut open, mut all) = (vec![(root.get_name().to_string(), root)], Vec::new());
    while let Some((words, command)) = open.pop() {
        let sub = |sub: &Command| (format!("{words} {}", sub.get_name()), sub.clone());
        open.extend(command.get_subcommands().map(sub));
        all.push((words, command));
    }
    all
}

#[test]
fn every_command_is_described_in_one_line() {
    for (words, command) in commands() {
        let about = command.get_about().unwrap_or_else(|| panic!("{words} says nothing"));
        let about = about.to_string();
        assert!(!about.is_empty() && !about.contains('\n') && !about.ends_with('.'), "{words}");
    }
    // The descriptions also fit the lists of subcommands. The first screen has only names.
    for (words, mut command) in commands().into_iter().filter(|(words, _)| words != "polity") {
        let help = command.render_long_help().to_string();
        for sub in command.get_subcommands().filter(|sub| !sub.is_hide_set()) {
            let whole = sub.get_about().unwrap().to_string();
            assert!(help.lines().any(|line| line.ends_with(&whole)), "{words}: '{whole}' wraps");
        }
    }
}

#[test]
fn every_help_fits_eighty_columns() {
    for (words, mut command) in commands() {
        // Longer lines would wrap in the middle of an example.
        let after = command.get_after_help().map(ToString::to_string).unwrap_or_default();
        for line in after.lines() {
            assert!(line.chars().count() <= 80, "{words}: {line}");
        }
        for help in [command.render_help(), command.render_long_help()] {
            for line in help.to_string().lines() {
                assert!(line.chars().count() <= 80, "{words}: {line}");
            }
        }
    }
}

#[test]
fn the_examples_in_every_help_text_parse() {
    for (words, mut command) in commands() {
        let help = command.render_long_help().to_string();
        let examples = help.split_once("\nExamples:\n").map(|(_, examples)| examples);
        if words.split(' ').count() <= 2 {
            assert!(examples.is_some(), "{words}: --help shows no example");
        }
        let mut typed = String::new();
        for line in examples.unwrap_or_default().lines() {
            typed.push_str(line.trim());
            if typed.ends_with('\\') {
                typed.pop();
                continue;
            }
            check_example(&words, &std::mem::take(&mut typed));
        }
    }
}

/// Checks that the command in an example line parses. A second column is a description; a pipe or a
/// redirection ends the command; quotes keep words together.
fn check_example(words: &str, line: &str) {
    let typed = line.split("  ").next().unwrap_or_default();
    for part in typed.split(" | ").filter_map(|part| part.find("polity ").map(|at| &part[at..])) {
        let is_unquoted = |at: &usize| part[..*at].matches('\'').count().is_multiple_of(2);
        let mut operators = part.match_indices([';', '>', '<', '&']).map(|(at, _)| at);
        let end = operators.find(is_unquoted).unwrap_or(part.len());
        let join_quoted = |(at, text): (usize, &str)| {
            if at % 2 == 1 { text.replace(' ', "_") } else { text.into() }
        };
        let plain: String = part[..end].split('\'').enumerate().map(join_quoted).collect();
        // A real CID or key is too long for a help text.
        let cid = "bafkreibm6jg3ux5qumhcn2b3flc3tyu6dmlb4xa7u5bf44yegnrjhc4yeq";
        let plain = plain.replace('"', "").replace("bafy…", cid);
        let plain =
            plain.replace("z6Mk…", &identity::SecretKey::from_seed([1; 32]).public().to_string());
        if let Err(error) = Cli::parse_words(plain.split_whitespace()) {
            panic!("{words}: {plain}: {error}");
        }
    }
}

#[test]
fn the_help_of_run_lists_its_exit_codes() {
    let mut command = Cli::command();
    let run = command.find_subcommand_mut("run").unwrap();
    let help = run.render_long_help().to_string();
    for code in 120..=127 {
        assert!(help.contains(&format!("  {code} ")), "{code}");
    }
}

#[test]
fn a_command_that_is_elsewhere_is_suggested() {
    let advice = |word: &str| {
        let args = ["polity", word].map(std::ffi::OsString::from);
        let error = <crate::commands::Cli as clap::Parser>::try_parse_from(&args).unwrap_err();
        crate::commands::command_elsewhere(&args, &error)
    };
    assert_eq!(advice("join").unwrap(), "Try: polity up --join -");
    assert_eq!(advice("cancel").unwrap(), "Try: polity job cancel");
    assert_eq!(advice("nonsense"), None);
}
