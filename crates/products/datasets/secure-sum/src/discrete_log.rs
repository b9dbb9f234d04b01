//! Finds the numbers behind decrypted points, by Shanks's baby steps and giant steps.
//!
//! The library's own table needs an entry for every possible total. This one is shared by all
//! counters and grows with the search, so the time follows the square root of the actual totals. All
//! inputs are public.

use curve25519_dalek::{RistrettoPoint, Scalar};

/// The table has at most 2^22 entries, which take 32 MiB.
const INDEX_BITS: u32 = 22;
const INDEX_MASK: u64 = (1 << INDEX_BITS) - 1;
/// Points that share one field inversion.
const BATCH: u64 = 64;

/// The multiples of the generator that `points` are. Gives up once their sum must exceed `limit`.
pub(crate) fn solve(points: &[RistrettoPoint], limit: u64) -> Option<Vec<u64>> {
    let mut found = vec![None; points.len()];
    // Each entry is the fingerprint of a multiple, with the factor in its low bits.
    let mut table = Vec::new();
    // No unsolved number is below this.
    let mut start = 0;
    loop {
        let unsolved = found.iter().filter(|it| it.is_none()).count() as u64;
        if unsolved == 0 || start * unsolved > limit {
            return found.into_iter().collect();
        }
        let known = table.len() as u64;
        let size = (2 * known).clamp(16 * BATCH, 1 << INDEX_BITS);
        let baby_steps = (known..size).zip(fingerprints(multiple(known), multiple(1)));
        table.extend(baby_steps.map(|(factor, fingerprint)| fingerprint | factor));
        table.sort_unstable();
        let steps = size.div_ceil(2 * unsolved).next_multiple_of(BATCH);
        let (offset, stride) = (multiple(start), -multiple(size));
        for (point, number) in points.iter().zip(&mut found).filter(|(_, it)| it.is_none()) {
            *number = (0..steps).zip(fingerprints(point - offset, stride)).find_map(
                |(step, fingerprint)| {
                    table[table.partition_point(|entry| *entry < fingerprint)..]
                        .iter()
                        .take_while(|entry| *entry & !INDEX_MASK == fingerprint)
                        .map(|entry| start + step * size + (entry & INDEX_MASK))
                        .find(|candidate| multiple(*candidate) == *point)
                },
            );
        }
        start += steps * size;
    }
}

pub(crate) fn multiple(factor: u64) -> RistrettoPoint {
    RistrettoPoint::mul_base(&Scalar::from(factor))
}

/// The fingerprints of `point`, `point + stride` and so on, with their low bits clear.
fn fingerprints(mut point: RistrettoPoint, stride: RistrettoPoint) -> impl Iterator<Item = u64> {
    let batch = move || {
        let mut points = [point; BATCH as usize];
        for slot in &mut points {
            *slot = point;
            point += stride;
        }
        RistrettoPoint::double_and_compress_batch(&points)
    };
    std::iter::repeat_with(batch)
        .flatten()
        .map(|it| u64::from_le_bytes(it.as_bytes().as_chunks().0[0]) & !INDEX_MASK)
}
