//! The proof that its maker can open a random combination of all chunks' commitments.
//!
//! A response has 32 bytes for the commitment to the masks, 32 for the masked blinding, and 32 for each
//! masked value.

use crate::{
    Commitment, Error,
    commitment::blinding,
    group::{Generators, hash, hash_to_scalar, index_bytes, weighted_sum},
    layout::Layout,
    threads,
};
use curve25519_dalek::{RistrettoPoint, Scalar, ristretto::CompressedRistretto};
use std::io::Read;

/// Points that one thread decompresses at a time.
const BATCH_POINTS: usize = 8_192;

/// Answers a challenge with the data and the secret of a commitment, and checks the response.
/// `entropy` must be new random bytes.
///
/// # Errors
/// [`Error::OtherData`] if the data or the secret is different; [`Error::InvalidCommitment`] and
/// [`Error::Read`].
pub fn prove(
    commitment: &Commitment,
    challenge: &[u8; 32],
    data: &mut dyn Read,
    secret: &[u8; 32],
    entropy: &[u8; 32],
) -> Result<Vec<u8>, Error> {
    let statement = Statement::new(commitment, challenge)?;
    let response = statement.respond(&statement.open(data, secret)?, entropy);
    if statement.accepts(&response) { Ok(response) } else { Err(Error::OtherData) }
}

/// Checks a response. It shows possession only if its maker could not predict the challenge.
///
/// # Errors
/// [`Error::InvalidProof`] and [`Error::InvalidCommitment`].
pub fn verify(commitment: &Commitment, challenge: &[u8; 32], response: &[u8]) -> Result<(), Error> {
    let statement = Statement::new(commitment, challenge)?;
    if statement.accepts(response) { Ok(()) } else { Err(Error::InvalidProof) }
}

/// What both sides derive from the commitment and the challenge. The prover chooses no part of it.
struct Statement {
    size_bytes: u64,
    layout: Layout,
    generators: Generators,
    /// The hash of the size, all points and the challenge.
    seed: [u8; 64],
    /// The points of all chunks, each times its coefficient.
    combined: RistrettoPoint,
}

/// The opening of [`Statement::combined`].
struct Opening {
    values: Vec<Scalar>,
    blinding: Scalar,
}

impl Statement {
    fn new(commitment: &Commitment, challenge: &[u8; 32]) -> Result<Self, Error> {
        let (layout, size_bytes) = (commitment.layout()?, commitment.size_bytes);
        let parts: [&[u8]; 3] = [&size_bytes.to_be_bytes(), &commitment.points, challenge];
        let seed = hash("polity possession challenge", &parts);
        let combined = combine(commitment.points.as_chunks().0, &seed);
        let combined = combined.ok_or(Error::InvalidCommitment)?;
        let generators = Generators::new(layout.chunk_scalars);
        Ok(Self { size_bytes, layout, generators, seed, combined })
    }

    fn open(&self, data: &mut dyn Read, secret: &[u8; 32]) -> Result<Opening, Error> {
        let length = self.layout.chunk_scalars;
        let mut opening = Opening { values: vec![Scalar::ZERO; length], blinding: Scalar::ZERO };
        self.layout.read_chunks(data, |first, chunks| {
            let indices = first..first + chunks.len();
            let weights: Vec<_> = indices.clone().map(|at| coefficient(&self.seed, at)).collect();
            for (chunk, weight) in indices.zip(&weights) {
                opening.blinding += weight * blinding(secret, self.size_bytes, chunk);
            }
            let sum_at = |position: usize| -> Scalar {
                chunks.iter().zip(&weights).map(|(it, weight)| weight * it.scalar(position)).sum()
            };
            let sums = threads::map_parts(length, |part| part.map(sum_at).collect::<Vec<_>>());
            for (value, sum) in opening.values.iter_mut().zip(sums.iter().flatten()) {
                *value += sum;
            }
        })?;
        Ok(opening)
    }

    fn respond(&self, opening: &Opening, entropy: &[u8; 32]) -> Vec<u8> {
        let witness: Vec<_> = [&opening.blinding].into_iter().chain(&opening.values).collect();
        // Equal masks in two different responses would reveal the opening. These depend on everything
        // else in the response, and on the secret blinding, so they are safe even if the entropy is not.
        let witness_bytes: Vec<u8> = witness.iter().flat_map(|it| it.to_bytes()).collect();
        let key = hash("polity possession masks", &[entropy, &self.seed, &witness_bytes]);
        let mask = |at: usize| hash_to_scalar("polity possession mask", &[&key, &index_bytes(at)]);
        let masks: Vec<_> = (0..witness.len()).map(mask).collect();
        let first =
            self.generators.commit_in_parallel(&masks[1..], &masks[0]).compress().to_bytes();
        let factor = self.factor(&first);
        let masked = masks.iter().zip(witness).map(|(mask, hidden)| mask + factor * hidden);
        first.into_iter().chain(masked.flat_map(|it| it.to_bytes())).collect()
    }

    fn accepts(&self, response: &[u8]) -> bool {
        if response.len() != 32 * (2 + self.layout.chunk_scalars) {
            return false;
        }
        let (words, _) = response.as_chunks::<32>();
        let scalar =
            |bytes: &[u8; 32]| Option::<Scalar>::from(Scalar::from_canonical_bytes(*bytes));
        let masked: Option<Vec<Scalar>> = words[1..].iter().map(scalar).collect();
        let Some((first, masked)) = CompressedRistretto(words[0]).decompress().zip(masked) else {
            return false;
        };
        let found = self.generators.commit_in_parallel(&masked[1..], &masked[0]);
        found == first + self.factor(&words[0]) * self.combined
    }

    /// The Fiat-Shamir challenge for a commitment to masks.
    fn factor(&self, first: &[u8; 32]) -> Scalar {
        hash_to_scalar("polity possession transcript", &[&self.seed, first])
    }
}

fn coefficient(seed: &[u8; 64], chunk: usize) -> Scalar {
    hash_to_scalar("polity possession coefficient", &[seed, &index_bytes(chunk)])
}

/// `None` if some bytes are not a point.
fn combine(points: &[[u8; 32]], seed: &[u8; 64]) -> Option<RistrettoPoint> {
    let sums = threads::map_parts(points.len(), |part| {
        let sum_from = |start: usize| -> Option<RistrettoPoint> {
            let batch = start..part.end.min(start + BATCH_POINTS);
            let weights: Vec<_> = batch.clone().map(|chunk| coefficient(seed, chunk)).collect();
            let decompressed: Option<Vec<_>> =
                points[batch].iter().map(|it| CompressedRistretto(*it).decompress()).collect();
            Some(weighted_sum(&weights, &decompressed?))
        };
        part.clone().step_by(BATCH_POINTS).map(sum_from).sum::<Option<RistrettoPoint>>()
    });
    sums.into_iter().sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commit;

    const SECRET: [u8; 32] = [1; 32];
    const CHUNK_BYTES: usize = 126_976;

    #[test]
    fn a_prover_without_all_the_data_fails() {
        let data = vec![7; CHUNK_BYTES + 100];
        let commitment = commit(&mut data.as_slice(), data.len() as u64, &SECRET).unwrap();
        let [earlier, fresh] = [2, 3].map(|it| Statement::new(&commitment, &[it; 32]).unwrap());
        let open =
            |statement: &Statement, mut data: &[u8]| statement.open(&mut data, &SECRET).unwrap();
        let passes = |opening: Opening| fresh.accepts(&fresh.respond(&opening, &[4; 32]));
        assert!(passes(open(&fresh, &data)));
        assert!(!passes(open(&earlier, &data)), "it kept the combination of an earlier challenge");
        let mut partial = data.clone();
        partial[CHUNK_BYTES..].fill(0);
        assert!(!passes(open(&fresh, &partial)), "it lost a chunk");
    }

    /// Whoever knows the factor before it chooses the first message needs no data.
    #[test]
    fn a_simulated_response_is_refused() {
        let commitment = commit(&mut b"yes".as_slice(), 3, &SECRET).unwrap();
        let statement = Statement::new(&commitment, &[2; 32]).unwrap();
        let (value, guess) = (Scalar::from(5_u8), statement.factor(&[0; 32]));
        let first = statement.generators.commit(&[value], &value) - guess * statement.combined;
        let response = [first.compress().to_bytes(), value.to_bytes(), value.to_bytes()].concat();
        assert!(!statement.accepts(&response));
    }

    #[test]
    fn every_point_counts_also_after_the_first_batch() {
        let count = BATCH_POINTS * 2 + 3;
        let point = RistrettoPoint::mul_base(&Scalar::ONE).compress().to_bytes();
        let total: Scalar = (0..count).map(|chunk| coefficient(&[9; 64], chunk)).sum();
        assert_eq!(combine(&vec![point; count], &[9; 64]), Some(RistrettoPoint::mul_base(&total)));
    }
}
