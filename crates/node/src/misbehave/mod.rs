//! Nodes that misbehave on purpose, for demonstrations and tests.
//!
//! The worker, the proposer and the home each ask a trait at the places where a node could cheat:
//! [`FaultInjection`], [`Proposing`] and [`HomeFaultInjection`]. Only a network that was founded as
//! a demonstration allows any misbehaviour.

mod censor;
mod cheaper_model;
mod copied;
mod false_accuser;
mod forfeiter;
mod lie;
mod lossy;
mod paced;
mod selective;
mod silent;
mod slow;
mod spoiler;
mod two_commitments;
mod two_sets;
mod unopened_reveal;
mod withholding;
mod wrong_result;

pub(crate) use false_accuser::accuse_falsely;

use anyhow::bail;
use identity::SecretKey;
use lie::Liar;
use node_core::{
    chain::{Fair, Proposing},
    home::{HomeFaultInjection, HonestHome},
    messenger::MessageLoss,
    worker::{FaultInjection, Honest, UnrevealedOutputs},
};
use node_datasets::Fault;
use protocol::Genesis;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use storage::Store;
use wrong_result::WrongResult;

/// How a node misbehaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Misbehaviour {
    /// Claims a wrong outcome for its first replica and for every third task, and rules wrongly on
    /// every third task.
    WrongResult,
    /// Claims for some tasks the same wrong outcome as all colluding nodes, and rules on disputes
    /// in the same way.
    Colluding,
    /// Claims a wrong outcome where no other node runs the task.
    Selective,
    /// Runs one task of a job, and claims its outcome for all others.
    Copied,
    /// Runs language models with half of their layers.
    CheaperModel,
    /// Accepts replicas and never answers.
    Silent,
    /// Delays its commitments.
    Slow,
    /// Takes a second for each task, two at a time, without using the processor.
    Paced,
    /// Commits twice to every replica.
    TwoCommitments,
    /// Reveals another outcome than the one that it committed to.
    UnopenedReveal,
    /// Accuses honest nodes.
    FalseAccuser,
    /// Never proposes a block, and so withholds its part of the beacon.
    Forfeiter,
    /// Proposes invalid blocks.
    Spoiler,
    /// Never proposes the transactions of one founder.
    Censor,
    /// As a home, shows the replicas of one task different sets of commitments.
    TwoSets,
    /// As a home, shows some nodes no set, and skips them as if they were lost.
    Withholding,
    /// Loses a random tenth of the messages between homes and workers, of every kind.
    Lossy,
    /// As a site, shares a counter above its bound.
    OutOfRangeShare,
    /// As an aggregator, signs a corrupt part of the total.
    LyingAggregator,
    /// As an aggregator, takes the shares and releases nothing.
    VanishingAggregator,
}

/// Refuses misbehaviour in a network that is not a demonstration.
///
/// # Errors
/// A message for the user that names the setting.
pub(crate) fn check(misbehaviour: Option<Misbehaviour>, genesis: &Genesis) -> anyhow::Result<()> {
    if misbehaviour.is_some() && !genesis.params.demonstration {
        bail!(
            "config.toml says misbehave, which only a network founded as a demonstration allows; \
             remove that line"
        );
    }
    Ok(())
}

/// The behaviour of this node as a worker.
pub(crate) fn fault_injection(
    misbehaviour: Option<Misbehaviour>,
    key: &SecretKey,
    store: &Store,
    unrevealed: &Arc<UnrevealedOutputs>,
) -> Arc<dyn FaultInjection> {
    let Some(misbehaviour) = misbehaviour else { return Arc::new(Honest) };
    tracing::warn!(?misbehaviour, "this node misbehaves on purpose");
    let liar = Liar::new(key.public(), store.clone(), unrevealed.clone());
    match misbehaviour {
        Misbehaviour::WrongResult => Arc::new(WrongResult::alone(liar)),
        Misbehaviour::Colluding => Arc::new(WrongResult::colluding(liar)),
        Misbehaviour::Selective => Arc::new(selective::Selective(liar)),
        Misbehaviour::Copied => Arc::new(copied::Copied::default()),
        Misbehaviour::CheaperModel => Arc::new(cheaper_model::CheaperModel),
        Misbehaviour::Silent => Arc::new(silent::Silent),
        Misbehaviour::Slow => Arc::new(slow::Slow),
        Misbehaviour::Paced => Arc::new(paced::Paced::new()),
        Misbehaviour::TwoCommitments => Arc::new(two_commitments::TwoCommitments),
        Misbehaviour::UnopenedReveal => Arc::new(unopened_reveal::UnopenedReveal),
        // These nodes do not misbehave as workers.
        Misbehaviour::FalseAccuser
        | Misbehaviour::Forfeiter
        | Misbehaviour::Spoiler
        | Misbehaviour::Censor
        | Misbehaviour::Lossy
        | Misbehaviour::OutOfRangeShare
        | Misbehaviour::LyingAggregator
        | Misbehaviour::VanishingAggregator
        | Misbehaviour::TwoSets
        | Misbehaviour::Withholding => Arc::new(Honest),
    }
}

/// The behaviour of this node as a validator that proposes blocks.
pub(crate) fn proposing(
    misbehaviour: Option<Misbehaviour>,
    key: &SecretKey,
    genesis: &Genesis,
) -> Arc<dyn Proposing> {
    match misbehaviour {
        Some(Misbehaviour::Forfeiter) => Arc::new(forfeiter::Forfeiter),
        Some(Misbehaviour::Spoiler) => Arc::new(spoiler::Spoiler),
        Some(Misbehaviour::Censor) => Arc::new(censor::Censor::new(key.public(), genesis)),
        _ => Arc::new(Fair),
    }
}

/// The behaviour of this node as a home towards the workers of its jobs.
pub(crate) fn hosting(misbehaviour: Option<Misbehaviour>) -> Arc<dyn HomeFaultInjection> {
    match misbehaviour {
        Some(Misbehaviour::TwoSets) => Arc::new(two_sets::TwoSets),
        Some(Misbehaviour::Withholding) => Arc::new(withholding::Withholding),
        _ => Arc::new(HonestHome),
    }
}

/// The behaviour of this node in questions about datasets.
pub(crate) fn in_questions(misbehaviour: Option<Misbehaviour>) -> Option<Fault> {
    match misbehaviour? {
        Misbehaviour::OutOfRangeShare => Some(Fault::OutOfRangeShare),
        Misbehaviour::LyingAggregator => Some(Fault::LyingAggregator),
        Misbehaviour::VanishingAggregator => Some(Fault::VanishingAggregator),
        _ => None,
    }
}

/// The messages that this node drops.
pub(crate) fn message_loss(misbehaviour: Option<Misbehaviour>) -> MessageLoss {
    match misbehaviour {
        Some(Misbehaviour::Lossy) => lossy::random_loss(),
        _ => Arc::new(|_| false),
    }
}
