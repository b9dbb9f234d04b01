//! The checks of a receipt that do not depend on each other, and therefore can run in parallel. A
//! batch that is part of several transactions is checked once.

use crate::{
    Body, CommitBatch, Error, JobId, Outcome, OutcomeDigest, Part, ProvenValidators, RevealBatch,
    Settled, Tx, batch_check,
    port::Parallel,
    results::agreement::{check_commits, check_reveals},
};
use identity::{Batch, Digest, Immediate, NetworkId};
use std::{collections::HashSet, hash::Hash};

/// Statements whose signatures are checked in one batch. A larger batch saves little.
const STATEMENTS_PER_PIECE: usize = 1024;
/// Outcomes that one piece hashes.
const OUTCOMES_PER_PIECE: usize = 1024;

/// The results of all pieces.
pub(crate) struct Checked {
    pub(crate) digest: Digest,
    /// The tasks of each part, or the first error.
    pub(crate) settled: Result<Vec<Vec<Settled>>, Error>,
    pub(crate) outcomes: Vec<OutcomeDigest>,
}

enum Piece<'a> {
    Digest,
    Commits(&'a [&'a CommitBatch]),
    Reveals(&'a [&'a RevealBatch]),
    Final(&'a [Part]),
    Settle(&'a Part),
    Outcomes(&'a [Outcome]),
}

enum PieceResult {
    Digest(Digest),
    Signed(Result<(), Error>),
    Settled(Result<Vec<Settled>, Error>),
    Outcomes(Vec<OutcomeDigest>),
}

/// Runs all pieces. The caller has already checked the signed order, and that every part names it.
pub(crate) fn check(
    body: &Body,
    network: NetworkId,
    validators: &ProvenValidators,
    workers: &dyn Parallel,
) -> Checked {
    let job = body.order.payload.id();
    let commits = distinct(body.parts.iter().flat_map(|part| &part.agreements.commits));
    let reveals = distinct(body.parts.iter().flat_map(|part| &part.agreements.reveals));
    // The largest pieces start first, so that no thread is left with a large one at the end.
    let mut pieces = vec![Piece::Digest];
    pieces.extend(commits.chunks(STATEMENTS_PER_PIECE).map(Piece::Commits));
    pieces.extend(reveals.chunks(STATEMENTS_PER_PIECE).map(Piece::Reveals));
    pieces.extend(body.parts.chunks(STATEMENTS_PER_PIECE).map(Piece::Final));
    pieces.extend(body.outcomes.chunks(OUTCOMES_PER_PIECE).map(Piece::Outcomes));
    pieces.extend(body.parts.iter().map(Piece::Settle));
    let results = workers.map(&pieces, |piece| match piece {
        Piece::Digest => PieceResult::Digest(body.digest()),
        Piece::Commits(batches) => PieceResult::Signed(check_commits(batches, network)),
        Piece::Reveals(batches) => PieceResult::Signed(check_reveals(batches, network)),
        Piece::Final(parts) => PieceResult::Signed(check_final(parts, network, validators)),
        Piece::Settle(part) => PieceResult::Settled(settle(part, &job, network)),
        Piece::Outcomes(outcomes) => {
            PieceResult::Outcomes(outcomes.iter().map(Outcome::digest).collect())
        }
    });
    let mut checked =
        Checked { digest: Digest::default(), settled: Ok(Vec::new()), outcomes: Vec::new() };
    for one in results {
        match (one, &mut checked.settled) {
            (PieceResult::Digest(digest), _) => checked.digest = digest,
            (PieceResult::Outcomes(digests), _) => checked.outcomes.extend(digests),
            (PieceResult::Settled(Ok(tasks)), Ok(settled)) => settled.push(tasks),
            (
                PieceResult::Signed(Err(error)) | PieceResult::Settled(Err(error)),
                settled @ Ok(_),
            ) => {
                *settled = Err(error);
            }
            (PieceResult::Signed(_) | PieceResult::Settled(_), _) => {}
        }
    }
    checked
}

/// The distinct batches, in the order of their first use.
fn distinct<'a, B: Eq + Hash>(batches: impl Iterator<Item = &'a B>) -> Vec<&'a B> {
    let mut seen = HashSet::new();
    batches.filter(|batch| seen.insert(*batch)).collect()
}

/// Checks that the block of each part is final.
fn check_final(
    parts: &[Part],
    network: NetworkId,
    validators: &ProvenValidators,
) -> Result<(), Error> {
    let of = |part: &Part| validators.of_header(&part.header, part.finality.certificate.epoch);
    let queue = |part: &Part, batch: &mut Batch| {
        part.finality.queue(&part.header, network, of(part)?, batch)
    };
    batch_check::check(parts, queue, |part| part.finality.check(&part.header, network, of(part)?))
}

/// Checks that a part's block includes its agreements, and checks the agreements except for their
/// batches.
fn settle(part: &Part, job: &JobId, network: NetworkId) -> Result<Vec<Settled>, Error> {
    let leaf = Tx::encode_agreements(&part.agreements);
    part.inclusion.check(&leaf, &part.header.tx_root)?;
    part.agreements.check_home_signature(network, &mut Immediate)?;
    part.agreements.settled(job)
}
