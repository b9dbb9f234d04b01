//! The reports on committed data: that somebody has it, and that released data matches it.

use super::{ProofReport, escaped_row};
use crate::{text, verify::row};
use identity::Digest;
use possession::Commitment;
use protocol::proofs::{DataCommitment, InvalidProof, PossessionProof};
use serde_json::json;
use std::path::Path;

const WORD_OF: &str = "nobody: it rests on Pedersen commitments, in code that nobody has audited";
const AGE: &str = "how old the commitment is: only you know when you got it";

pub(super) fn check_possession(
    proof: &PossessionProof,
    commitment: &DataCommitment,
    challenge: Digest,
) -> Result<ProofReport, InvalidProof> {
    proof.check_subject(commitment, challenge)?;
    let points =
        Commitment { size_bytes: commitment.size_bytes, points: commitment.points.clone() };
    possession::verify(&points, challenge.as_bytes(), &proof.response)
        .map_err(InvalidProof::forged)?;
    Ok(ProofReport {
        rows: vec![
            commitment_row(commitment),
            row("Proven", "whoever made the proof had all of that data"),
            row("Word of", WORD_OF),
            row("As of", "some time after you chose your challenge"),
        ],
        json: json!({
            "kind": "possession", "commitment": proof.commitment,
            "size_bytes": commitment.size_bytes, "challenge": challenge,
        }),
        not_proven: vec![
            "what the data is, or that it is of any use: it may be all zeros. Once it is released, \
             check it with --released",
            "who has the data, or how many copies exist: the sender may have passed your challenge on",
            "anything recent, if the challenge was used before or could be guessed",
            AGE,
        ],
        caveats: Vec::new(),
        is_unpinned: false,
    })
}

pub(super) fn release(commitment: &DataCommitment, released: &Path) -> ProofReport {
    let proven = format!("{} is exactly that data", released.display());
    ProofReport {
        rows: vec![
            commitment_row(commitment),
            escaped_row("Proven", &proven),
            row("Word of", WORD_OF),
            row("As of", "the time at which you got the commitment: the data is unchanged since"),
        ],
        json: json!({
            "kind": "release", "commitment": commitment.id(), "size_bytes": commitment.size_bytes,
            "released": released.to_string_lossy(),
        }),
        not_proven: vec![
            "that the data is true, or who made it",
            "that the holder has not given other commitments to other people",
            AGE,
        ],
        caveats: Vec::new(),
        is_unpinned: false,
    }
}

fn commitment_row(commitment: &DataCommitment) -> String {
    let (id, size) = (commitment.id(), text::format_size(commitment.size_bytes));
    row("Data", &format!("up to {size}, behind the commitment {id}"))
}
