//! Hashes to scalars and points, and Pedersen vector commitments.

use crate::threads;
use curve25519_dalek::{RistrettoPoint, Scalar, traits::VartimeMultiscalarMul};
use sha2::{Digest, Sha512};

/// SHA-512 of the tag and the parts, each after its length.
pub(crate) fn hash(tag: &str, parts: &[&[u8]]) -> [u8; 64] {
    let mut hasher = Sha512::new();
    for part in [tag.as_bytes()].iter().chain(parts) {
        hasher.update((part.len() as u64).to_be_bytes());
        hasher.update(part);
    }
    hasher.finalize().into()
}

pub(crate) fn hash_to_scalar(tag: &str, parts: &[&[u8]]) -> Scalar {
    Scalar::from_bytes_mod_order_wide(&hash(tag, parts))
}

/// The same bytes on every platform.
pub(crate) fn index_bytes(index: usize) -> [u8; 8] {
    (index as u64).to_be_bytes()
}

/// One point for each position of a vector. They come from a hash, so nobody knows a relation between
/// them, or with the base point.
pub(crate) struct Generators(Vec<RistrettoPoint>);

impl Generators {
    pub(crate) fn new(count: usize) -> Self {
        let point = |position: usize| {
            let bytes = hash("polity possession generator", &[&index_bytes(position)]);
            RistrettoPoint::from_uniform_bytes(&bytes)
        };
        Self(threads::map_parts(count, |part| part.map(point).collect::<Vec<_>>()).concat())
    }

    /// The time depends on the values, but not on the blinding.
    pub(crate) fn commit(&self, values: &[Scalar], blinding: &Scalar) -> RistrettoPoint {
        weighted_sum(values, &self.0) + RistrettoPoint::mul_base(blinding)
    }

    /// As [`Self::commit`], on all cores.
    pub(crate) fn commit_in_parallel(
        &self,
        values: &[Scalar],
        blinding: &Scalar,
    ) -> RistrettoPoint {
        let sums = threads::map_parts(self.0.len(), |part| {
            weighted_sum(&values[part.clone()], &self.0[part])
        });
        sums.iter().sum::<RistrettoPoint>() + RistrettoPoint::mul_base(blinding)
    }
}

/// Both slices must have the same length.
pub(crate) fn weighted_sum(weights: &[Scalar], points: &[RistrettoPoint]) -> RistrettoPoint {
    RistrettoPoint::vartime_multiscalar_mul(weights, points)
}
