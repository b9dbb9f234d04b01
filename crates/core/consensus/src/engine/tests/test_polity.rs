//! A founded polity with the real ledger, and transactions for it.

use super::{
    ledger_application::{Behaviour, LedgerApplication},
    world::{Scenario, World},
};
use crate::{Config, Settings, tests::Chain};
use identity::{Digest, NetworkId, PublicKey, SecretKey, Signed};
use ledger::Ledger;
use objects::{Cid, Codec};
use protocol::{
    Accusation, Admission, Block, Consent, Contradiction, Endorsement, Founder, Genesis,
    Invitation, InvitationKind, Job, Limits, Params, Placement, Time, Tx, Verification, VotePair,
    Voucher,
};
use std::sync::Arc;

/// Owners that each run one validator, in the order of the validators.
pub(super) struct TestPolity {
    pub(super) genesis: Genesis,
    owners: Vec<SecretKey>,
    pub(super) nodes: Vec<SecretKey>,
}

/// A key that is unique for its name and number.
fn secret(name: &str, number: u64) -> SecretKey {
    SecretKey::from_seed(Digest::of(name, &[&number.to_be_bytes()]).0)
}

impl TestPolity {
    pub(super) fn found(validators: usize) -> Arc<Self> {
        let mut nodes: Vec<_> = (0..validators as u64).map(|n| secret("a node", n)).collect();
        nodes.sort_by_key(SecretKey::public);
        let owners: Vec<_> = (0..validators as u64).map(|n| secret("an owner", n)).collect();
        let founder = |(owner, node): (&SecretKey, &SecretKey)| {
            let name = format!("founder of {}", node.public().short());
            let founder = Founder { node: node.public(), name, addresses: Vec::new() };
            Signed::new(founder, NetworkId::FOUNDING, owner)
        };
        let founders = owners.iter().zip(&nodes).map(founder).collect();
        let params = Params::default();
        let genesis = Genesis::found("liars".into(), Time(1), founders, validators, params);
        Arc::new(Self { genesis: genesis.expect("a genesis"), owners, nodes })
    }

    /// Validators with the real ledger, each with its own behaviour.
    pub(super) fn scenario(
        self: &Arc<Self>,
        behaviour: impl Fn(usize) -> Behaviour + 'static,
    ) -> Scenario {
        let (network, header) = (self.clone(), Ledger::genesis(&self.genesis).tip().clone());
        Scenario {
            settings: Settings::of(&self.genesis),
            keys: self.nodes.clone(),
            chain: Box::new(move |key| Chain::after(key.public(), header.clone())),
            app: Box::new(move |index, chain| {
                let key = network.nodes[index].clone();
                Arc::new(LedgerApplication::new(&network.genesis, key, chain, behaviour(index)))
            }),
            config: Config::default(),
            tampers: Vec::new(),
            twins: Vec::new(),
        }
    }

    /// Honest validators with the real ledger.
    pub(super) fn honest(self: &Arc<Self>) -> Scenario {
        self.scenario(|_| Behaviour::default())
    }

    pub(super) fn owner(&self, index: usize) -> PublicKey {
        self.owners[index].public()
    }

    /// An owner admits a new owner, whose key depends on `number`.
    pub(super) fn admission(&self, sponsor: usize, number: u64) -> Tx {
        let sponsor = &self.owners[sponsor];
        let (owner, node) = (secret("a new owner", number), secret("a new node", number));
        let (one_time, network) = (secret("an invitation", number), self.genesis.network());
        let kind = InvitationKind::Owner;
        let expires = Time(self.genesis.params.invitation_lifetime_ms);
        let invitation = Invitation { kind, key: one_time.public(), expires, owner: None };
        let name = format!("owner {number}");
        let voucher = Voucher { owner: owner.public(), node: node.public(), name };
        let admission = Admission {
            invitation: Signed::new(invitation, network, sponsor),
            voucher: Signed::new(voucher, network, &owner),
            consent: Signed::new(Consent { owner: owner.public() }, network, &node),
        };
        Tx::Admit(Box::new(Signed::new(admission, network, &one_time)))
    }

    /// Another owner endorses the owner of [`TestPolity::admission`].
    pub(super) fn endorsement(&self, by: usize, number: u64) -> Tx {
        let by = &self.owners[by];
        let owner = secret("a new owner", number).public();
        Tx::Second(Signed::new(Endorsement { owner }, self.genesis.network(), by))
    }

    /// The first owner orders a job whose draw uses the beacon of the next block.
    pub(super) fn sealed_order(&self, number: u64) -> Tx {
        let network = self.genesis.network();
        let job = Job {
            network,
            home: self.nodes[0].public(),
            program: Cid::of(Codec::Raw, b"program"),
            table: Cid::of(Codec::DagCbor, b"table"),
            tasks: 4,
            engine: Digest::of("an engine", &[]),
            seed: Digest::of("a seed", &[&number.to_be_bytes()]),
            limits: Limits::default(),
            placement: Placement::Sealed,
            verification: Verification { k: 2, n: 3 },
            issued: Time(1),
            expires: Time(self.genesis.params.job_lifetime_ms),
            nonce: Digest::of("a nonce", &[&number.to_be_bytes()]),
            terms: protocol::Scheduling::default(),
            kind: protocol::Kind::Sweep,
            owner: None,
            command: None,
        };
        Tx::Order(Box::new(Signed::new(job, network, &self.owners[0])))
    }

    /// A validator reports evidence from the engine to the ledger.
    pub(super) fn accusation(&self, by: usize, pair: VotePair) -> Tx {
        let (against, contradiction) = (pair.first.by, Contradiction::Votes(pair));
        let accusation = Accusation { against, contradiction, issued: Time(1), job: None };
        let signed = Signed::new(accusation, self.genesis.network(), &self.nodes[by]);
        Tx::Accuse(Box::new(signed))
    }

    /// The ledger that follows from these final blocks alone.
    pub(super) fn replay<'a>(&self, blocks: impl IntoIterator<Item = &'a Block>) -> Ledger {
        blocks.into_iter().fold(Ledger::genesis(&self.genesis), |ledger, block| {
            ledger.apply_final(block).expect("final blocks apply").0
        })
    }
}

/// Admits and endorses new owners. Each transaction is submitted at one honest validator, and must
/// become final at all of them.
pub(super) async fn work(
    world: &World,
    polity: &TestPolity,
    honest: &[usize],
    numbers: std::ops::Range<u64>,
) {
    for number in numbers {
        let at = |turn: usize| honest[(number as usize + turn) % honest.len()];
        let digest = world.validators[at(0)].submit_tx(polity.admission(at(1), number));
        world.wait_for_tx(honest, digest).await;
        let digest = world.validators[at(1)].submit_tx(polity.endorsement(at(2), number));
        world.wait_for_tx(honest, digest).await;
    }
}

/// All of four validators except these.
pub(super) fn others(liars: &[usize]) -> Vec<usize> {
    (0..4).filter(|index| !liars.contains(index)).collect()
}
