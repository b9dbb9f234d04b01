//! Lists the validators, and votes for others with the key of this node.

use crate::api_service::ApiService;
use api::{
    ApiError, Code, NextValidators, ValidatorInfo, ValidatorProposal, ValidatorsInfo,
    request::list::{ElectValidators, GetValidators},
};
use futures::FutureExt;
use identity::{Digest, PublicKey, Signed};
use ledger::Ledger;
use node_core::RoutesTo;
use protocol::{Certificate, Tx, ValidatorChange, ValidatorsVote};

fn count(len: usize) -> u32 {
    u32::try_from(len).unwrap_or(u32::MAX)
}

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on(|api, GetValidators {}, _| api.list_validators().map(Ok).boxed());
    routes.on(|api, ElectValidators { add, remove }, _| {
        api.vote_for_validators(ValidatorChange { add, remove }).boxed()
    });
}

impl ApiService {
    async fn list_validators(&self) -> ValidatorsInfo {
        let validators = self.home().chain.ledger().validators().to_vec();
        self.context.survey(validators).await;
        let (ledger, connected) = (self.home().chain.ledger(), self.connected_nodes());
        let roster = ledger.roster();
        let info = |node: &PublicKey| {
            let owner = roster.owner_of(node);
            let record = owner.and_then(|owner| roster.owner(&owner));
            ValidatorInfo {
                node: *node,
                owner,
                owner_name: record.map(|record| record.name.clone()).unwrap_or_default(),
                connected: connected.contains(node),
            }
        };
        ValidatorsInfo {
            epoch: ledger.epoch(),
            validators: ledger.validators().iter().map(info).collect(),
            quorum: count(Certificate::quorum(ledger.validators().len())),
            proposals: proposals(&ledger),
            expulsions: super::expulsions::pending(&ledger),
            recoveries: ledger.recoveries().collect(),
            next: ledger
                .next_validators()
                .map(|(last, next)| NextValidators { last, validators: next.to_vec() }),
        }
    }

    /// Votes for a change, and waits until the vote is final. Returns the id of the change.
    async fn vote_for_validators(&self, mut change: ValidatorChange) -> Result<Digest, ApiError> {
        change.add.sort();
        change.remove.sort();
        let (ledger, me) = (self.home().chain.ledger(), self.me());
        if !ledger.validators().contains(&me) {
            return Err(ApiError::new(
                Code::Refused,
                "only validators vote, and this node is not one",
            )
            .next("ask the owners of those in: polity validator list"));
        }
        // The ledger waits for nodes that it does not know, because their admission may be under way.
        if let Some(node) = change.add.iter().find(|node| ledger.roster().node(node).is_none()) {
            return Err(crate::api_service::not_admitted(node));
        }
        let after = change.apply(ledger.validators());
        let after = after.map_err(|error| ApiError::new(Code::Refused, error.to_string()))?;
        self.context.confirm_presence([ledger.validators(), &after[..]].concat()).await;
        let (connected, all) = (self.connected_nodes(), ledger.validators());
        let there = all.iter().filter(|node| connected.contains(node)).count();
        let (all, needed) = (all.len(), Certificate::quorum(all.len()));
        if there < needed {
            let message = format!(
                "a change needs {needed} of the {all} validators, and this node reaches {there}"
            );
            return Err(ApiError::new(Code::Refused, message)
                .next("start the others; if they are gone for good: polity validator recover"));
        }
        self.check_quorum_of(&after)?;
        let (network, epoch) = (ledger.network(), ledger.epoch());
        let id = change.id(network, epoch);
        let issued = self.home().clock.now();
        let vote = ValidatorsVote { epoch, change: change.clone(), issued };
        let tx = Tx::Validators(Box::new(Signed::new(vote, network, &self.home().key)));
        let is_counted = |ledger: &Ledger| {
            let voted =
                |(by, vote): &(PublicKey, ValidatorsVote)| *by == me && vote.change == change;
            // If another change wins, the ledger refuses this vote and says why.
            ledger.validators() == after
                || ledger.next_validators().is_some_and(|(_, next)| next == after)
                || ledger.votes_for_validators().iter().any(voted)
        };
        self.context.submit_until_final(&tx, is_counted).await?;
        Ok(id)
    }

    /// Refuses new validators of which too few would be there to make a block.
    pub(crate) fn check_quorum_of(&self, after: &[PublicKey]) -> Result<(), ApiError> {
        let refused = |reason: String| ApiError::new(Code::Refused, reason);
        let connected = self.connected_nodes();
        let away: Vec<_> = after.iter().filter(|node| !connected.contains(node)).collect();
        let (needed, there) = (Certificate::quorum(after.len()), after.len() - away.len());
        if there >= needed {
            return Ok(());
        }
        let names: Vec<_> = away.iter().map(|node| format!("…{}", node.short())).collect();
        Err(refused(format!(
            "the ledger would stall: there would be {} validators, {needed} of them make a block, \
             and this node reaches {there}",
            after.len(),
        ))
        .next(format!("start these nodes first, or leave them out: {}", names.join(", "))))
    }
}

/// The changes that validators vote for, in the order of their first votes.
fn proposals(ledger: &Ledger) -> Vec<ValidatorProposal> {
    let mut proposals: Vec<ValidatorProposal> = Vec::new();
    for (by, vote) in ledger.votes_for_validators() {
        match proposals.iter_mut().find(|proposal| proposal.change == vote.change) {
            Some(proposal) => proposal.approved_by.push(*by),
            None => proposals.push(ValidatorProposal {
                id: vote.change.id(ledger.network(), vote.epoch),
                change: vote.change.clone(),
                approved_by: vec![*by],
            }),
        }
    }
    proposals
}
