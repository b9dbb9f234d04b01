//! What a licence for a service costs, and the order that buys one.

use super::require;
use crate::{
    Error, Time,
    accounts::Amount,
    fleet::{Grant, GrantLimits, Labels, Permission},
    is_printable,
};
use identity::{Digest, PublicKey, canonical};
use serde::{Deserialize, Serialize};

const MAX_TERMS_BYTES: usize = 1_000;
/// Two years. The seller stores counts and revocations for as long as a licence lasts.
const MAX_MINUTES: u32 = 731 * 24 * 60;

/// The published prices of a service, in the unit of its owner's accounts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Cost {
    pub call: Amount,
    /// For 2³⁰ bytes in the bodies of requests and answers.
    pub gib: Amount,
    /// For each minute that the licence lasts.
    pub minute: Amount,
    /// Whether offline licences are for sale.
    pub offline: bool,
    /// How and when to pay, for people.
    pub terms: String,
}

/// A buyer's order. The debt and the licence both follow from it, so repeating it changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LicenceOrder {
    pub buyer: PublicKey,
    pub seller: PublicKey,
    /// The one node that may fill the order.
    pub node: PublicKey,
    pub service: String,
    pub limits: GrantLimits,
    pub time: Time,
    pub minutes: u32,
    pub cost: Cost,
}

impl Cost {
    /// # Errors
    /// If nothing has a price, or the terms are not a short line of text.
    pub fn check(&self) -> Result<(), Error> {
        require(![self.call, self.gib, self.minute].iter().all(Amount::is_zero), || {
            "its cost needs a price for call, gib or minute".into()
        })?;
        require(self.terms.len() <= MAX_TERMS_BYTES && self.terms.chars().all(is_printable), || {
            format!("its payment terms must be one line of at most {MAX_TERMS_BYTES} bytes")
        })
    }
}

impl LicenceOrder {
    pub fn id(&self) -> Digest {
        Digest::of("polity licence order", &[&canonical::encode(self)])
    }

    /// The licence that the seller signs.
    pub fn grant(&self) -> Grant {
        Grant {
            holder: self.buyer,
            may: [Permission::Call(self.service.clone())].into(),
            labels: Labels::new(),
            issued: self.time,
            until: self.time.after_ms(u64::from(self.minutes) * 60_000),
            parent: None,
            limits: self.limits.clone(),
        }
    }

    /// # Errors
    /// If such a licence is invalid or not for sale.
    pub fn amount(&self) -> Result<Amount, Error> {
        let Self { cost, limits, minutes, .. } = self;
        super::check_name(&self.service).and(cost.check()).and(limits.check(&self.grant().may))?;
        let amount = (cost.call.times(limits.calls.unwrap_or(0), 1))
            .saturating_add(cost.gib.times(limits.bytes.unwrap_or(0), 1 << 30))
            .saturating_add(cost.minute.times((*minutes).into(), 1));
        let flaw = if limits.calls.is_none() && !cost.call.is_zero() {
            format!("a call costs {}; say how many you want with --calls", cost.call)
        } else if limits.bytes.is_none() && !cost.gib.is_zero() {
            format!("a GiB costs {}; say how much you want with --bytes", cost.gib)
        } else if limits.offline && !cost.offline {
            "offline licences of this service are not for sale; leave out --offline".into()
        } else if !(1..=MAX_MINUTES).contains(minutes) {
            "it must last between a minute and two years".into()
        } else if amount == Amount::MAX {
            "it would cost more than an account can bill; order less".into()
        } else {
            return Ok(amount);
        };
        Err(Error::invalid("licence", flaw))
    }
}
