//! A member that adds and removes a machine in every block, so that the ledger forgets the rosters of
//! running jobs.

use super::{Liar, NodeContext};
use identity::{Digest, SecretKey, Signed};
use protocol::{Admission, Block, Consent, Invitation, InvitationKind, Removal, Tx, Voucher};

/// The height after which the node stops if a task has become final, and after which it gives up.
const ACTIVE: u64 = 12;
const GIVES_UP: u64 = 1_100;

pub(super) struct RosterChurner;

impl Liar for RosterChurner {
    fn files(&self, context: &NodeContext<'_>, block: &Block) -> Vec<Tx> {
        let (network, owner, header) = (context.network, context.owner.public(), &block.header);
        if header.height.0 > if context.ledger.final_tasks() > 0 { ACTIVE } else { GIVES_UP } {
            return Vec::new();
        }
        // The key of the machine is also the one-time key of its invitation.
        let key = SecretKey::from_seed(Digest::of("machine", &[&owner.0, &header.beacon.0]).0);
        let (node, expires) = (key.public(), header.time.after_ms(60_000));
        let invitation =
            Invitation { kind: InvitationKind::Machine, key: node, expires, owner: None };
        let admission = Admission {
            invitation: Signed::new(invitation, network, context.owner),
            voucher: Signed::new(Voucher { owner, node, name: "churner".into() }, network, &key),
            consent: Signed::new(Consent { owner }, network, &key),
        };
        vec![
            Tx::Admit(Signed::new(admission, network, &key).into()),
            Tx::Remove(Signed::new(Removal { node }, network, context.owner)),
        ]
    }
}
