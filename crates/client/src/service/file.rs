//! The file `service.toml`, which `docs/reference/service-file.md` describes.

use crate::{failure::Failure, text, text_file};
use protocol::{
    accounts::Amount,
    service::{Access, Cost, Expectations, NetworkRule, Resources, Transport},
};
use serde::{Deserialize, Deserializer, de::Error};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

pub(super) const FILE_NAME: &str = "service.toml";
const FILE_BYTES: u64 = 1 << 20;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct ServiceFile {
    pub(super) description: String,
    /// A program in WebAssembly or a script, in the place of a box.
    pub(super) run: Option<PathBuf>,
    pub(super) args: Option<Vec<String>>,
    pub(super) requirements: Option<PathBuf>,
    pub(super) image: Option<PathBuf>,
    pub(super) files: Option<Vec<PathBuf>>,
    pub(super) entry: Option<Vec<String>>,
    pub(super) directory: Option<String>,
    pub(super) user: Option<String>,
    pub(super) arch: Option<String>,
    pub(super) stop_signal: Option<String>,
    pub(super) env: BTreeMap<String, String>,
    /// Variables without a default.
    pub(super) needs: BTreeSet<String>,
    pub(super) state: Option<BTreeSet<String>>,
    pub(super) networks: BTreeSet<NetworkRule>,
    #[serde(deserialize_with = "milliseconds")]
    pub(super) timeout: Option<u64>,
    pub(super) least: Limits,
    pub(super) most: Limits,
    pub(super) slot: Option<BTreeMap<String, SlotSection>>,
    pub(super) child: BTreeMap<String, ChildSection>,
    pub(super) cost: Option<CostSection>,
    pub(super) expects: Expectations,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct CostSection {
    #[serde(deserialize_with = "amount")]
    call: Amount,
    #[serde(deserialize_with = "amount")]
    gib: Amount,
    #[serde(deserialize_with = "amount")]
    minute: Amount,
    offline: bool,
    terms: String,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Limits {
    #[serde(deserialize_with = "size")]
    memory: Option<u64>,
    cpus: Option<f64>,
    processes: Option<u64>,
    #[serde(deserialize_with = "size")]
    disk: Option<u64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SlotSection {
    pub(super) port: u16,
    #[serde(default)]
    pub(super) transport: Transport,
    pub(super) protocol: Option<String>,
    #[serde(default)]
    pub(super) access: Access,
    pub(super) interface: Option<PathBuf>,
    pub(super) offers: Option<String>,
    pub(super) health: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ChildSection {
    /// A path to pack, or a CID.
    pub(super) from: String,
    pub(super) count: Option<u16>,
}

impl ServiceFile {
    pub(super) fn read(path: &Path) -> Result<Self, Failure> {
        let content = text_file::read(path, FILE_BYTES)?;
        toml::from_str(&content).map_err(|error| {
            let before =
                error.span().and_then(|span| content.get(..span.start)).unwrap_or_default();
            let line = 1 + before.matches('\n').count();
            let cause = text_file::hidden_cause_at(&content, before.len())
                .unwrap_or_else(|| error.message().into());
            Failure::usage(format!("{}, line {line}: {}", text::path(path), text::escape(&cause)))
        })
    }
}

impl Limits {
    pub(super) fn or(&self, usual: Resources) -> Resources {
        Resources {
            memory_bytes: self.memory.unwrap_or(usual.memory_bytes),
            millicores: self.cpus.map_or(usual.millicores, |cpus| (cpus * 1_000.0).round() as u64),
            processes: self.processes.unwrap_or(usual.processes),
            disk_bytes: self.disk.unwrap_or(usual.disk_bytes),
        }
    }
}

impl CostSection {
    pub(super) fn cost(&self) -> Cost {
        let Self { call, gib, minute, offline, .. } = *self;
        let terms = self.terms.split_whitespace().collect::<Vec<_>>().join(" ");
        Cost { call, gib, minute, offline, terms }
    }
}

/// Takes `0.05` as well as `"0.05"`.
fn amount<'de, D: Deserializer<'de>>(from: D) -> Result<Amount, D::Error> {
    let text = match toml::Value::deserialize(from)? {
        toml::Value::String(text) => text,
        toml::Value::Integer(number) => number.to_string(),
        toml::Value::Float(number) => number.to_string(),
        _ => return Err(D::Error::custom("a price is a number such as 0.05")),
    };
    text.parse().map_err(D::Error::custom)
}

fn size<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u64>, D::Error> {
    text::parse_size(&String::deserialize(from)?).map(Some).map_err(D::Error::custom)
}

fn milliseconds<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u64>, D::Error> {
    text::parse_duration(&String::deserialize(from)?)
        .map(text::as_ms)
        .map(Some)
        .map_err(D::Error::custom)
}
