//! Finds the networks whose receipts and proofs the user trusts.

use crate::context::Context;
use client::{data::DataDir, failure::Failure, pins, verify::NetworkPins};

pub(crate) fn load_pins(
    genesis: Option<&str>,
    context: &Context<'_>,
) -> Result<NetworkPins, Failure> {
    // A missing data directory is not an error here: the directories are only searched for pinned
    // networks.
    let data = match &context.data {
        Some(_) => vec![context.data()?],
        None => [DataDir::own(), DataDir::embedded()]
            .into_iter()
            .flatten()
            .chain(DataDir::networks()?)
            .collect(),
    };
    pins::load(genesis, &data)
}
