//! A node that sends transactions of an owner who does not exist, as a member and as a stranger. The
//! ledger cannot refuse them for good, because that owner might still be admitted.

use super::{Liar, NodeContext};
use identity::{Digest, PublicKey, SecretKey, Signed};
use protocol::{
    Admission, Block, Consent, Endorsement, Invitation, InvitationKind, Tx, TxPool, Voucher,
};

/// The blocks after which the node floods. The first flood has expired before the second.
const HEIGHTS: [u64; 2] = [1, 2 * TxPool::PARKED_BLOCKS];

pub(super) struct Flooder;

/// The key that signs the flood, and under which liars connect as strangers.
pub(crate) fn stranger() -> SecretKey {
    SecretKey::from_seed(Digest::of("stranger", &[]).0)
}

impl Liar for Flooder {
    fn files(&self, context: &NodeContext<'_>, block: &Block) -> Vec<Tx> {
        if !HEIGHTS.contains(&block.header.height.0) {
            return Vec::new();
        }
        let key = stranger();
        (0..TxPool::PARKED.txs * 5 / 4).map(|number| endorsement(context, &key, number)).collect()
    }

    fn files_as_stranger(&self, context: &NodeContext<'_>, block: &Block) -> Vec<Tx> {
        if !HEIGHTS.contains(&block.header.height.0) {
            return Vec::new();
        }
        let (key, network) = (stranger(), context.network);
        let (me, expires) = (key.public(), block.header.time.after_ms(60_000));
        let (node, one_time) = (SecretKey::from_seed([201; 32]), SecretKey::from_seed([202; 32]));
        let kind = InvitationKind::Machine;
        let invitation = Invitation { kind, key: one_time.public(), expires, owner: None };
        let voucher = Voucher { owner: me, node: node.public(), name: "stranger".into() };
        let admission = Admission {
            invitation: Signed::new(invitation, network, &key),
            voucher: Signed::new(voucher, network, &one_time),
            consent: Signed::new(Consent { owner: me }, network, &node),
        };
        let admission = Tx::Admit(Box::new(Signed::new(admission, network, &one_time)));
        vec![admission, endorsement(context, &key, usize::MAX)]
    }
}

fn endorsement(context: &NodeContext<'_>, key: &SecretKey, number: usize) -> Tx {
    let parts: [&[u8]; 2] = [&context.ledger.tip().beacon.0, &(number as u64).to_be_bytes()];
    let owner = PublicKey(Digest::of("nobody", &parts).0);
    Tx::Second(Signed::new(Endorsement { owner }, context.network, key))
}
