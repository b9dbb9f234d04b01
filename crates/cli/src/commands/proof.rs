//! `polity proof`: writes files that let others check a key, a name, a log, or that you have data.

use crate::{
    context::Context,
    local_node::connect,
    options::local_path,
    verifying::{
        proofs::{parse_challenge, with_bar},
        trusted_networks::load_pins,
    },
};
use api::request::{
    Request, call,
    list::{ProveKey, ProveLog, ProveName},
};
use bytes::Bytes;
use client::{
    embargo,
    exit::Exit,
    failure::Failure,
    machine,
    names::ContentName,
    text,
    verify::{Expectation, ProofCheck},
};
use identity::Digest;
use protocol::proofs::ProofFile;
use serde_json::json;
use std::{
    path::{Path, PathBuf},
    str::FromStr,
    sync::Arc,
};

const AFTER: &str = "\
Anybody can check such a file with 'polity verify', without a node. The report
says what it proves, by whose word, as of when, and what it does not prove.

Examples:
  polity proof key run/limit -o limit.proof
  polity proof name weather/2013 -o name.proof
  polity proof log 100..200 -o log.proof
  polity proof commit trial/ -o trial.commitment
  polity proof challenge
  polity proof possession trial/ --commitment trial.commitment \\
      --challenge CHALLENGE -o trial.proof";

const AFTER_KEY: &str = "\
The validators sign a new block, and the proof leads from the key to that block.
Only ledger and hybrid keys are on the ledger.

Examples:
  polity proof key run/limit -o limit.proof
  polity proof key z6Mk…/run/limit --challenge CHALLENGE -o limit.proof";

const AFTER_NAME: &str = "\
The proof has the entry as its owner's node signed it, and your node's word that
this entry is the current one. Names are not on the ledger.

Examples:
  polity proof name weather/2013 -o name.proof
  polity proof name ana/fit@1.2.0 --challenge CHALLENGE -o fit.proof";

const AFTER_LOG: &str = "\
A majority of the cluster's voters sign a digest of each entry. The entries stay
in the cluster. 'polity cluster status' shows their numbers. Entries that a
snapshot has replaced cannot be proven.

Examples:
  polity proof log -o log.proof            all entries that the voters have
  polity proof log 100..200 -o log.proof   both ends included
  polity proof log 100.. -o log.proof      up to the last confirmed entry";

const AFTER_COMMIT: &str = "\
The commitment shows only the rough size of the data. Give it to whoever will
ask for proofs. The command also writes FILE.secret: keep it private, and back
it up, because every proof needs it. When you release the data, publish the
secret with it. A file or directory stays on this machine, and needs no node.

Examples:
  polity proof commit trial/ -o trial.commitment
  polity verify trial.commitment --released trial/     after the release";

const AFTER_CHALLENGE: &str = "\
Send it to whoever must prove something, and give it to 'polity verify' with the
proof. A proof that answers it cannot be older. Use each challenge only once.

Examples:
  polity proof challenge
  polity verify name.proof --challenge CHALLENGE";

/// The generated line would be too long.
const USAGE_POSSESSION: &str =
    "polity proof possession DATA --commitment FILE --challenge TEXT -o FILE";

const AFTER_POSSESSION: &str = "\
The command reads all of the data. The proof reveals nothing about it. Nobody
has audited Polity's implementation of this proof.

Examples:
  polity proof possession trial/ --commitment trial.commitment \\
      --challenge CHALLENGE -o trial.proof
  polity verify trial.proof --commitment trial.commitment --challenge CHALLENGE";

/// `polity proof`
#[derive(Debug, clap::Subcommand)]
#[command(after_help = AFTER)]
pub(super) enum Command {
    /// Prove the value of a key on the ledger, or its absence
    #[command(after_help = AFTER_KEY)]
    Key {
        /// A key of yours, or OWNER/KEY with another owner's public key
        key: String,
        #[command(flatten)]
        options: NodeProofOptions,
    },
    /// Prove what a name stands for
    #[command(after_help = AFTER_NAME)]
    Name {
        /// A name, with a version if it has several
        name: String,
        #[command(flatten)]
        options: NodeProofOptions,
    },
    /// Prove a range of your cluster's log
    #[command(after_help = AFTER_LOG)]
    Log {
        /// The first and the last entry; either may be left out
        #[arg(value_name = "FROM..TO", default_value = "..")]
        range: EntryRange,
        #[command(flatten)]
        options: NodeProofOptions,
    },
    /// Commit to data without revealing it
    #[command(after_help = AFTER_COMMIT)]
    Commit {
        /// A file, a directory, a CID or a name
        #[arg(value_name = "DATA")]
        content: PathBuf,
        /// The new file for the commitment
        #[arg(short, long, value_name = "FILE", value_parser = local_path::parser())]
        output: PathBuf,
    },
    /// Print a random challenge, for a proof that must be new
    #[command(after_help = AFTER_CHALLENGE)]
    Challenge,
    /// Prove that you still have the data of a commitment
    #[command(after_help = AFTER_POSSESSION, override_usage = USAGE_POSSESSION)]
    Possession {
        /// A file, a directory, a CID or a name
        #[arg(value_name = "DATA")]
        content: PathBuf,
        /// The file from 'polity proof commit', with FILE.secret beside it
        #[arg(long, value_name = "FILE")]
        commitment: PathBuf,
        /// The challenge that the verifier sent you
        #[arg(long, value_name = "TEXT")]
        challenge: String,
        /// The new file for the proof
        #[arg(short, long, value_name = "FILE", value_parser = local_path::parser())]
        output: PathBuf,
    },
}

// The options of all proofs that a node makes.
#[derive(Debug, clap::Args)]
pub(super) struct NodeProofOptions {
    /// The challenge that the verifier sent you, to show that the proof is new
    #[arg(long, value_name = "TEXT")]
    challenge: Option<String>,
    /// The new file for the proof
    #[arg(short, long, value_name = "FILE", value_parser = local_path::parser())]
    output: PathBuf,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EntryRange {
    from: Option<u64>,
    to: Option<u64>,
}

impl FromStr for EntryRange {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, &'static str> {
        let (from, to) = text.split_once("..").unwrap_or((text, text));
        let end = |number: &str| match number {
            "" if !text.is_empty() => Ok(None),
            _ => {
                number.parse::<u64>().map(Some).map_err(|_| "write it as 100..200, 100.. or ..200")
            }
        };
        Ok(Self { from: end(from)?, to: end(to)? })
    }
}

impl Command {
    pub(super) fn is_made_by_node(&self) -> bool {
        matches!(self, Self::Key { .. } | Self::Name { .. } | Self::Log { .. })
    }
}

pub(super) async fn run(command: Command, context: &Context<'_>) -> Result<Exit, Failure> {
    let out = context.out;
    match command {
        Command::Key { key, options } => {
            fetch(|challenge| ProveKey { key, challenge }, options, context).await?;
        }
        Command::Name { name, options } => {
            fetch(|challenge| ProveName { name, challenge }, options, context).await?;
        }
        Command::Log { range: EntryRange { from, to }, options } => {
            fetch(|challenge| ProveLog { from, to, challenge }, options, context).await?;
        }
        Command::Commit { content, output } => {
            let data = local_path(content, context).await?;
            let commitment = with_bar(out, |on_read| embargo::commit(&data, &output, on_read))?;
            let (id, secret) = (commitment.id(), embargo::secret_path(&output));
            out.print_message(format!(
                "Give {} to your verifiers. Keep {} private, and back it up: every proof needs it",
                text::path(&output),
                text::path(&secret)
            ));
            let report = json!({
                "commitment": id, "size_bytes": commitment.size_bytes,
                "path": output.to_string_lossy(), "secret_path": secret.to_string_lossy(),
            });
            out.data(&report, || id.to_string())?;
        }
        Command::Challenge => {
            let challenge = machine::nonce()?;
            out.data(&json!({ "challenge": challenge }), || challenge.to_string())?;
        }
        Command::Possession { content, commitment, challenge, output } => {
            let challenge = parse_challenge(&challenge)?;
            let data = local_path(content, context).await?;
            let proof = with_bar(out, |on_read| {
                embargo::prove(&data, &commitment, challenge, &output, on_read)
            })?;
            let report = json!({
                "proof": output.to_string_lossy(), "commitment": proof.commitment,
                "challenge": challenge,
            });
            out.data(&report, || text::path(&output))?;
        }
    }
    Ok(Exit::Success)
}

/// Gets a proof from the node, checks it as its reader will, and writes it.
async fn fetch<R: Request<Answer = Bytes>>(
    request: impl FnOnce(Option<Digest>) -> R,
    NodeProofOptions { challenge, output }: NodeProofOptions,
    context: &Context<'_>,
) -> Result<(), Failure> {
    let challenge = challenge.as_deref().map(parse_challenge).transpose()?;
    embargo::check_output(&output, None)?;
    let node = connect::node(&context.data()?)?;
    let bytes = call(&node, request(challenge)).await?;
    let (expected, pins) = (Expectation { challenge, commitment: None }, load_pins(None, context)?);
    let check = ProofCheck::of(&output, ProofFile::decode(&bytes), &expected, &pins)?;
    if let Some(error) = check.error() {
        let message = format!("your node's proof does not verify: {error}");
        return Err(Failure::new(Exit::Unverified, message));
    }
    embargo::write(&output, &bytes)?;
    context.out.data(&check.json(), || check.text())?;
    let name = text::path(&output);
    context.out.print_message(format!("Wrote {name}; anybody can check it with 'polity verify'"));
    Ok(())
}

/// The file or directory of this name, or else a copy of the stored content.
async fn local_path(data: PathBuf, context: &Context<'_>) -> Result<PathBuf, Failure> {
    let Some(content) = stored_name(&data) else { return Ok(data) };
    let copy = async {
        let node = Arc::new(connect::node(&context.data()?)?);
        let located = content.locate(&*node).await?;
        located.local_copy(node).await
    };
    copy.await.map_err(|failure: Failure| {
        let message = format!("{} is not a local file; {}", text::path(&data), failure.message);
        Failure { message, ..failure }
    })
}

fn stored_name(data: &Path) -> Option<ContentName> {
    data.to_str().filter(|_| data.symlink_metadata().is_err())?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn either_end_of_a_range_may_be_open() {
        let ends = |text: &str| text.parse::<EntryRange>().ok().map(|it| (it.from, it.to));
        assert_eq!(ends("3..9"), Some((Some(3), Some(9))));
        assert_eq!(ends("3.."), Some((Some(3), None)));
        assert_eq!(ends("..9"), Some((None, Some(9))));
        assert_eq!(ends(".."), Some((None, None)));
        assert_eq!(ends("7"), Some((Some(7), Some(7))));
        for wrong in ["", "3-9", "3...9", "-1..2", "a..b", "1..99999999999999999999"] {
            assert_eq!(ends(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_pasted_challenge_may_have_white_space_but_must_be_whole() {
        let challenge = Digest([7; 32]);
        assert_eq!(parse_challenge(&format!("\u{feff}{challenge}\r\n")), Ok(challenge));
        assert_eq!(parse_challenge(&challenge.to_string()[1..]).unwrap_err().exit, Exit::Usage);
    }
}
