//! Creates the lines with which other machines join, and lists and withdraws them.

use crate::api_service::ApiService;
use api::{
    ApiError, Code, InvitationInfo, InvitationState, JoinLine, KnownPeer,
    request::list::{Invite, ListInvitations, WithdrawInvitation},
};
use concurrency::block_in_place;
use futures::FutureExt;
use identity::{PublicKey, SecretKey, Signed};
use ledger::{Ledger, Refusal};
use node_core::{
    RoutesTo,
    errors::{internal, refused},
    join,
};
use protocol::{DAY_MS, Distinct, Invitation, InvitationKind, Tx, Withdrawal};

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on_sync(|api, Invite { kind, lifetime_ms }, _| api.create_invitation(kind, lifetime_ms));
    routes.on_sync(|api, ListInvitations {}, _| api.list_invitations());
    routes.on(|api, WithdrawInvitation { id }, _| api.withdraw_invitation(id).boxed());
}

impl ApiService {
    fn create_invitation(
        &self,
        kind: InvitationKind,
        lifetime_ms: u64,
    ) -> Result<JoinLine, ApiError> {
        let chain = &self.home().chain;
        let ((owner, sponsor), ledger) = (self.context.owner_key()?, chain.ledger());
        let is_background_polity = ledger.params().distinct == Distinct::Nodes;
        if is_background_polity
            && (kind == InvitationKind::Owner || self.context.network.addresses().is_empty())
        {
            let message = "nobody can join the background node's network: it is private to this \
                           machine, and has no open port";
            return Err(ApiError::new(Code::Refused, message)
                .next("found one with others, see: polity found --help"));
        }
        if kind == InvitationKind::Owner {
            ledger.check_may_invite_owners(&owner).map_err(refused)?;
        }
        let longest = ledger.params().invitation_lifetime_ms;
        if lifetime_ms == 0 || lifetime_ms > longest {
            return Err(lifetime_too_long(longest));
        }
        let mut seed = [0; 32];
        getrandom::fill(&mut seed)
            .map_err(|error| ApiError::new(Code::Internal, format!("no randomness: {error}")))?;
        // Block time does not advance if there are no new blocks. The invitation must not last too
        // long by block time either.
        let now = self.home().clock.now();
        let expires = ledger.next_time(now).after_ms(lifetime_ms);
        let expires = expires.min(ledger.tip().time.after_ms(longest));
        if expires <= now {
            let message = format!("the last block on this node dates from {}", ledger.tip().time);
            return Err(ApiError::new(Code::Unavailable, message)
                .next("invite once this node has the newest block: polity status"));
        }
        let mut peers = vec![KnownPeer {
            node: self.me(),
            addresses: self
                .context
                .network
                .addresses()
                .iter()
                .map(ToString::to_string)
                .take(8)
                .collect(),
        }];
        // A stranger cannot reach this node over its relays, but can join with their help.
        let relays = self.context.network.reachability().relays.into_iter();
        peers.extend(relays.map(|node| KnownPeer {
            node,
            addresses: self.context.network.addresses_of(&node).into_iter().take(8).collect(),
        }));
        peers.extend(chain.genesis().founders.iter().filter(|f| f.payload.node != self.me()).map(
            |founder| KnownPeer {
                node: founder.payload.node,
                addresses: founder.payload.addresses.clone(),
            },
        ));
        let one_time = SecretKey::from_seed(seed);
        let line = join::invite(chain, &sponsor, one_time, kind, expires, peers);
        block_in_place(|| self.context.data.keep_invitation(&line.invitation)).map_err(internal)?;
        Ok(line)
    }

    fn stored_invitations(&self) -> Result<Vec<Signed<Invitation>>, ApiError> {
        let time = self.home().chain.ledger().tip().time;
        block_in_place(|| self.context.data.unexpired_invitations(time)).map_err(internal)
    }

    fn list_invitations(&self) -> Result<Vec<InvitationInfo>, ApiError> {
        let ledger = self.home().chain.ledger();
        let info = |invitation: &Signed<Invitation>| {
            let Invitation { kind, key, expires, .. } = invitation.payload;
            InvitationInfo { id: key, kind, expires, state: state_of(invitation, &ledger) }
        };
        Ok(self.stored_invitations()?.iter().map(info).collect())
    }

    async fn withdraw_invitation(&self, id: PublicKey) -> Result<(), ApiError> {
        let ((_, key), chain) = (self.context.owner_key()?, &self.home().chain);
        let invitations = self.stored_invitations()?;
        let invitation = invitations.iter().find(|it| it.payload.key == id).ok_or_else(|| {
            ApiError::new(Code::NotFound, format!("this node has no invitation {id}"))
                .next("withdraw it on the machine that made it, unless it has expired")
        })?;
        let withdrawal = Withdrawal { key: id, expires: invitation.payload.expires };
        let tx = Tx::Withdraw(Signed::new(withdrawal, chain.network(), &key));
        let has_ended = |ledger: &Ledger| state_of(invitation, ledger) != InvitationState::Open;
        self.context.submit_until_final(&tx, has_ended).await?;
        if state_of(invitation, &chain.ledger()) != InvitationState::Used {
            return Ok(());
        }
        Err(refused("somebody has joined with this invitation").next(
            match invitation.payload.kind {
                InvitationKind::Owner => {
                    "the validators can undo that: polity validator expel --help"
                }
                InvitationKind::Machine | InvitationKind::Temporary => {
                    "take the machine out with: polity node remove"
                }
            },
        ))
    }
}

fn state_of(invitation: &Signed<Invitation>, ledger: &Ledger) -> InvitationState {
    let sponsor = Invitation::sponsor(invitation);
    let open = ledger.check_invitation_is_open(&sponsor, &invitation.payload.key);
    match open.and_then(|()| ledger.check_invitation_key(invitation)) {
        Ok(()) => InvitationState::Open,
        Err(Refusal::Spent) => InvitationState::Used,
        Err(_) => InvitationState::Withdrawn,
    }
}

/// The requested lifetime of an invitation is 0, or longer than the genesis allows.
fn lifetime_too_long(longest_ms: u64) -> ApiError {
    // Rounded down, so that the suggested lifetime is accepted.
    let (number, unit, short) = match longest_ms {
        DAY_MS.. => (longest_ms / DAY_MS, "day", "d"),
        3_600_000.. => (longest_ms / 3_600_000, "hour", "h"),
        _ => (longest_ms, "ms", "ms"),
    };
    let plural = if number == 1 || unit == "ms" { "" } else { "s" };
    let message = format!("an invitation is valid for {number} {unit}{plural} at most here");
    ApiError::new(Code::Refused, message).next(format!("run: polity invite --for {number}{short}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_lifetime_is_shown_as_it_is_typed() {
        for (longest_ms, info, typed) in [
            (604_800_000, "7 days", "--for 7d"),
            (90_000_000, "1 day at most", "--for 1d"),
            (7_200_000, "2 hours", "--for 2h"),
            (1_500, "1500 ms", "--for 1500ms"),
        ] {
            let error = lifetime_too_long(longest_ms);
            assert!(error.message.contains(info), "{}", error.message);
            assert!(error.next.unwrap().ends_with(typed), "{typed}");
        }
    }
}
