//! Makes the lines with which other machines join.

use super::ApiService;
use api::{ApiError, Code, JoinLine, KnownPeer, request::list::Invite};
use identity::SecretKey;
use node_core::{RoutesTo, join};
use protocol::{Distinct, InvitationKind};

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on_sync(|api, Invite { kind, lifetime_ms }, _| api.create_invitation(kind, lifetime_ms));
}

impl ApiService {
    fn create_invitation(
        &self,
        kind: InvitationKind,
        lifetime_ms: u64,
    ) -> Result<JoinLine, ApiError> {
        let chain = &self.home().chain;
        let ((_, sponsor), ledger) = (self.context.owner_key()?, chain.ledger());
        let is_background_polity = ledger.params().distinct == Distinct::Nodes;
        if is_background_polity
            && (kind == InvitationKind::Owner || self.context.network.addresses().is_empty())
        {
            let message = "nobody can join the polity of the node in the background: it is this \
                           machine's alone, and listens nowhere";
            return Err(ApiError::new(Code::Refused, message)
                .next("found one with others, see: polity found --help"));
        }
        let longest = ledger.params().invitation_lifetime_ms;
        if lifetime_ms == 0 || lifetime_ms > longest {
            return Err(lifetime_too_long(longest));
        }
        let mut seed = [0; 32];
        getrandom::fill(&mut seed)
            .map_err(|error| ApiError::new(Code::Internal, format!("no randomness: {error}")))?;
        // Block time stands still while there are no new blocks. The invitation must not last too
        // long by block time either.
        let now = self.home().clock.now();
        let expires = ledger.next_time(now).after_ms(lifetime_ms);
        let expires = expires.min(ledger.tip().time.after_ms(longest));
        if expires <= now {
            let message = format!("the last block here is of {}", ledger.tip().time);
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
        Ok(join::invite(chain, &sponsor, one_time, kind, expires, peers))
    }
}

/// The requested lifetime of an invitation is 0, or longer than the genesis allows.
fn lifetime_too_long(longest_ms: u64) -> ApiError {
    // Rounded down, so that the suggested lifetime is accepted.
    let (number, unit, short) = match longest_ms {
        86_400_000.. => (longest_ms / 86_400_000, "day", "d"),
        3_600_000.. => (longest_ms / 3_600_000, "hour", "h"),
        _ => (longest_ms, "ms", "ms"),
    };
    let plural = if number == 1 || unit == "ms" { "" } else { "s" };
    let message = format!("an invitation is valid for {number} {unit}{plural} at most here");
    ApiError::new(Code::Refused, message)
        .next(format!("type: polity invite --lifetime {number}{short}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_lifetime_is_shown_as_it_is_typed() {
        for (longest_ms, info, typed) in [
            (604_800_000, "7 days", "--lifetime 7d"),
            (90_000_000, "1 day at most", "--lifetime 1d"),
            (7_200_000, "2 hours", "--lifetime 2h"),
            (1_500, "1500 ms", "--lifetime 1500ms"),
        ] {
            let error = lifetime_too_long(longest_ms);
            assert!(error.message.contains(info), "{}", error.message);
            assert!(error.next.unwrap().ends_with(typed), "{typed}");
        }
    }
}
