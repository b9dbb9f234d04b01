//! The commitment to data: one point for each chunk.

use crate::{
    Error,
    group::{Generators, hash_to_scalar, index_bytes},
    layout::Layout,
    threads,
};
use curve25519_dalek::Scalar;
use std::io::Read;

/// Reveals the size of the data and nothing else.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commitment {
    pub size_bytes: u64,
    /// A compressed point of 32 bytes for each chunk.
    pub points: Vec<u8>,
}

/// Commits to the next `size_bytes` of `data`. The secret must be random, and new for each commitment:
/// two commitments under one secret show where their data differs.
///
/// # Errors
/// [`Error::TooLarge`] and [`Error::Read`].
pub fn commit(
    data: &mut dyn Read,
    size_bytes: u64,
    secret: &[u8; 32],
) -> Result<Commitment, Error> {
    let layout = Layout::of(size_bytes)?;
    let generators = Generators::new(layout.chunk_scalars);
    let mut points = Vec::new();
    layout.read_chunks(data, |first, chunks| {
        let point = |at: usize| {
            let values: Vec<_> =
                (0..layout.chunk_scalars).map(|position| chunks[at].scalar(position)).collect();
            let point = generators.commit(&values, &blinding(secret, size_bytes, first + at));
            point.compress().to_bytes()
        };
        let parts =
            threads::map_parts(chunks.len(), |part| part.flat_map(point).collect::<Vec<_>>());
        points.extend(parts.into_iter().flatten());
    })?;
    Ok(Commitment { size_bytes, points })
}

/// Each chunk has its own, so equal chunks get unrelated points.
pub(crate) fn blinding(secret: &[u8; 32], size_bytes: u64, chunk: usize) -> Scalar {
    let parts: [&[u8]; 3] = [secret, &size_bytes.to_be_bytes(), &index_bytes(chunk)];
    hash_to_scalar("polity possession blinding", &parts)
}

impl Commitment {
    pub(crate) fn layout(&self) -> Result<Layout, Error> {
        let layout = Layout::of(self.size_bytes).ok();
        layout.filter(|it| it.chunks * 32 == self.points.len()).ok_or(Error::InvalidCommitment)
    }
}
