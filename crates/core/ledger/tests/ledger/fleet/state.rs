//! The part of the state about fleets: its root, and its checkpoints.

use super::{COMPLETED, FAILED, command, grant, polity, undo};
use crate::fixture::{Polity, key};
use identity::canonical;
use ledger::Ledger;
use protocol::{
    RULES, Tx,
    fleet::{Action, Command, DeviceCount, Halt, PauseCause},
};
use std::collections::BTreeSet;

/// The state root after an empty first block, from a version that knows no fleets.
const ROOT_OF_RULES_4: &str = "ft3okzofqedlqwfv3f4lxspoewzzexlc4au4ojhctvthdfpvv5jq";

fn has_fleet(ledger: &Ledger) -> bool {
    canonical::encode(ledger).windows(5).any(|bytes| bytes == b"fleet")
}

#[test]
fn a_state_without_fleet_has_the_root_and_the_bytes_of_older_versions() {
    let mut polity = polity();
    let chain = polity.chain(None, 1, grant(31));
    let mut untouched = Polity { genesis: polity.genesis.clone(), ledger: polity.ledger.clone() };
    assert!(!has_fleet(&polity.ledger));
    polity.take(polity.revocation(1, &chain));
    untouched.block(vec![]);
    assert!(has_fleet(&polity.ledger));
    assert_ne!(polity.ledger.tip().state_root, untouched.ledger.tip().state_root);
    let expired = chain.last().payload.until.after_ms(1);
    polity.block_at(expired, vec![]);
    assert!(!has_fleet(&polity.ledger));

    let mut old = Polity::with(|params| params.rules = 4);
    old.block(vec![]);
    assert_eq!(old.ledger.tip().state_root.to_string(), ROOT_OF_RULES_4);
}

#[test]
fn the_root_covers_every_statement() {
    let mut polity = polity();
    let job = polity.give(Command { waves: vec![3], ..command(&[106, 107, 108, 109]) });
    polity.take(polity.start(job, 106));
    // The state counts the bytes of transactions, so only those of equal length show a gap.
    let txs = [
        polity.start(job, 107),
        polity.start(job, 108),
        polity.record(job, 106, COMPLETED),
        polity.record(job, 106, FAILED),
        polity.control(job, 101, Action::Pause(PauseCause::Requested)),
        polity.control(job, 101, Action::OpenNextWave),
        polity.labels_tx(106, 1, &[("site", "lab1")]),
        polity.labels_tx(106, 1, &[("site", "lab2")]),
        polity.edge(1, 41, Some(106), polity.time()),
        polity.edge(1, 41, Some(107), polity.time()),
        polity.revocation(1, &polity.chain(None, 1, grant(31))),
        polity.revocation(1, &polity.chain(None, 1, grant(32))),
        polity.order_tx(1, polity.fleet_job(command(&[106]))),
        polity.order_tx(1, polity.fleet_job(command(&[107]))),
    ];
    let root = |tx: &Tx| {
        let (block, _) =
            polity.ledger.propose(&key(101), polity.time(), &[polity.checked(tx.clone())]);
        assert_eq!(block.txs.len(), 1);
        block.header.state_root
    };
    assert_eq!(txs.iter().map(root).collect::<BTreeSet<_>>().len(), txs.len());
}

#[test]
fn a_node_goes_on_from_a_checkpoint_in_the_middle_of_a_command() {
    let mut polity = Polity::with(|params| (params.rules, params.checkpoint_blocks) = (RULES, 16));
    let edges = (41..=44).map(|device| polity.edge(1, device, Some(101), polity.time()));
    polity.block(edges.chain([polity.labels_tx(101, 1, &[("site", "lab1")])]).collect());
    let parent = polity.chain(None, 1, grant(31));
    let [revoked, chain] = [32, 33].map(|holder| polity.chain(Some(&parent), 31, grant(holder)));
    polity.block(vec![polity.revocation(1, &revoked), polity.edge(1, 44, None, polity.time())]);
    let (grants, pause_on) = (vec![chain], Some(DeviceCount::Devices(1)));
    let command = Command { grants, pause_on, undo: Some(undo()), ..command(&[101, 41, 42, 43]) };
    let job = polity.place(33, polity.fleet_job(command));
    polity.run(job, 101, COMPLETED);
    polity.run(job, 41, FAILED);
    polity.act(job, Action::Resume);
    polity.take(polity.start(job, 42));
    polity.place(1, polity.rerun_job(job, &[41]));
    while !polity.ledger.is_checkpoint() {
        polity.block(vec![]);
    }
    let checkpoint = polity.ledger.checkpoint().unwrap();
    let ledger = Ledger::from_checkpoint(&checkpoint, polity.ledger.tip().clone()).unwrap();
    assert_eq!(ledger, polity.ledger);
    let mut new = Polity { genesis: polity.genesis.clone(), ledger };
    for polity in [&mut polity, &mut new] {
        polity.take(polity.record(job, 42, COMPLETED));
        polity.place(1, polity.rollback_job(job, &[42, 101]));
        assert_eq!(polity.status(job).rollout.halt, Some(Halt::Cancelled));
    }
    assert_eq!(new.ledger.tip(), polity.ledger.tip());
}
