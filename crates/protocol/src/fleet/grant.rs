//! Rights that an owner gives to other keys, and that their holders narrow and pass on offline.
//!
//! Every grant names the key of its holder, so a chain is not secret and can go on the ledger.

use super::{FLEET_RULES, GrantLimits, Labels, has_labels};
use crate::{
    Error, Time,
    accounts::ACCOUNT_RULES,
    catalog::{CATALOG_RULES, Name},
    check_labels,
    encoding::as_text,
    limits, printable,
};
use identity::{Digest, NetworkId, PublicKey, SecretKey, Sign, Signed, canonical};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, fmt, str::FromStr};

/// The label that marks a grant as one that reads nothing. Every version can read a label, and
/// every grant that is derived from this one must repeat it.
const CALLS_ONLY: (&str, &str) = ("polity/api", "calls-only");

/// What the holder of a grant may do: `read`, `run`, `submit`, `write:NAME` or `call:SERVICE`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Permission {
    /// Read from the API of the owner's nodes. Labels of devices do not narrow this. `run` and
    /// `write` include it; for `call` see [`Grant::reads_api`].
    Read,
    /// Give commands to the owner's devices.
    Run,
    /// Set and remove this name of the owner in the catalog, and the names below it.
    Write(Name),
    /// Connect to the service with this name.
    Call(String),
    /// Order jobs through the owner's nodes, and read only those.
    Submit,
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read => f.write_str("read"),
            Self::Submit => f.write_str("submit"),
            Self::Run => f.write_str("run"),
            Self::Write(name) => write!(f, "write:{name}"),
            Self::Call(service) => write!(f, "call:{service}"),
        }
    }
}

impl FromStr for Permission {
    type Err = Error;
    fn from_str(text: &str) -> Result<Self, Error> {
        if let Some(service) = text.strip_prefix("call:") {
            return crate::service::check_name(service).map(|()| Self::Call(service.into()));
        }
        match (text, text.strip_prefix("write:")) {
            ("read", _) => Ok(Self::Read),
            ("submit", _) => Ok(Self::Submit),
            ("run", _) => Ok(Self::Run),
            (_, Some(name)) if !name.starts_with('.') => name.parse().map(Self::Write),
            _ => {
                let reason = format!(
                    "'{}' is not one of run, read, submit, write:NAME, call:SERVICE",
                    printable(text, 80)
                );
                Err(Error::invalid("right", reason))
            }
        }
    }
}

as_text!(Permission);

/// A right for one key. Signed by an owner, or by the holder of the grant before it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Grant {
    pub holder: PublicKey,
    #[cfg_attr(
        feature = "schema",
        schemars(
            with = "Vec<String>",
            inner(regex(pattern = "^(read|run|submit|write:[^.].*|call:.+)$"))
        )
    )]
    pub may: BTreeSet<Permission>,
    /// The grant covers the owner's devices that have all these labels.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    pub issued: Time,
    /// The block time until which it holds.
    pub until: Time,
    /// The id of the grant from which this one is derived.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<Digest>,
    #[serde(default, skip_serializing_if = "GrantLimits::is_empty")]
    #[serde(deserialize_with = "crate::json_object::one")]
    pub limits: GrantLimits,
}

impl Sign for Grant {
    const DOMAIN: &'static str = "grant";
}

impl Grant {
    /// The id of a grant. The signature is not part of it, because a signer can make many.
    pub fn id(grant: &Signed<Self>) -> Digest {
        Digest::of("polity grant", &[&grant.by.0, &canonical::encode(&grant.payload)])
    }

    pub fn allows(&self, permission: &Permission) -> bool {
        // Lookups, so that comparing two grants does not take quadratic time.
        match permission {
            Permission::Read => self.may.iter().any(|right| *right != Permission::Submit),
            Permission::Run | Permission::Call(_) | Permission::Submit => {
                self.may.contains(permission)
            }
            Permission::Write(name) => {
                name.with_parents().any(|parent| self.may.contains(&Permission::Write(parent)))
            }
        }
    }

    /// Whether the holder may read from the API. [`GrantChain::sign`] marks a grant that has only
    /// rights to call or submit, and such a grant reads nothing. Earlier versions signed rights to
    /// call without the mark.
    pub fn reads_api(&self) -> bool {
        self.allows(&Permission::Read)
            && self.labels.get(CALLS_ONLY.0).is_none_or(|value| value != CALLS_ONLY.1)
    }

    pub fn allows_some_write(&self) -> bool {
        self.may.iter().any(|own| matches!(own, Permission::Write(_)))
    }

    /// Checks that this grant gives no more than `parent`.
    fn check_within(&self, parent: &Self) -> Result<(), Error> {
        let wider = |what: String| {
            Err(Error::invalid("grant", format!("it is wider than the one before it: {what}")))
        };
        if let Some(permission) = self.may.iter().find(|may| !parent.allows(may)) {
            return wider(format!("that one does not allow '{permission}'"));
        }
        if !has_labels(&self.labels, &parent.labels) {
            let labels = parent.labels.iter().map(|(name, value)| format!("{name}={value}"));
            return wider(format!(
                "that one is only for {}",
                labels.collect::<Vec<_>>().join(", ")
            ));
        }
        if let Some(budget) = parent.limits.budget
            && self.may.contains(&Permission::Submit)
            && self.limits.budget.is_none_or(|own| own > budget)
        {
            return wider(format!("that one has a budget of {budget}"));
        }
        if self.limits.is_licence() || parent.limits.is_licence() {
            let reason = "a licence cannot be passed on; ask the service's owner for another one";
            return Err(Error::invalid("grant", reason));
        }
        if self.until > parent.until {
            return wider(format!("that one ends at {}", parent.until));
        }
        Ok(())
    }
}

/// The grants that lead from an owner to a holder. It is never empty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(try_from = "Vec<Signed<Grant>>")]
#[cfg_attr(feature = "schema", schemars(!try_from))]
pub struct GrantChain(
    #[cfg_attr(feature = "schema", schemars(length(min = 1, max = 8)))] Vec<Signed<Grant>>,
);

impl TryFrom<Vec<Signed<Grant>>> for GrantChain {
    type Error = Error;
    fn try_from(grants: Vec<Signed<Grant>>) -> Result<Self, Error> {
        if (1..=limits::CHAIN_GRANTS).contains(&grants.len()) {
            return Ok(Self(grants));
        }
        let reason = format!("a chain has 1 to {} grants", limits::CHAIN_GRANTS);
        Err(Error::invalid("grant", reason))
    }
}

impl GrantChain {
    /// Signs a grant: as its owner, or as the holder of `parent`.
    ///
    /// # Errors
    /// If the grant is invalid or wider than `parent`, or the chain becomes too long.
    pub fn sign(
        parent: Option<&Self>,
        grant: Grant,
        network: NetworkId,
        key: &SecretKey,
    ) -> Result<Self, Error> {
        let mut grant = Grant { parent: parent.map(Self::id), ..grant };
        if grant.may.iter().all(|right| matches!(right, Permission::Call(_) | Permission::Submit)) {
            grant.labels.insert(CALLS_ONLY.0.into(), CALLS_ONLY.1.into());
        } else if parent.is_some_and(|chain| !chain.last().payload.reads_api()) {
            let reason = "it is wider than the one before it: that one allows only calls or jobs";
            return Err(Error::invalid("grant", reason));
        }
        let mut grants = parent.map(|chain| chain.0.clone()).unwrap_or_default();
        grants.push(Signed::new(grant, network, key));
        let chain = Self::try_from(grants)?;
        chain.check_size()?;
        chain.check(network).map(|()| chain)
    }

    /// Checks the number of rights. It is cheap, and comes first wherever a chain is new;
    /// [`Self::check`] leaves it out, because blocks and receipts of older rules have no such
    /// limit.
    ///
    /// # Errors
    /// If a grant has too many rights.
    pub fn check_size(&self) -> Result<(), Error> {
        let max = limits::GRANT_RIGHTS;
        if self.0.iter().all(|grant| grant.payload.may.len() <= max) {
            return Ok(());
        }
        let reason = format!("it has more than {max} rights; divide them among several grants");
        Err(Error::invalid("grant", reason))
    }

    pub fn grants(&self) -> &[Signed<Grant>] {
        &self.0
    }

    /// The key with which the owner signed the first grant.
    pub fn root_key(&self) -> PublicKey {
        self.0[0].by
    }

    /// The last grant, which is the narrowest.
    pub fn last(&self) -> &Signed<Grant> {
        &self.0[self.0.len() - 1]
    }

    /// The first rules under which validators can read the chain.
    pub fn rules(&self) -> u32 {
        let is_new = |it: &Grant| !it.limits.is_empty() || it.may.contains(&Permission::Submit);
        if self.0.iter().any(|grant| is_new(&grant.payload)) {
            return ACCOUNT_RULES;
        }
        let mut rights = self.0.iter().flat_map(|grant| &grant.payload.may);
        if rights.any(|right| matches!(right, Permission::Call(_))) {
            return crate::service::SERVICE_RULES;
        }
        let writes = self.0.iter().any(|grant| grant.payload.allows_some_write());
        if writes { CATALOG_RULES } else { FLEET_RULES }
    }

    /// # Errors
    /// If the last grant is an offline licence.
    pub fn check_revocable(&self) -> Result<(), Error> {
        let grant = &self.last().payload;
        if !grant.limits.offline {
            return Ok(());
        }
        let reason = format!("an offline licence cannot be revoked; it ends at {}", grant.until);
        Err(Error::invalid("revocation", reason))
    }

    /// The id of the last grant.
    pub fn id(&self) -> Digest {
        Grant::id(self.last())
    }

    /// Checks the signatures, and that each grant narrows the one before it. Only the ledger knows
    /// whether each signer is the holder before it, because owners change their keys.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check(&self, network: NetworkId) -> Result<(), Error> {
        let wrong = |reason: &str| Err(Error::invalid("grant", reason));
        let mut parent = None;
        for signed in &self.0 {
            let grant = &signed.payload;
            if signed.check(network).is_err() {
                return wrong("it was signed for another network, or changed afterwards");
            }
            check_labels(&grant.labels)?;
            grant.limits.check(&grant.may)?;
            if grant.may.is_empty() || grant.parent != parent.map(Grant::id) {
                return wrong("it allows nothing, or belongs to another chain");
            }
            parent.map_or(Ok(()), |parent| grant.check_within(&parent.payload))?;
            parent = Some(signed);
        }
        Ok(())
    }
}

/// Ends the last grant of a chain, with all that are derived from it. Signed by the signer of any
/// grant in the chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Revocation {
    pub chain: GrantChain,
}

impl Sign for Revocation {
    const DOMAIN: &'static str = "revocation";
}

/// Shows a node's API that the caller is the holder of a chain. Signed by the holder; a secret.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HolderProof {
    pub chain: GrantChain,
    pub issued: Time,
}

impl Sign for HolderProof {
    const DOMAIN: &'static str = "holder of a grant";
}
