//! How a home signs its agreements and proves members while rules and leaders change.

use super::{TASK, World, key, node, world};
use crate::{home::Home, join};
use identity::{Digest, Signed};
use objects::{Cid, Codec};
use protocol::{
    ADOPTION_BLOCKS, Agreed, Agreements, Attempt, Certificate, CommitBatch, Commitment,
    HashedBlock, HashedTx, Height, InvitationKind, Job, Member, OutcomeDigest, PROOF_RULES,
    Removal, Reveal, RevealBatch, RulesAdoption, RulesVote, Salt, Tx, Verification, commitment_of,
    set_digest,
};
use std::sync::{Arc, mpsc};

impl World {
    /// The next block is the last one under the earlier rules. Node 104 belongs to the home's
    /// owner.
    async fn before_adoption() -> Self {
        let world = world(cluster::Config::default().input_bytes).await;
        let vote = RulesVote { rules: PROOF_RULES, issued: world.home.clock.now() };
        let votes = vec![Signed::new(vote, world.home.chain.network(), &key(101))];
        world.block(&[world.admission(104), Tx::Rules(Box::new(RulesAdoption { votes }))]).await;
        for _ in 2..ADOPTION_BLOCKS {
            world.block(&[]).await;
        }
        world
    }

    fn admission(&self, n: u8) -> Tx {
        let (kind, expires) = (InvitationKind::Machine, self.home.clock.now().after_ms(600_000));
        let line = join::invite(&self.home.chain, &key(1), key(n + 100), kind, expires, Vec::new());
        Tx::Admit(Box::new(join::admission(&line, None, &key(n), "1".into()).unwrap()))
    }

    async fn block(&self, txs: &[Tx]) {
        let chain = &self.home.chain;
        let checked: Vec<_> = txs.iter().map(|tx| chain.check(tx).unwrap()).collect();
        let (block, _) = chain.ledger().propose(
            &key(101),
            self.home.clock.now(),
            checked.iter().map(Arc::as_ref),
        );
        assert_eq!(block.txs, txs);
        let (view, payload, signatures) =
            (block.header.height.0, block.header.digest(), Vec::new());
        let mut certificate =
            Certificate { epoch: 0, view, parent_view: view - 1, payload, signatures };
        certificate
            .signatures
            .push((0, key(101).sign(&certificate.signing_bytes(chain.network()))));
        chain.extend(&HashedBlock::new(block), Some(certificate)).await.unwrap();
    }

    /// Node 102 has run the only task of a job.
    fn agreements(&self) -> Agreements {
        let order = self.order(Cid::of(Codec::Raw, b"program"), Cid::of(Codec::DagCbor, b""), 2);
        let job = Job { verification: Verification::SINGLE, ..order.payload };
        let (id, network, task, attempt) = (job.id(), job.network, TASK, Attempt(0));
        let (salt, outcome) = (Salt([7; 16]), OutcomeDigest(Digest([1; 32])));
        let hidden = commitment_of(&node(102), &salt, &outcome);
        let set = set_digest(&id, task, &[Member { node: node(102), attempt, hidden }]);
        let (commitment, reveal) =
            (Commitment { task, attempt, hidden }, Reveal { task, attempt, set, outcome, salt });
        let (sets, first) = (vec![vec![attempt]], Some(node(102)));
        Agreements {
            order: Signed::new(job, network, &key(1)),
            additions: Vec::new(),
            drawn: Height(0),
            commits: vec![CommitBatch::sign(id, vec![commitment], network, &key(102))],
            reveals: vec![RevealBatch::sign(id, vec![reveal], network, &key(102))],
            tasks: vec![Agreed { task, outcome, sets, skipped: Vec::new(), decided: false, first }],
            home: None,
        }
    }

    /// The transactions that a leader submits for these agreements.
    async fn submitted_by(&self, leader: u8, agreements: &Agreements) -> Vec<Tx> {
        let (sender, submitted) = mpsc::channel();
        let mut home = Home { key: key(leader), ..self.home.clone() };
        home.submit = Arc::new(move |tx| {
            sender.send(tx).unwrap();
            Box::pin(async { Ok(()) })
        });
        home.submit_agreements(Box::new(agreements.clone())).await.unwrap();
        submitted.try_iter().collect()
    }
}

#[tokio::test]
async fn waiting_agreements_survive_new_rules_and_the_removal_of_the_leader() {
    let world = World::before_adoption().await;
    let agreements = world.agreements();
    let unsigned = world.submitted_by(104, &agreements).await;
    assert_eq!(unsigned[0].digest(), agreements.unsigned_digest());
    world.block(&[]).await;
    let signed = world.submitted_by(104, &agreements).await;
    assert!(matches!(&signed[..], [Tx::Agree(it)] if it.home.unwrap().by == node(104)));

    let removal = Signed::new(Removal { node: node(104) }, world.home.chain.network(), &key(1));
    world.block(&[Tx::Remove(removal)]).await;
    assert_eq!(world.submitted_by(104, &agreements).await, []);
    // `work` does not know this job, so it would count a refusal as late.
    assert_eq!(world.home.cluster.read_local(|work| work.counts().late).0, 0);
    world.block(&world.submitted_by(101, &agreements).await).await;
    assert!(world.home.chain.ledger().is_final(&agreements.order.payload.id(), TASK));
}

#[tokio::test]
async fn members_need_a_further_block_only_if_the_last_one_of_the_file_does_not_list_them() {
    let world = World::before_adoption().await;
    let chain = &world.home.chain;
    // The number of vouchers, and whether the membership has a block of its own.
    let form = async |n: u8, last: &protocol::Header| {
        let proofs =
            chain.member_proofs(&[node(n)].into(), &[], Some(last)).await.unwrap().unwrap();
        (proofs.vouchers.len(), proofs.membership.map(|it| it.block.is_some()))
    };
    world.block(&[]).await;
    let old = chain.ledger().tip().clone();
    assert_eq!(form(104, &old).await, (1, None));
    world.block(&[]).await;
    let new = chain.ledger().tip().clone();
    world.block(&[world.admission(105)]).await;
    assert_eq!(form(102, &old).await, (0, None), "a founder");
    assert_eq!(form(104, &old).await, (0, Some(true)));
    assert_eq!(form(104, &new).await, (0, Some(false)));
    assert_eq!(form(105, &new).await, (0, Some(true)));
}

#[tokio::test]
async fn validators_and_the_leader_of_the_homes_cluster_check_an_agreement_in_full() {
    // 101 is the validator, 104 another machine of the home's owner, and 103 has another owner.
    for (me, leads, is_taken) in
        [(101, false, false), (104, true, false), (104, false, true), (103, true, true)]
    {
        assert_eq!(takes_forged_agreement(me, leads).await, is_taken, "node {me}, leads: {leads}");
    }
}

async fn takes_forged_agreement(me: u8, leads_cluster: bool) -> bool {
    let world = world(cluster::Config::default().input_bytes).await;
    world.block(&[world.admission(104)]).await;
    let chain = &world.home.chain;
    let certified = |agreements: &Agreements| {
        let tx = HashedTx::new(Tx::Agree(Box::new(agreements.clone())));
        ledger::CheckedTx::certified(Arc::new(tx), chain.network())
    };
    let mut forged = world.agreements();
    forged.reveals[0].statement.signature = key(102).sign(b"something else");
    let checked = certified(&forged).unwrap();
    let block =
        HashedBlock::new(chain.ledger().propose(&key(101), world.home.clock.now(), [&checked]).0);
    chain.set_leads_cluster(leads_cluster);
    let taken = chain.extend_all(&[(&block, None)], Some(node(me))).await;
    assert!(chain.check(&block.txs[0]).is_err(), "the cache does not vouch for it");
    forged.order.signature = key(1).sign(b"something else");
    assert!(certified(&forged).is_err());
    taken.is_ok()
}
