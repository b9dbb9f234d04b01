//! The first screen, `polity --help`: the commands in groups, and a few examples.

use super::Command;
use clap::Subcommand;

/// Each heading with its commands.
const GROUPS: [(&str, &str); 9] = [
    ("Jobs", "run, record, rerun, job, verify, witness, publish, model"),
    ("Streams and services", "stream, service, secret, edge"),
    ("Files", "put, get, ls, stat, name, pin, unpin, export, import"),
    ("Storage", "storage, snapshot, s3, kv, proof"),
    ("Private data", "dataset, anonymize"),
    ("Your machines", "up, down, status, doctor, top, web, cluster, grpc, slurm"),
    ("The network", "found, invite, vouch, lend, node, validator, ledger"),
    ("Keys and trust", "key, grant, network, trust, account"),
    ("Getting started", "demo, install, notebook, completions, man"),
];

pub(super) const EXAMPLES: &str = "\
Examples:
  polity run fit.py --each 'data/*.csv'   one task for each file; needs no setup
  polity job explain                      says why the last job waits
  polity verify out/                      checks results without a node
  polity demo                             five nodes on this machine, one lying
  polity invite                           prints a line for a new owner
  polity doctor                           looks for problems here";

/// clap lists commands under one heading only, so this template has its own list.
pub(super) fn template() -> String {
    let mut text =
        "{about}\n\n{usage-heading} polity [--data DIR] [--network NAME] [--json] COMMAND\n\n\
                    Commands ('polity COMMAND --help' explains each, and the options):"
            .to_string();
    for (heading, names) in GROUPS {
        let names: Vec<_> = names.split(", ").filter(|it| Command::has_subcommand(it)).collect();
        text.push_str(&format!("\n  {heading:<22}{}", names.join(", ")));
    }
    text + "{after-help}"
}

#[cfg(test)]
mod tests {
    use super::{super::Cli, GROUPS};
    use clap::CommandFactory;

    #[test]
    fn every_visible_command_is_in_exactly_one_group() {
        for command in Cli::command().get_subcommands().filter(|it| !it.is_hide_set()) {
            let name = command.get_name();
            let all = GROUPS.iter().flat_map(|(_, names)| names.split(", "));
            assert_eq!(all.filter(|it| *it == name).count(), 1, "put {name} into one of GROUPS");
        }
    }

    #[test]
    fn the_help_names_all_commands_and_options_on_one_screen() {
        let root = Cli::command();
        let help = root.clone().render_long_help().to_string();
        assert!(help.lines().count() <= 24, "{help}");
        let words: Vec<_> = help.split([' ', ',', '\n', '[', ']']).collect();
        let commands = root.get_subcommands().filter(|it| !it.is_hide_set());
        let commands = commands.map(|it| it.get_name().to_string());
        let options = root.get_arguments().filter_map(|it| Some(format!("--{}", it.get_long()?)));
        for word in commands.chain(options) {
            assert!(words.contains(&word.as_str()), "{word} in {help}");
        }
    }
}
