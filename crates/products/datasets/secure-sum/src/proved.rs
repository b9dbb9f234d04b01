//! Shares with range proofs: one instance of Prio3SumVec for all counters with the same bound.

use crate::{
    Error, Fault, Parameters, Shares,
    message::{self, Hash, PublicShare},
};
use prio::{
    codec::{Decode, Encode, ParameterizedDecode},
    field::{Field128, FieldElement, FieldElementWithInteger},
    vdaf::{
        Aggregator, Client, VerifyTransition,
        prio3::{
            Prio3InputShare, Prio3PublicShare, Prio3SumVec, Prio3VerifierShare, Prio3VerifyState,
            optimal_chunk_length,
        },
    },
};
use rand::{CryptoRng, RngExt};
use serde_bytes::{ByteArray, ByteBuf};
use std::collections::BTreeMap;

/// Each bit takes 16 bytes in the first aggregator's share.
const MAX_BITS: usize = 1_000_000;
const SEED_BYTES: usize = 32;
const ELEMENT_BYTES: usize = Field128::ENCODED_SIZE;

pub(crate) struct Proved {
    groups: Vec<Group>,
    counters: usize,
    aggregators: usize,
}

struct Group {
    vdaf: Prio3SumVec,
    counters: Vec<usize>,
    bits: usize,
}

/// One aggregator's share of one site's group.
pub(crate) struct Report {
    context: Hash,
    nonce: [u8; 16],
    public: Prio3PublicShare<SEED_BYTES>,
    input: Prio3InputShare<Field128, SEED_BYTES>,
}

/// A report that waits for the verifier shares of the other aggregators.
pub(crate) struct Pending {
    context: Hash,
    state: Prio3VerifyState<Field128, SEED_BYTES>,
}

impl Proved {
    pub(crate) fn new(params: &Parameters) -> Result<Self, Error> {
        let width = |max: u64| max.ilog2() as usize + 1;
        let bits: usize = params.counters.iter().map(|it| width(it.max)).sum();
        if bits > MAX_BITS {
            return Err(Error::Parameters(format!(
                "the counters have {bits} bits, and proofs cover at most {MAX_BITS}; ask for fewer cells or groups"
            )));
        }
        let mut by_bound = BTreeMap::<_, Vec<_>>::new();
        for (index, counter) in params.counters.iter().enumerate() {
            by_bound.entry(counter.max).or_default().push(index);
        }
        let group = |(max, counters): (u64, Vec<usize>)| {
            let bits = width(max) * counters.len();
            let vdaf = Prio3SumVec::new_sum_vec(
                params.aggregators as u8,
                max.into(),
                counters.len(),
                optimal_chunk_length(bits),
            );
            Group { vdaf: vdaf.expect("the parameters were checked"), counters, bits }
        };
        let groups = by_bound.into_iter().map(group).collect();
        Ok(Self { groups, counters: params.counters.len(), aggregators: params.aggregators })
    }

    /// The larger of a share with its proof, and the verifier shares of all sites.
    pub(crate) fn max_body_bytes(&self, params: &Parameters) -> usize {
        let elements = |group: &Group| {
            let share = group.bits + 8 * group.bits.isqrt() + 32;
            share.max(params.sites * (group.vdaf.verifier_len() + 3))
        };
        ELEMENT_BYTES * self.groups.iter().map(elements).sum::<usize>()
    }

    pub(crate) fn share(
        &self,
        binding: &Hash,
        values: &[u64],
        excess: u128,
        rng: &mut impl CryptoRng,
    ) -> Shares {
        let mut public = Vec::new();
        let mut private = vec![Vec::new(); self.aggregators];
        for (index, group) in self.groups.iter().enumerate() {
            // Prio3's privacy needs a random nonce; a unique one is not enough.
            let nonce: [u8; 16] = rng.random();
            let context = message::bind(&**binding, "group", index);
            let measurement = group.counters.iter().map(|it| values[*it].into()).collect();
            let (share, mut inputs) =
                group.vdaf.shard(&*context, &measurement, &nonce).expect("the values were checked");
            if let (0, Prio3InputShare::Leader { measurement_share, .. }) =
                (group.counters[0], &mut inputs[0])
            {
                // The lowest bit of the first counter.
                measurement_share[0] += Field128::from(excess);
            }
            public.push((ByteArray::new(nonce), encode(&share)));
            for (list, input) in private.iter_mut().zip(&inputs) {
                list.push(encode(input));
            }
        }
        Shares {
            public: message::encode(&public),
            private: private.iter().map(message::encode).collect(),
        }
    }

    /// Prio3 panics on shares of the wrong shape, so they only ever come from its own decoders.
    pub(crate) fn read(
        &self,
        aggregator: usize,
        share: &PublicShare,
        private: &[u8],
    ) -> Option<Vec<Report>> {
        let public: Vec<(ByteArray<16>, ByteBuf)> = message::decode(&share.body)?;
        let private: Vec<ByteBuf> = message::decode(private)?;
        if public.len() != self.groups.len() || private.len() != self.groups.len() {
            return None;
        }
        let report = |(index, Group { vdaf, .. }): (usize, &Group)| {
            let (nonce, public) = &public[index];
            Some(Report {
                context: message::bind(&*share.binding, "group", index),
                nonce: **nonce,
                public: Prio3PublicShare::get_decoded_with_param(vdaf, public).ok()?,
                input: Prio3InputShare::get_decoded_with_param(
                    &(vdaf, aggregator),
                    &private[index],
                )
                .ok()?,
            })
        };
        self.groups.iter().enumerate().map(report).collect()
    }

    /// This aggregator's verifier shares for one site; `None` if the site's share is invalid.
    pub(crate) fn query(
        &self,
        aggregator: usize,
        key: &Hash,
        reports: Vec<Report>,
    ) -> Option<(Vec<Pending>, Vec<ByteBuf>)> {
        let query = |(group, Report { context, nonce, public, input }): (&Group, Report)| {
            let (state, verifier) = group
                .vdaf
                .verify_init(key, &*context, aggregator, &(), &nonce, &public, &input)
                .ok()?;
            let verifier = encode(&verifier);
            // Prio3 finds a wrong part of the joint randomness in its last step, and not at every
            // aggregator. Finding it here lets all of them leave the site out.
            let is_consistent =
                verifier.ends_with(encode(&public).chunks(SEED_BYTES).nth(aggregator)?);
            is_consistent.then_some((Pending { context, state }, verifier))
        };
        self.groups.iter().zip(reports).map(query).collect()
    }

    /// This aggregator's share of a site's counters, if the verifier shares of all accept the proofs.
    pub(crate) fn decide(
        &self,
        pending: Vec<Pending>,
        verifiers: &[&[ByteBuf]],
    ) -> Option<Vec<Field128>> {
        let mut output = vec![Field128::zero(); self.counters];
        for (index, (group, Pending { context, state })) in
            self.groups.iter().zip(pending).enumerate()
        {
            let decode = |of: &&[ByteBuf]| {
                Prio3VerifierShare::get_decoded_with_param(&state, of.get(index)?).ok()
            };
            let shares: Vec<_> = verifiers.iter().map(decode).collect::<Option<_>>()?;
            let verdict = group.vdaf.verifier_shares_to_message(&*context, &(), shares).ok()?;
            let VerifyTransition::Finish(share) =
                group.vdaf.verify_next(&*context, state, verdict).ok()?
            else {
                unreachable!("Prio3 has one round");
            };
            for (counter, value) in group.counters.iter().zip(share.as_ref()) {
                output[*counter] = *value;
            }
        }
        Some(output)
    }
}

pub(crate) fn release(outputs: &[Vec<Field128>], noise: &[i128]) -> Vec<u8> {
    let part = |(counter, noise): (usize, &i128)| {
        let size = Field128::from(noise.unsigned_abs());
        let noise = if *noise < 0 { -size } else { size };
        encode(&outputs.iter().fold(noise, |sum, output| sum + output[counter]))
    };
    noise.iter().enumerate().flat_map(part).collect()
}

pub(crate) fn total(counters: usize, parts: &[&[u8]]) -> Result<Vec<i128>, Error> {
    let parts = message::read_each(parts, Fault::Malformed, |_, part| {
        let elements = part.chunks(ELEMENT_BYTES).map(|it| Field128::get_decoded(it).ok());
        elements.collect::<Option<Vec<_>>>().filter(|it| it.len() == counters)
    })?;
    let total = |counter: usize| {
        let sum = parts.iter().fold(Field128::zero(), |sum, part| sum + part[counter]);
        // The upper half of the field holds the negative numbers.
        if u128::from(sum) > Field128::modulus() / 2 {
            -u128::from(-sum).cast_signed()
        } else {
            u128::from(sum).cast_signed()
        }
    };
    Ok((0..counters).map(total).collect())
}

fn encode(value: &impl Encode) -> ByteBuf {
    value.get_encoded().expect("Prio3's values have fixed lengths").into()
}
