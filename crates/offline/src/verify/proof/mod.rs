//! Checks the files of `polity proof`, and reports what they prove.

mod data;
mod signed;

use super::{NetworkPins, failure_json, failure_text, items, row};
use crate::{
    exit::Exit,
    failure::Failure,
    read::{magic_of, read_bounded},
    text,
};
use identity::Digest;
use protocol::proofs::{DataCommitment, InvalidProof, MAX_PROOF_BYTES, ProofFile};
use serde_json::{Value, json};
use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
};

/// What the verifier brings to a proof, besides the networks that it pins.
#[derive(Clone, Debug, Default)]
pub struct Expectation {
    pub challenge: Option<Digest>,
    pub commitment: Option<DataCommitment>,
}

/// The result of checking a proof.
#[derive(Debug)]
pub struct ProofCheck {
    path: PathBuf,
    result: Result<ProofReport, InvalidProof>,
}

/// What a valid proof says.
#[derive(Debug)]
struct ProofReport {
    rows: Vec<String>,
    json: Value,
    not_proven: Vec<&'static str>,
    /// The limits that belong in the headline.
    caveats: Vec<String>,
    /// Whether it rests on a network that the verifier has not pinned.
    is_unpinned: bool,
}

impl ProofCheck {
    /// Whether `path` is a file of `polity proof`.
    pub fn is_proof(path: &Path) -> bool {
        magic_of(path).is_some_and(|magic| ProofFile::has_magic(&magic))
    }

    /// Checks the file at `path`.
    pub fn new(path: &Path, expected: &Expectation, pins: &NetworkPins) -> Result<Self, Failure> {
        Self::of(path, read(path)?, expected, pins)
    }

    /// Checks the decoded content of `path`. Fails if the verifier has to bring more for it.
    pub fn of(
        path: &Path,
        content: Result<ProofFile, InvalidProof>,
        expected: &Expectation,
        pins: &NetworkPins,
    ) -> Result<Self, Failure> {
        let Expectation { challenge, commitment } = expected;
        let result = match (content, commitment.as_ref()) {
            (Err(error), _) => Err(error),
            (Ok(ProofFile::Possession(proof)), commitment) => {
                let (commitment, challenge) = commitment.zip(*challenge).ok_or_else(|| {
                    Failure::usage(
                        "a proof of possession holds only for the commitment that you got earlier, \
                         and the challenge that you chose",
                    )
                    .next("add --commitment FILE --challenge CHALLENGE")
                })?;
                data::check_possession(&proof, commitment, challenge)
            }
            // A genuine proof of something else must not pass for one of possession.
            (Ok(_), Some(_)) => Err(InvalidProof::WrongCommitment),
            (Ok(ProofFile::Name(proof)), None) => signed::check_name(&proof, *challenge, pins),
            (Ok(ProofFile::Key(proof)), None) => signed::check_key(&proof, *challenge, pins),
            (Ok(ProofFile::Log(proof)), None) => signed::check_log(&proof, *challenge, pins),
            (Ok(ProofFile::Commitment(found)), None) => {
                let message = format!(
                    "{} is the commitment {}, which proves nothing by itself",
                    text::path(path),
                    found.id()
                );
                return Err(Failure::usage(message).next(
                    "keep it, and send the holder the output of 'polity proof challenge'; once the \
                     data is released, add --released DATA",
                ));
            }
        };
        Ok(Self { path: path.into(), result })
    }

    /// The report on released data, which the caller has compared with the commitment at `path`.
    pub fn of_release(
        path: &Path,
        commitment: &DataCommitment,
        released: &Path,
        compared: Result<(), InvalidProof>,
    ) -> Self {
        Self { path: path.into(), result: compared.map(|()| data::release(commitment, released)) }
    }

    /// Reads the commitment that the user names.
    pub fn read_commitment(path: &Path) -> Result<DataCommitment, Failure> {
        let name = text::path(path);
        match read(path)? {
            Ok(ProofFile::Commitment(commitment)) => Ok(commitment),
            Ok(_) => Err(Failure::usage(format!("{name} is a proof, not a commitment"))
                .next("give the file that 'polity proof commit' wrote")),
            Err(error) => Err(Failure::new(Exit::Unverified, format!("{name}: {error}"))),
        }
    }

    pub fn error(&self) -> Option<&InvalidProof> {
        self.result.as_ref().err()
    }

    pub fn exit(&self) -> Exit {
        match &self.result {
            Err(_) => Exit::Unverified,
            Ok(report) if report.is_unpinned => Exit::Unpinned,
            Ok(_) => Exit::Success,
        }
    }

    /// The limits that belong in the headline.
    pub fn caveats(&self) -> &[String] {
        match &self.result {
            Ok(report) => &report.caveats,
            Err(_) => &[],
        }
    }

    pub fn json(&self) -> Value {
        let mut value = match &self.result {
            Ok(report) => {
                let mut value = report.json.clone();
                value["holds"] = json!(true);
                value["not_proven"] = json!(report.not_proven);
                value
            }
            Err(error) => {
                let mut value = failure_json(error);
                value["code"] = json!(error.code());
                value
            }
        };
        value["proof"] = json!(self.path.to_string_lossy());
        value["caveats"] = json!(self.caveats());
        value["exit"] = json!(self.exit().code());
        value
    }

    pub fn text(&self) -> String {
        match &self.result {
            Err(error) => failure_text(&self.path, &text::escape(&error.to_string())),
            Ok(report) => report.rows.join("\n") + "\n\nNot proven:\n" + &items(&report.not_proven),
        }
    }
}

/// A line of a report, with text that others may have written.
fn escaped_row(label: &str, content: &str) -> String {
    row(label, &text::escape(content))
}

fn read(path: &Path) -> Result<Result<ProofFile, InvalidProof>, Failure> {
    match read_bounded(path, MAX_PROOF_BYTES as u64) {
        Ok(bytes) => Ok(ProofFile::decode(&bytes)),
        Err(error) if error.kind() == ErrorKind::FileTooLarge => {
            Ok(Err(InvalidProof::Damaged("it is too large")))
        }
        Err(error) => Err(Failure::file(path, &error)),
    }
}
