//! Votes to expel an owner with the key of this node.

use crate::api_service::ApiService;
use api::{ApiError, Code, ExpulsionInfo, NamedOwner, request::list::ExpelOwner};
use futures::FutureExt;
use identity::{PublicKey, Signed};
use ledger::{Ledger, Refusal};
use node_core::{RoutesTo, errors::refused};
use protocol::{ExpulsionVote, Tx};

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on(|api, ExpelOwner { owner, dry_run }, _| api.vote_to_expel(owner, dry_run).boxed());
}

impl ApiService {
    async fn vote_to_expel(
        &self,
        owner: PublicKey,
        dry_run: bool,
    ) -> Result<ExpulsionInfo, ApiError> {
        let home = self.home();
        match home.chain.ledger().check_expulsion(&self.me(), &owner) {
            Ok(_) | Err(Refusal::Expelled(_)) => {}
            Err(Refusal::OlderRules(rules)) => home.require_rules(rules).await?,
            Err(Refusal::NotAValidator(_)) => {
                return Err(refused("only validators vote, and this node is not one")
                    .next("ask the owners of those in: polity validator list"));
            }
            Err(refusal @ Refusal::NotAnOwner(_)) => {
                return Err(ApiError::new(Code::NotFound, refusal.to_string())
                    .next("list the owners with: polity node list --json"));
            }
            Err(refusal) => return Err(refused(refusal)),
        }
        if !dry_run {
            let vote = ExpulsionVote { owner, issued: home.clock.now() };
            let vote = Signed::new(vote, home.chain.network(), &home.key);
            let is_done =
                |ledger: &Ledger| ledger.has_counted(&vote) || ledger.roster().is_expelled(&owner);
            self.context.submit_until_final(&Tx::Expel(vote.clone()), is_done).await?;
        }
        Ok(describe(&home.chain.ledger(), owner))
    }
}

/// The expulsions that have votes, but too few.
pub(crate) fn pending(ledger: &Ledger) -> Vec<ExpulsionInfo> {
    let is_pending = |owner: &PublicKey| {
        !ledger.roster().is_expelled(owner) && !ledger.votes_to_expel(owner).is_empty()
    };
    let owners = ledger.roster().owners().map(|(owner, _)| *owner);
    owners.filter(is_pending).map(|owner| describe(ledger, owner)).collect()
}

fn describe(ledger: &Ledger, owner: PublicKey) -> ExpulsionInfo {
    let roster = ledger.roster();
    let named =
        |key: PublicKey| NamedOwner { key, name: super::disputes::owner_name(ledger, &key) };
    let dependants = roster.with_dependants(&owner).into_iter().filter(|key| *key != owner);
    ExpulsionInfo {
        owner: named(owner),
        dependants: dependants.map(named).collect(),
        approved_by: ledger.votes_to_expel(&owner),
        expelled: roster.is_expelled(&owner),
    }
}
