//! Finds the networks whose receipts and proofs the user trusts.

use crate::context::Context;
use client::{data::DataDir, failure::Failure, pins, verify::NetworkPins};

pub(crate) fn load_pins(
    genesis: Option<&str>,
    context: &Context<'_>,
) -> Result<NetworkPins, Failure> {
    pins::load(genesis, &data_dirs(context)?)
}

/// The data directories of all the user's networks. They need not exist.
pub(crate) fn data_dirs(context: &Context<'_>) -> Result<Vec<DataDir>, Failure> {
    Ok(match &context.data {
        Some(_) => vec![context.data()?],
        None => [DataDir::own(), DataDir::embedded()]
            .into_iter()
            .flatten()
            .chain(DataDir::networks()?)
            .collect(),
    })
}
