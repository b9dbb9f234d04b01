//! Writes the commands that advice names, with `--data DIR` when the user gave `--data` too.

use client::{
    data::{DataDir, DirOrigin},
    text,
};
use std::path::Path;

/// Verbs that use the node of a data directory, or its network. The other verbs start a node or
/// need none.
const ABOUT_NODE: &[&str] = &[
    "account",
    "anonymize",
    "cluster",
    "dataset",
    "doctor",
    "down",
    "edge",
    "export",
    "get",
    "grant",
    "import",
    "job",
    "key",
    "kv",
    "ledger",
    "lend",
    "ls",
    "model",
    "name",
    "node",
    "pin",
    "proof",
    "publish",
    "put",
    "record",
    "rerun",
    "run",
    "s3",
    "secret",
    "service",
    "slurm",
    "snapshot",
    "stat",
    "status",
    "storage",
    "stream",
    "top",
    "trust",
    "unpin",
    "validator",
    "verify",
    "vouch",
    "web",
    "witness",
];
/// A bare `polity invite` in advice is for a member whom the user asks.
const ABOUT_INVITATIONS: &[&str] = &["invite list", "invite revoke"];
const COMMAND: &str = "polity ";
/// These words come before a command for somebody else, who has another directory.
const FOR_OTHERS: &[&str] = &[
    "end it there with: ",
    "for the output of: ",
    "on their machine: ",
    "on their machines: ",
    "on their machines with: ",
    "operator can check with: ",
    "operator can run: ",
    "operator can see why, with: ",
    "owner can use: ",
    "owner sees why with: ",
    "owner to run: ",
    "who runs: ",
];

/// Adds `--data DIR` to the commands in `advice` if the user named this directory.
pub(crate) fn for_data_dir(data: &DataDir, advice: &str) -> String {
    with_data_dir((data.origin() == DirOrigin::Named).then(|| data.root()), advice)
}

/// Adds `--data DIR` to every `polity …` command in `advice` that talks to the node. Without
/// `data`, or if `advice` names a directory already, the text stays as it is.
pub(crate) fn with_data_dir(data: Option<&Path>, advice: &str) -> String {
    let Some(data) = data.filter(|_| !advice.contains("--data") && !advice.contains("--network"))
    else {
        return advice.into();
    };
    let (mut output, mut rest) = (String::new(), advice);
    while let Some(start) = rest.find(COMMAND) {
        let (before, command) = rest.split_at(start + COMMAND.len());
        output.push_str(before);
        let verb = command.split(|c: char| !c.is_ascii_alphanumeric()).next().unwrap_or_default();
        let is_word =
            !before[..start].ends_with(|c: char| c.is_alphanumeric() || "-/_".contains(c));
        let is_for_others = FOR_OTHERS.iter().any(|words| before[..start].ends_with(words));
        let is_about_node = ABOUT_NODE.contains(&verb)
            || ABOUT_INVITATIONS.iter().any(|words| command.starts_with(words));
        if is_word && !is_for_others && is_about_node {
            output.push_str(&match DataDir::at(data).network_name() {
                Some(name) => format!("--network {} ", text::shell_quote(name)),
                None => format!("--data {} ", text::shell_quote(&data.to_string_lossy())),
            });
        }
        rest = command;
    }
    output + rest
}

/// A command that the user can paste into a shell: `polity`, these words, and then `args`, which
/// may have any characters.
pub(crate) fn command_line(data: &DataDir, words: &str, args: &[String]) -> String {
    for_data_dir(data, &format!("polity {words}")) + &text::shell_args(args)
}

/// A path as an argument that is not an option.
pub(crate) fn path_arg(path: &Path) -> String {
    let shown = text::path(path);
    if shown.starts_with('-') { format!("./{shown}") } else { shown }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_about_the_node_name_it_again() {
        let with_dir = |advice| with_data_dir(Some(Path::new("my node")), advice);
        assert_eq!(
            with_dir("see them with: polity job list; stop it all the same: polity down --force"),
            "see them with: polity --data 'my node' job list; stop it all the same: polity --data \
             'my node' down --force"
        );
        assert_eq!(with_dir("polity edge list"), "polity --data 'my node' edge list");
        assert_eq!(with_dir("polity grant list"), "polity --data 'my node' grant list");
        for same in [
            "ask their owner to run: polity grant KEY --may run",
            "ask that owner to run: polity account settle KEY 1 --reference='Y'",
            "run on their machines: polity doctor",
            "look for the problem on their machines with: polity doctor",
            "the owner of a device can end it there with: polity job cancel",
            "ask an owner of this network to run: polity invite",
            "start it with: polity up --data /srv/polity",
            "the polity runs",
            "found the polity anew with 'polity found'",
        ] {
            assert_eq!(with_dir(same), same);
        }
        assert_eq!(super::with_data_dir(None, "polity job list"), "polity job list");
    }

    #[test]
    fn suggested_commands_can_be_pasted() {
        let data = DataDir::at("my node");
        let line = |words, args: &[&str]| {
            command_line(&data, words, &args.iter().map(ToString::to_string).collect::<Vec<_>>())
        };
        assert_eq!(
            line("job logs abcd", &["mein file.txt", "--each.txt"]),
            "polity --data 'my node' job logs abcd -- 'mein file.txt' --each.txt"
        );
        assert_eq!(
            line("job get abcd -o", &[&path_arg(Path::new("-my polity run"))]),
            "polity --data 'my node' job get abcd -o './-my polity run'"
        );
        assert_eq!(line("verify", &["out"]), "polity --data 'my node' verify out");
    }
}
