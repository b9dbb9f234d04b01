//! Compares the evidence that honest validators report with the votes that reached them.

use super::world::World;
use crate::{Event, convert, convert::Key, scheme::Scheme};
use bytes::Bytes;
use commonware_codec::DecodeExt;
use commonware_consensus::{
    Viewable,
    simplex::types::{Proposal, Vote},
};
use commonware_cryptography::sha256;
use identity::PublicKey;
use protocol::VotePair;
use std::collections::{BTreeMap, HashMap};

pub(super) type EngineVote = Vote<Scheme, sha256::Digest>;

/// The votes of one validator in one view.
#[derive(Default)]
struct Ballot {
    notarized: Option<Proposal<sha256::Digest>>,
    nullified: bool,
    finalized: Option<Proposal<sha256::Digest>>,
}

impl Ballot {
    /// Adds a vote. Returns whether it contradicts an earlier one.
    fn add(&mut self, vote: EngineVote) -> bool {
        match vote {
            Vote::Notarize(vote) => {
                *self.notarized.get_or_insert(vote.proposal.clone()) != vote.proposal
            }
            Vote::Nullify(_) => {
                self.nullified = true;
                self.finalized.is_some()
            }
            Vote::Finalize(vote) => {
                let first = self.finalized.get_or_insert(vote.proposal.clone());
                *first != vote.proposal || self.nullified
            }
        }
    }
}

impl World {
    /// Checks that the honest validators reported every contradiction that reached them and nothing
    /// else, that each report is valid evidence, and that it names one of `liars`. Returns the
    /// reports with the index of the reporting validator.
    ///
    /// A validator ignores a peer after its first contradiction, so there is at most one report for
    /// each pair of liar and honest validator.
    pub(super) fn assert_only_liars_accused(&mut self, liars: &[usize]) -> Vec<(usize, VotePair)> {
        let settings = self.scenario.settings.clone();
        let mut all = Vec::new();
        for index in (0..self.validators.len()).filter(|index| !liars.contains(index)) {
            let mut reported = BTreeMap::new();
            for event in self.validators[index].events() {
                let Event::Evidence(pair) = event.clone() else { panic!("{event:?}") };
                let accused = pair.check(settings.network).expect("the evidence is valid");
                reported.entry(accused).or_insert(pair.first.view);
                all.push((index, pair));
            }
            assert_eq!(self.contradictions(index), reported, "validator {index}");
            let is_liar =
                |key: &PublicKey| liars.iter().any(|liar| settings.validators[*liar] == *key);
            assert!(reported.keys().all(is_liar), "validator {index} names {reported:?}");
        }
        all
    }

    /// For each validator, the view of its first contradiction among the votes that reached
    /// `index`.
    fn contradictions(&self, index: usize) -> BTreeMap<PublicKey, u64> {
        contradictions(self.validators[index].recorded())
    }
}

/// For each validator, the view of its first contradiction among these votes.
pub(super) fn contradictions(
    votes: impl IntoIterator<Item = (Key, Bytes)>,
) -> BTreeMap<PublicKey, u64> {
    let mut ballots: HashMap<_, Ballot> = HashMap::new();
    let mut first = BTreeMap::new();
    for (from, bytes) in votes {
        let vote = EngineVote::decode(bytes).expect("even liars send votes");
        let (key, view) = (convert::public(&from), vote.view().get());
        let contradicts = ballots.entry((key, view)).or_default().add(vote);
        if contradicts {
            first.entry(key).or_insert(view);
        }
    }
    first
}
