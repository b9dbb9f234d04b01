//! Two of four validators recover the ledger.

use super::{checkpoints::offer, key};
use crate::{
    chain::{Chain, Config, OpenRecovery, RecoveryExchange},
    clock::SystemClock,
};
use futures::FutureExt;
use identity::{NetworkId, Signed};
use protocol::{Founder, Genesis, HashedBlock, Params, Time};
use sim::{log::MemoryLog, streams::Mesh};
use std::sync::Arc;

/// Five founders with the nodes 101 to 105, of which the first four are validators.
fn genesis() -> Genesis {
    let founder = |n: u8| {
        let founder =
            Founder { node: key(100 + n).public(), name: n.to_string(), addresses: vec![] };
        Signed::new(founder, NetworkId::FOUNDING, &key(n))
    };
    Genesis::found("fire".into(), Time(1), (1..=5).map(founder).collect(), 4, Params::default())
        .unwrap()
}

struct Member {
    chain: Chain,
    log: Arc<MemoryLog>,
    exchange: RecoveryExchange,
}

impl Member {
    async fn start(mesh: &Mesh, node: u8) -> Self {
        let (log, streams) = (Arc::new(MemoryLog::new()), mesh.node(key(node).public()));
        let chain = Chain::open(genesis(), log.clone(), &Config::default()).await.unwrap();
        offer(&chain, streams.clone());
        let exchange = RecoveryExchange::new(chain.clone(), streams, key(node));
        let mut running = exchange.clone().run(Arc::new(SystemClock::default())).boxed();
        // The first poll registers the protocol.
        assert!((&mut running).now_or_never().is_none());
        tokio::spawn(running);
        Self { chain, log, exchange }
    }

    /// Agrees that one node continues the ledger.
    async fn agree(&self, validator: u8) -> OpenRecovery {
        let ledger = self.chain.ledger();
        let recovery = ledger.recovery(vec![key(validator).public()]);
        self.exchange.agree(OpenRecovery::unsigned(recovery, &ledger)).await.unwrap()
    }

    async fn epoch(&self) -> u64 {
        self.exchange.list().await.unwrap();
        self.chain.ledger().epoch()
    }
}

#[tokio::test]
async fn of_two_proposals_only_the_one_with_both_signatures_is_followed_and_only_by_hand() {
    let mesh = Mesh::new();
    let (one, two) = (Member::start(&mesh, 101).await, Member::start(&mesh, 102).await);
    let follower = Member::start(&mesh, 105).await;
    assert!(!one.agree(101).await.has_enough_signatures());
    assert!(!two.agree(102).await.has_enough_signatures());
    assert!(!follower.agree(102).await.has_enough_signatures(), "only validators sign");
    assert_eq!(follower.exchange.list().await.unwrap().len(), 2);

    let agreed = two.agree(101).await;
    assert_eq!([one.epoch().await, two.epoch().await, follower.epoch().await], [1, 1, 0]);
    assert_eq!(follower.chain.recovery_to_report(), Some(agreed.recovery.id()));
    follower.agree(101).await;
    assert_eq!(
        (follower.chain.ledger(), follower.chain.recovery_to_report()),
        (one.chain.ledger(), None)
    );
    assert_eq!(mesh.offences(), []);
}

#[tokio::test]
async fn a_validator_never_votes_while_its_signature_counts() {
    let mesh = Mesh::new();
    let (one, two) = (Member::start(&mesh, 101).await, Member::start(&mesh, 102).await);
    assert!(one.chain.begin_voting());
    let engine = async {
        let mut changes = one.chain.recovery_changes();
        changes.wait_for(|state| state.agreed.is_some()).await.unwrap();
        assert!(two.exchange.list().await.unwrap().is_empty(), "its engine still runs");
        one.chain.end_voting();
    };
    tokio::join!(one.agree(101), engine);
    assert_eq!(two.exchange.list().await.unwrap().len(), 1);
    let restarted = Chain::open(genesis(), one.log.clone(), &Config::default()).await.unwrap();
    assert!(!restarted.begin_voting());

    // The lost validators return and make a block, so the recovery can never take place.
    let (block, _) = restarted.ledger().propose(&key(103), Time(2), &[]);
    restarted.extend(&HashedBlock::new(block), None).await.unwrap();
    assert!(restarted.begin_voting());
}
