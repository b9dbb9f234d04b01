//! Each act has one verb and one flag in all commands. Earlier spellings are hidden aliases.

use super::{super::Cli, parsing::commands};
use clap::Parser;

/// The verb for an act, and the words that no command uses for it.
const VERBS: &[(&str, &[&str])] = &[
    ("remove", &["delete", "del", "rm", "forget", "drop", "destroy", "erase"]),
    ("revoke", &["withdraw", "retract"]),
    ("list", &["ls", "members"]),
    ("describe", &["info", "inspect", "details"]),
    ("diff", &["compare"]),
    ("run", &["start", "submit", "launch", "exec"]),
    ("resume", &["continue", "unpause", "restart"]),
    ("logs", &["tail"]),
    ("signer", &["vouch"]),
];

/// The flag for an act, and the words that no command uses for it.
const FLAGS: &[(&str, &[&str])] = &[
    ("output", &["out", "dir", "dest", "out-dir", "output-dir", "output-file"]),
    ("remove", &["none", "default", "drop", "delete", "unset", "clear"]),
    ("yes", &["confirm", "no-confirm", "assume-yes"]),
    ("dry-run", &["check", "pretend", "no-act"]),
    ("for", &["lifetime", "duration"]),
    ("limit", &["last"]),
    ("listen", &["port", "bind"]),
    ("detach", &["no-wait"]),
    ("follow", &["tail"]),
    ("arg", &["args", "argument"]),
];

/// Commands in which one of those flags means another act.
const OTHER_ACTS: &[(&str, &str)] =
    &[("polity anonymize", "drop"), ("polity key recovery", "check")];

/// Each earlier spelling, and what the help shows.
const ALIASES: &[(&str, &str)] = &[
    ("snapshot delete a --all", "snapshot remove a --all"),
    ("job forget last", "job remove last"),
    ("invite withdraw a", "invite revoke a"),
    ("dataset withdraw a linear", "dataset revoke a linear"),
    ("key vouch a --remove", "key signer a --remove"),
    ("cluster members", "cluster list"),
    ("account compare a b", "account diff a b"),
    ("flow compare a", "stream diff a"),
    ("service remove a --force", "service remove a --yes"),
    ("service open a --port 80", "service open a --listen 80"),
    ("cluster backup --out a", "cluster backup --output a"),
    ("man --dir a", "man -o a"),
    ("cluster reserve a --none", "cluster reserve a --remove"),
    ("cluster quota a --default", "cluster quota a --remove"),
    ("node window --none", "node window --remove"),
    ("stream try a --drop", "stream try a --remove"),
    ("stream run a.toml --check", "stream run a.toml --dry-run"),
    ("invite --lifetime 1h", "invite --for 1h"),
    ("cluster add --lifetime 1h", "cluster add --for 1h"),
    ("dataset describe a --last 3", "dataset describe a --limit 3"),
    ("account statement a --from 2027-01-01", "account statement a --since 2027-01-01"),
    ("put a --name b", "put a --pin-name b"),
    ("pin a --name b", "pin a --pin-name b"),
];

fn standard_word(table: &[(&'static str, &[&str])], word: &str) -> Option<&'static str> {
    table.iter().find(|(_, others)| others.contains(&word)).map(|(standard, _)| *standard)
}

#[test]
fn every_command_uses_the_standard_verbs_and_flags() {
    let mut wrong = Vec::new();
    for (words, command) in commands() {
        // The first word after `polity` is a noun, or a verb of the shell such as `ls`.
        let is_verb = words.split(' ').count() > 2;
        if let Some(verb) = standard_word(VERBS, command.get_name()).filter(|_| is_verb) {
            wrong.push(format!("{words}: call it '{verb}'"));
        }
        if command.get_visible_aliases().next().is_some() {
            wrong.push(format!("{words}: hide its aliases"));
        }
        for option in command.get_arguments().filter(|option| !option.is_hide_set()) {
            let Some(long) = option.get_long() else { continue };
            let is_other_act = OTHER_ACTS.contains(&(words.as_str(), long));
            if let Some(flag) = standard_word(FLAGS, long).filter(|_| !is_other_act) {
                wrong.push(format!("{words} --{long}: call it --{flag}"));
            }
            let takes_value = option.get_action().takes_values();
            let has_standard_form = match long {
                "output" => option.get_short() == Some('o') && takes_value,
                "follow" => option.get_short() == Some('f') && !takes_value,
                "yes" | "force" | "dry-run" | "detach" | "fresh" => !takes_value,
                "arg" => option.is_allow_hyphen_values_set(),
                _ => option.get_short() != Some('o'),
            };
            if !has_standard_form {
                wrong.push(format!("{words} --{long}: give it the form that it has elsewhere"));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

fn parsed(line: &str) -> String {
    let cli = Cli::try_parse_from(["polity"].into_iter().chain(line.split(' ')));
    format!("{:?}", cli.unwrap_or_else(|error| panic!("{line}: {error}")).command)
}

#[test]
fn earlier_spellings_mean_the_same() {
    for (earlier, standard) in ALIASES {
        assert_eq!(parsed(earlier), parsed(standard), "{earlier}");
    }
    for line in ["run a.py --array 2", "rerun last --failed"] {
        assert_eq!(parsed(&format!("job {line}")), format!("Job({})", parsed(line)));
    }
}
