//! Adds the vectors of several sites, with noise, so that only the total becomes known.
//!
//! Every [`Mode`] takes the same steps. Sites and aggregators are indexes into the caller's lists.
//!
//! | step | who | with shares | with ciphertexts |
//! | --- | --- | --- | --- |
//! | [`Aggregator::open`] | aggregators | commit to the verification key | prove a new key |
//! | [`Sum::share`] | sites | split their counters | encrypt their counters |
//! | [`Aggregator::collect`] | aggregators | fix the shares, reveal the key | check the sites, encrypt noise |
//! | [`Aggregator::check`] | aggregators | evaluate the proofs | check the noise |
//! | [`Aggregator::release`] | aggregators | add shares and noise | decrypt their part of the total |
//! | [`Sum::total`] | anybody | adds the parts | checks every proof |
//!
//! The caller must authenticate every message, keep [`Shares::private`] secret, and let a site share
//! only once for each context. Shares are bound to the openings, and an [`Aggregator`] releases once,
//! so nobody gets two totals from them. Decision 65 has the reasons.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod aggregator;
mod checked;
mod discrete_log;
mod error;
mod message;
mod noise;
mod plain;
mod proved;
mod sum;
#[cfg(test)]
mod tests;
mod total;

pub use aggregator::Aggregator;
pub use error::{Error, Fault};
pub use noise::{Scale, interval, interval95};
pub use sum::{Counter, Mode, Parameters, Share, Shares, Sum};
pub use total::{LeftOut, Total, Transcript};
