//! `polity key recovery`: creates a recovery key, and prints its secret half as a line.

use crate::{
    context::Context,
    local_node::connect,
    terminal::{pasted, secret_line},
};
use api::{Code, RecoveryLine};
use client::{exit::Exit, failure::Failure, machine, owner_key::KeyChanger, text};
use identity::SecretKey;
use protocol::KeyPurpose;
use std::io::{self, IsTerminal};
use zeroize::Zeroizing;

const AFTER: &str = "\
Print the line or write it down, and keep it away from this machine. Nothing
stores it, and anybody who has it can take your place in the network.

You can create several lines. An older one overrules all later ones, so a thief
of owner.key gains nothing by creating one. Only a line itself, or an older one,
can invalidate it: use --replace if somebody else may have seen it.

Examples:
  polity key recovery
  polity key recovery > /media/stick/recovery.txt
  polity key recovery --check -
  polity key recovery --replace -";

/// `polity key recovery`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// Invalidate this line and all later ones; - reads it from stdin
    #[arg(long, value_name = "-|FILE")]
    replace: Option<String>,
    /// Only say whether this line is valid; - reads it from stdin
    #[arg(long, value_name = "-|FILE", conflicts_with = "replace")]
    check: Option<String>,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let data = context.data()?;
    let node = connect::node(&data)?;
    let old = args
        .replace
        .as_ref()
        .or(args.check.as_ref())
        .map(|source| read_line(source, context))
        .transpose()?;
    let changer = KeyChanger::new(&node, &data, old).await?;
    if args.check.is_some() {
        let keys = changer.keys();
        context.out.data(keys, || format!("This line can replace the key of {}.", keys.owner))?;
        return Ok(Exit::Success);
    }
    changer.check_can_submit().await?;
    let line = RecoveryLine(SecretKey::from_seed(machine::entropy()?));
    // The line comes first: the ledger must not get a key whose secret nobody has.
    let (owner, key) = (changer.keys().owner, line.0.public());
    let report = serde_json::json!({ "line": line.to_string(), "owner": owner, "key": key });
    context.out.secret_data(&report, &line.to_string())?;
    context.out.print_message("This line is not valid yet; waiting for the ledger.");
    let keys = changer.submit(KeyPurpose::Recovery, &line.0).await.map_err(|error| {
        let next = match error.code {
            Code::Refused => "throw the printed line away: it is not valid",
            _ => {
                "nothing has changed so far, but it still may: keep all lines, and later test them \
                  with: polity key recovery --check -"
            }
        };
        Failure::from(error).next(next)
    })?;
    let older = match keys.recovery_keys.len().saturating_sub(1) {
        0 => String::new(),
        older => {
            format!("\nYou have {} too, which can overrule it.", text::plural(older, "older line"))
        }
    };
    context.out.print_advice(format!(
        "This recovery line is valid now. Keep it secret, and away from this machine.{older}\n\
         If owner.key is lost or stolen, pass it on stdin to:\n  polity key rotate --recovery -"
    ));
    Ok(Exit::Success)
}

/// Reads a recovery line from stdin or from a file.
pub(super) fn read_line(source: &str, context: &Context<'_>) -> Result<RecoveryLine, Failure> {
    if pasted::contains(source, pasted::RECOVERY) {
        return Err(Failure::usage("other users can see a recovery line among the arguments")
            .next(
                "give - and paste the line; then invalidate it: polity key recovery --replace -",
            ));
    }
    if source == "-" && io::stdin().is_terminal() {
        context.out.print_message("Type or paste your recovery line:");
    }
    find_line(&secret_line::read(source, pasted::RECOVERY)?)
}

fn find_line(text: &str) -> Result<RecoveryLine, Failure> {
    // People type a line from paper in groups, which may also divide its prefix.
    if let Ok(line) = Zeroizing::new(text.replace([' ', '-', '\r', '\n'], "")).parse() {
        return Ok(line);
    }
    let rows = pasted::rows::<RecoveryLine>(text, pasted::RECOVERY);
    let lines: Result<Vec<_>, _> = rows.into_iter().flat_map(|row| row.lines).collect();
    let mut lines = lines.map_err(|_| {
        Failure::usage("a character of the recovery line is wrong or missing").next(format!(
            "compare it with your copy: after {} it has only letters and the digits 2 to 7",
            pasted::RECOVERY
        ))
    })?;
    lines.dedup_by_key(|line| line.0.public());
    match (lines.pop(), lines.is_empty()) {
        (Some(line), true) => Ok(line),
        (Some(_), false) => Err(Failure::usage("there are several recovery lines")
            .next("give only one: the oldest that is still valid")),
        (None, _) => Err(Failure::usage("there is no recovery line").next(format!(
            "give the line that 'polity key recovery' printed; it begins with {}",
            pasted::RECOVERY
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(seed: u8) -> String {
        RecoveryLine(SecretKey::from_seed([seed; 32])).to_string()
    }

    #[test]
    fn a_line_is_read_as_people_copy_it_from_paper() {
        let whole = line(1);
        let (begin, end) = whole.split_at(40);
        let copies = [
            whole.to_uppercase(),
            whole.replace("poli", "poli "),
            format!("{begin}\r\n{end}"),
            format!("Lab A: '{whole}'"),
        ];
        for copy in copies {
            assert_eq!(find_line(&copy).unwrap().to_string(), whole, "{copy}");
        }
    }

    #[test]
    fn every_wrong_character_is_noticed() {
        let refusal = |text: &str| find_line(text).err().unwrap().message;
        for at in pasted::RECOVERY.len()..line(1).len() {
            let mut typed = line(1);
            typed.replace_range(at..=at, if &typed[at..=at] == "a" { "q" } else { "a" });
            assert!(refusal(&typed).contains("wrong or missing"), "character {at}");
        }
        assert!(refusal(&format!("{}\n{}", line(1), line(2))).contains("several"));
        assert!(refusal("").contains("no recovery line"));
    }
}
