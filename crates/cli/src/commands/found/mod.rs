//! `polity found`: writes the genesis of a network with several owners.

mod lines;
mod reachability;

pub(super) use lines::read as founders;

use crate::{context::Context, diagnosis::parties, options::local_path, terminal::out};
use client::{exit::Exit, failure::Failure, machine, text, whole_file};
use identity::Signed;
use protocol::{Founder, Genesis, Params, RULES, limits};
use std::path::PathBuf;

const AFTER: &str = "\
Every founder prints a founding line with 'polity key show --listen 4870', and
sends it to the person who runs this command. The line contains no secret.

Owners who want to check each other's results must found the network together.
With one founder, all owners that join later count as that founder, for good.

You can paste the lines into a file as you received them: quoted, numbered, or
broken by a mail program. The command refuses other text in the file, except
comments (#), because nobody can change a genesis file later.

Examples:
  polity found polityfound1… polityfound1… polityfound1… polityfound1…
  polity found lines.txt --validators 4 --name co-op -o genesis.polity";

/// `polity found`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct Args {
    /// Founding lines, or files that contain them
    #[arg(value_name = "LINE", required = true)]
    lines: Vec<String>,
    /// Make only the nodes of the first N founders validators, which vote on the ledger.
    /// Default: all
    #[arg(long, value_name = "N")]
    validators: Option<usize>,
    /// Name of the network
    #[arg(long, default_value = "polity")]
    name: String,
    /// The genesis file to write
    #[arg(short, long, value_name = "FILE", default_value = "genesis.polity")]
    #[arg(value_parser = local_path::parser())]
    output: PathBuf,
    /// Allow nodes to misbehave on purpose, as in 'polity demo'; for benchmarks
    #[arg(long, hide = true)]
    demonstration: bool,
}

/// Founders agree on the genesis, so equal names are their choice.
fn note_on_equal_names(founders: &[Signed<Founder>]) -> Option<String> {
    let mut seen = std::collections::BTreeSet::new();
    let twin = founders.iter().find(|founder| !seen.insert(&founder.payload.name))?;
    Some(format!(
        "Several founders are called '{}', so commands will need their keys. Each can choose a name \
         with 'polity key show --name NAME', and send a new line.",
        text::escape(&twin.payload.name)
    ))
}

pub(super) fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let (signed, mut notes) = founders(&args.lines)?;
    notes.extend(reachability::check(&signed)?);
    notes.extend(note_on_equal_names(&signed));
    let validators = args.validators.unwrap_or(signed.len().min(limits::VALIDATORS));
    let params = Params { rules: RULES, demonstration: args.demonstration, ..Params::default() };
    let genesis = Genesis::found(args.name, machine::now(), signed.clone(), validators, params)
        .map_err(|error| {
            Failure::usage(error.to_string())
                .next("see what you need to found a network with: polity found --help")
        })?;
    whole_file::write_new(&args.output, &genesis.encode()).map_err(|error| {
        Failure::file(&args.output, &error).next("name another file with -o FILE")
    })?;
    let network = genesis.network();
    let out = context.out;
    let votes = |founder: &Signed<Founder>| genesis.validators.contains(&founder.payload.node);
    let owner = |founder: &Signed<Founder>| {
        let Founder { node, name, addresses } = &founder.payload;
        serde_json::json!({
            "owner": founder.by, "name": name, "node": node, "addresses": addresses,
            "validator": votes(founder),
        })
    };
    let report = serde_json::json!({
        "network": network,
        "file": args.output,
        "founders": genesis.founders.iter().map(|f| f.by).collect::<Vec<_>>(),
        "owners": signed.iter().map(owner).collect::<Vec<_>>(),
        "validators": genesis.validators,
        "tolerated_faults": genesis.tolerated_faults(),
    });
    out.data(&report, || network.to_string())?;
    let file = args.output.display();
    out.print_message(format!(
        "{file}: {}, {}",
        text::plural(genesis.founders.len(), "founder"),
        text::plural(genesis.validators.len(), "validator"),
    ));
    let row = |founder: &Signed<Founder>| {
        let Founder { name, addresses, .. } = &founder.payload;
        let votes = if votes(founder) { "yes" } else { "no" };
        vec![name.clone(), format!("…{}", founder.by.short()), votes.into(), addresses.join(" ")]
    };
    let rows: Vec<_> = signed.iter().map(row).collect();
    out.print_message(out::table(&["FOUNDER", "KEY", "VOTES", "REACHED AT"], &rows).trim_end());
    match genesis.tolerated_faults() {
        0 => {
            out.print_message(
                "It tolerates no faulty validator: that needs four validators of four owners.",
            );
            if genesis.validators.len() > 1 {
                out.print_message("While one of the validators is off, no task becomes final.");
            }
        }
        1 => out.print_message("It tolerates one faulty validator."),
        f => out.print_message(format!("It tolerates {f} faulty validators.")),
    }
    if parties::has_one_founder(&genesis) {
        out.print_message(parties::one_founder_note());
    }
    for note in notes {
        out.print_message(text::wrap_sentences(&note).trim_end());
    }
    out.print_message(format!(
        "The first line is the hash of the network, which receipts are verified with.\n\
         If no founder is missing, send {file} to all of them. Each of them runs:\n  \
         polity up --genesis {file}"
    ));
    Ok(Exit::Success)
}
