//! Transactions that only burden the validators.

use crate::{
    polity::{Polity, now},
    txs::{Kind, Signers},
};
use bytes::Bytes;
use identity::{Digest, NetworkId, PublicKey, SecretKey, Signed, canonical};
use protocol::{
    Admission, ChainRequest, Consent, Genesis, Invitation, InvitationKind, Job, Tx, Voucher,
    fleet::{EdgeVoucher, FleetTx, Grant, GrantChain, Permission, Revocation},
    limits,
};
use std::collections::BTreeSet;

const LIFETIME_MS: u64 = 1_800_000;
const MANY_RIGHTS: usize = 20_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Junk {
    MillionTasks,
    /// An agreement on one task of an order that declares a million.
    OneOfMillion,
    Admission,
    Voucher,
    Revocation,
    ManyRights,
    UnknownOwner,
    BadSignature,
}

impl Junk {
    /// The kinds that apply until the member's quota is used up.
    pub(crate) const VALID: [Self; 5] =
        [Self::MillionTasks, Self::OneOfMillion, Self::Admission, Self::Voucher, Self::Revocation];
    pub(crate) const INVALID: [Self; 3] =
        [Self::ManyRights, Self::UnknownOwner, Self::BadSignature];
}

/// Signs junk as one owner, who need not be a member.
pub(crate) struct JunkSigner {
    network: NetworkId,
    signers: Signers,
    owner: SecretKey,
    node: PublicKey,
    /// Made once, because the sender shares the machine with the nodes.
    many_rights: Bytes,
}

impl JunkSigner {
    pub(crate) fn new(polity: &Polity, genesis: &Genesis, owner: u32) -> anyhow::Result<Self> {
        let (network, node) = (genesis.network(), polity.node(owner).public());
        let (signers, owner) = (Signers::new(polity, genesis)?, polity.owner(owner));
        let signer = Self { network, signers, owner, node, many_rights: Bytes::new() };
        let rights = (0..MANY_RIGHTS).map(|number| format!("write:n{number}").parse());
        let many_rights = encode(signer.revocation(rights.collect::<Result<_, _>>()?, 0)?);
        Ok(Self { many_rights, ..signer })
    }

    /// A request that submits a transaction. Each number gives another one.
    pub(crate) fn request(&self, junk: Junk, number: usize) -> anyhow::Result<Bytes> {
        let Self { network, owner, .. } = self;
        let order = |kind, key: &SecretKey| {
            let order = self.signers.order(kind, number, (now()?, LIFETIME_MS))?;
            anyhow::Ok(Signed::new(Job { tasks: limits::TASKS, ..order.payload }, *network, key))
        };
        Ok(encode(match junk {
            Junk::ManyRights => return Ok(self.many_rights.clone()),
            Junk::MillionTasks => Tx::Order(order(Kind::Order, owner)?.into()),
            Junk::OneOfMillion => {
                Tx::Agree(self.signers.agreements(order(Kind::Agree, owner)?)?.into())
            }
            Junk::UnknownOwner => Tx::Order(order(Kind::Order, &key("owner", number))?.into()),
            Junk::BadSignature => {
                let mut order = order(Kind::Order, owner)?;
                order.payload.tasks -= 1;
                Tx::Order(order.into())
            }
            Junk::Admission => self.admission(number)?,
            Junk::Voucher => {
                let (device, node) = (key("device", number).public(), Some(self.node));
                let voucher = EdgeVoucher { device, node, labels: [].into(), issued: now()? };
                FleetTx::Edge(Signed::new(voucher, *network, owner)).into()
            }
            Junk::Revocation => self.revocation([Permission::Read].into(), number)?,
        }))
    }

    fn admission(&self, number: usize) -> anyhow::Result<Tx> {
        let (one_time, node) = (key("invitation", number), key("node", number));
        let (kind, expires) = (InvitationKind::Machine, now()?.after_ms(LIFETIME_MS));
        let invitation = Invitation { kind, key: one_time.public(), expires, owner: None };
        let owner = self.owner.public();
        let voucher = Voucher { owner, node: node.public(), name: "junk".into() };
        let admission = Admission {
            invitation: Signed::new(invitation, self.network, &self.owner),
            voucher: Signed::new(voucher, self.network, &one_time),
            consent: Signed::new(Consent { owner }, self.network, &node),
        };
        Ok(Tx::Admit(Signed::new(admission, self.network, &one_time).into()))
    }

    /// Revokes a grant that passes on all rights of its parent.
    fn revocation(&self, may: BTreeSet<Permission>, number: usize) -> anyhow::Result<Tx> {
        let (key, issued) = (key("holder", number), now()?);
        let (holder, until) = (key.public(), issued.after_ms(LIFETIME_MS));
        let grant = Grant {
            holder,
            may,
            labels: [].into(),
            issued,
            until,
            parent: None,
            limits: Default::default(),
        };
        let first = Signed::new(grant.clone(), self.network, &self.owner);
        let second = Grant { parent: Some(Grant::id(&first)), ..grant };
        let chain = GrantChain::try_from(vec![first, Signed::new(second, self.network, &key)])?;
        Ok(FleetTx::Revoke(Signed::new(Revocation { chain }, self.network, &self.owner)).into())
    }
}

fn key(purpose: &str, number: usize) -> SecretKey {
    SecretKey::from_seed(Digest::of("junk", &[purpose.as_bytes(), &number.to_be_bytes()]).0)
}

fn encode(tx: Tx) -> Bytes {
    canonical::encode(&ChainRequest::Submit(Box::new(tx))).into()
}
