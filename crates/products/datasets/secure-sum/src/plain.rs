//! Additive shares modulo 2^64. The first aggregator gets a vector, and every other one a seed.

use crate::{
    Error, Fault, Parameters, Shares,
    message::{DOMAIN, Seed},
};
use prio::vdaf::xof::{Xof, XofTurboShake128};
use rand::{CryptoRng, Rng, RngExt};

const MAX_COUNTERS: usize = 1 << 22;
/// Leaves room for the sign.
const MAX_TOTAL: i128 = 1 << 62;

pub(crate) fn check(params: &Parameters) -> Result<(), Error> {
    let count = params.counters.len();
    if count > MAX_COUNTERS {
        return Err(Error::Parameters(format!(
            "a sum has at most {MAX_COUNTERS} counters, not {count}"
        )));
    }
    if params.counters.iter().any(|it| *params.plausible(it, params.sites).end() >= MAX_TOTAL) {
        return Err(Error::Parameters(
            "a total could exceed 62 bits; use smaller bounds or a larger epsilon".into(),
        ));
    }
    Ok(())
}

pub(crate) fn share(
    aggregators: usize,
    values: &[u64],
    excess: u64,
    rng: &mut impl CryptoRng,
) -> Shares {
    let mut rest = values.to_vec();
    rest[0] = rest[0].wrapping_add(excess);
    let mut private = vec![Vec::new()];
    for _ in 1..aggregators {
        let seed: Seed = rng.random();
        combine(&mut rest, &expand(&seed, values.len()), u64::wrapping_sub);
        private.push(seed.to_vec());
    }
    private[0] = encode(&rest);
    Shares { public: Vec::new(), private }
}

/// One aggregator's share of one site.
pub(crate) enum Report {
    Vector(Vec<u8>),
    Seed(Seed),
}

pub(crate) fn read(aggregator: usize, counters: usize, private: Vec<u8>) -> Option<Report> {
    match aggregator {
        0 => (private.len() == counters * size_of::<u64>()).then_some(Report::Vector(private)),
        _ => private.try_into().ok().map(Report::Seed),
    }
}

pub(crate) fn release(reports: impl Iterator<Item = Report>, noise: &[i128]) -> Vec<u8> {
    let mut part: Vec<_> = noise.iter().map(|noise| *noise as u64).collect();
    for report in reports {
        let bytes = match report {
            Report::Vector(bytes) => bytes,
            Report::Seed(seed) => expand(&seed, noise.len()),
        };
        combine(&mut part, &bytes, u64::wrapping_add);
    }
    encode(&part)
}

pub(crate) fn total(counters: usize, parts: &[&[u8]]) -> Result<Vec<i128>, Error> {
    let mut total = vec![0; counters];
    for (index, part) in parts.iter().enumerate() {
        if part.len() != counters * size_of::<u64>() {
            return Err(Fault::Malformed.by(index));
        }
        combine(&mut total, part, u64::wrapping_add);
    }
    Ok(total.into_iter().map(|value| value.cast_signed().into()).collect())
}

fn expand(seed: &Seed, counters: usize) -> Vec<u8> {
    let mut bytes = vec![0; counters * size_of::<u64>()];
    XofTurboShake128::seed_stream(seed, &[DOMAIN, b"plain share"], &[]).fill_bytes(&mut bytes);
    bytes
}

fn combine(values: &mut [u64], bytes: &[u8], operation: impl Fn(u64, u64) -> u64) {
    for (value, other) in values.iter_mut().zip(bytes.as_chunks().0) {
        *value = operation(*value, u64::from_le_bytes(*other));
    }
}

fn encode(values: &[u64]) -> Vec<u8> {
    values.iter().map(|value| value.to_le_bytes()).collect::<Vec<_>>().into_flattened()
}
