//! Validators that hand over to others.

#![allow(clippy::unwrap_used)]

use crate::support::{Network, within_timeout};
use consensus::{Anchor, EarlierEpoch, Event, Settings};
use protocol::Height;

const LAST: u64 = 6;

/// Five nodes of which the first four are validators, and the settings with which the last one
/// replaces the fourth after the epoch.
async fn ended() -> (Network, Settings) {
    let mut network = Network::new(5);
    let all = network.settings.validators.clone();
    network.settings.validators = all[..4].to_vec();
    for index in 0..4 {
        network.chains[index].end_at(LAST);
        network.chains[index].want_up_to(LAST);
        network.start(index);
    }
    // Some of these transactions come too late for the epoch.
    for number in 0..20 {
        network.submit(number as usize % 4, number);
    }
    for chain in &network.chains[..4] {
        within_timeout("the epoch ends", chain.reaches(LAST)).await;
    }
    let blocks = network.chains[0].blocks();
    let last = blocks.last().unwrap();
    let certificate = last.certificate.clone().expect("the last block of an epoch is certified");
    let next = Settings {
        validators: [&all[..3], &all[4..]].concat(),
        earlier: vec![EarlierEpoch {
            last: Height(LAST),
            validators: network.settings.validators.clone(),
            is_recovered: false,
        }],
        anchor: Some(Anchor::Block(
            Box::new(last.block.as_ref().clone().into_block()),
            certificate,
        )),
        ..network.settings.clone()
    };
    // As a node that follows the chain, it has all blocks.
    network.chains[4].copy(&blocks);
    (network, next)
}

#[tokio::test(flavor = "multi_thread")]
async fn other_validators_continue_the_chain_where_the_epoch_ended() {
    let (mut network, next) = ended().await;
    for index in 0..4 {
        network.stop(index).await;
        assert_eq!(network.chains[index].height(), LAST, "nobody went beyond the end");
    }
    network.settings = next;
    for index in [0, 1, 2, 4] {
        network.chains[index].end_at(1_000);
        network.start(index);
    }
    let digest = network.submit(4, 100);
    network.wait_for_all(&[0, 1, 2, 4], digest).await;
    // A validator of this epoch returns from its journals.
    network.stop(4).await;
    network.try_start(4, true).unwrap();
    let digest = network.submit(4, 101);
    network.wait_for_all(&[0, 1, 2, 4], digest).await;
    for index in [0, 1, 2, 4] {
        network.stop(index).await;
    }
    network.assert_one_chain();
    let later = network.chains[4].blocks().split_off(LAST as usize);
    let certified = later.iter().filter_map(|entry| entry.certificate.as_ref());
    for certificate in certified {
        assert_eq!(certificate.epoch, 1);
        certificate.verify(network.settings.network, &network.settings.validators).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_validator_that_missed_the_end_of_the_epoch_is_told() {
    let (mut network, next) = ended().await;
    for index in 0..3 {
        network.stop(index).await;
    }
    // The fourth still votes in the first epoch.
    network.settings = next;
    for index in [0, 1, 2, 4] {
        network.chains[index].end_at(1_000);
        network.start(index);
    }
    let digest = network.submit(0, 100);
    network.wait_for_all(&[0, 1, 2, 4], digest).await;
    let events = network.events[3].as_mut().unwrap();
    let told = within_timeout("it is told", async {
        while !matches!(events.recv().await.unwrap(), Event::LaterEpoch(_)) {}
    });
    told.await;
    assert_eq!(network.mesh.offences(), [], "nobody is blamed");
    network.stop_all_and_check().await;
}
