//! The signed records of which the catalog consists.

use super::{Name, Version};
use crate::{DAY_MS, Error, Time, is_printable, limits, printable};
use identity::{PublicKey, Sign};
use objects::Cid;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, fmt, str::FromStr};

/// By how much the clock of a writer may be ahead.
pub const CLOCK_DRIFT_MS: u64 = 600_000;
/// How long replicas keep a deletion.
pub const DELETION_KEPT_MS: u64 = 90 * DAY_MS;

/// Orders the records of a name. It is a hybrid logical clock: the writer's time in microseconds,
/// or one more than the last number of the writer or of the name, whichever is highest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct RecordNumber(pub u64);

impl RecordNumber {
    pub fn at(time: Time) -> Self {
        Self(time.0.saturating_mul(1_000))
    }

    pub fn time(self) -> Time {
        Time(self.0 / 1_000)
    }
}

/// Sets or deletes one version of a name. Signed by its writer, which is a node of the owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Record {
    pub owner: PublicKey,
    pub name: Name,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<Version>,
    pub number: RecordNumber,
    /// The holder of a grant for whom the writer acted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holder: Option<PublicKey>,
    /// A deletion has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry: Option<Entry>,
}

impl Sign for Record {
    const DOMAIN: &'static str = "catalog record";
}

/// What a name stands for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Entry {
    #[serde(rename = "type")]
    pub entry_type: EntryType,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cid: Option<Cid>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub tags: BTreeSet<String>,
    /// A JSON object as text, because canonical bytes have no fractions. Empty if there is none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub metadata: String,
}

impl Entry {
    /// # Errors
    /// If a tag is empty, too long, or has a control character.
    pub fn check_tags(&self) -> Result<(), Error> {
        let is_valid = |tag: &&String| {
            (1..=limits::NAME_BYTES).contains(&tag.len()) && tag.chars().all(is_printable)
        };
        let Some(tag) = self.tags.iter().find(|tag| !is_valid(tag)) else { return Ok(()) };
        let shown = printable(tag, 80);
        let most = limits::NAME_BYTES;
        Err(Error::invalid("tag", format!("'{shown}' is not 1 to {most} bytes of printable text")))
    }
}

/// What kind of thing an entry describes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum EntryType {
    Snapshot,
    Image,
    Program,
    Model,
    Service,
    Dataset,
    #[default]
    Free,
}

impl EntryType {
    pub const ALL: [Self; 7] = [
        Self::Snapshot,
        Self::Image,
        Self::Program,
        Self::Model,
        Self::Service,
        Self::Dataset,
        Self::Free,
    ];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Snapshot => "snapshot",
            Self::Image => "image",
            Self::Program => "program",
            Self::Model => "model",
            Self::Service => "service",
            Self::Dataset => "dataset",
            Self::Free => "free",
        }
    }
}

impl fmt::Display for EntryType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for EntryType {
    type Err = Error;

    /// Reads the name of a type, or its plural.
    fn from_str(text: &str) -> Result<Self, Error> {
        let singular = text.strip_suffix('s').unwrap_or(text);
        Self::ALL.into_iter().find(|known| known.as_str() == singular).ok_or_else(|| {
            let shown = printable(text, 80);
            let all = Self::ALL.map(Self::as_str).join(", ");
            Error::invalid("type", format!("'{shown}' is not one of {all}"))
        })
    }
}
