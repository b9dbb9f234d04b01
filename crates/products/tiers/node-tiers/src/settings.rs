//! The tiers and policies of this node on disk, and its connections to the tiers.

use crate::{Result, Tiers, nesting::Trace, stall::Stall};
use anyhow::Context;
use api::{
    ApiError, Code,
    tiers::{Tier, TierKeyText, TierPolicy},
};
use archive::{BundleStore, TierKey};
use concurrency::{block_in_place, lock};
use disk::{Disk, RealDisk};
use identity::Digest;
use node_core::errors::{internal, refused};
use protocol::{
    port::{ArchiveAddress, ArchiveError},
    printable,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{collections::BTreeMap, ops::Deref, path::Path, sync::MutexGuard};

/// Holds the keys, so only its owner can read it.
pub(crate) const FILE: &str = "tiers.json";

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Settings {
    pub(crate) tiers: BTreeMap<Tier, TierSettings>,
    pub(crate) policies: Vec<TierPolicy>,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TierSettings {
    pub(crate) address: ArchiveAddress,
    pub(crate) key: TierKeyText,
    pub(crate) is_shared: bool,
    /// The name of this node's inventory in the tier.
    pub(crate) inventory: String,
    pub(crate) is_restoring: bool,
}

#[derive(Default)]
pub(crate) struct Connection {
    /// Dropped after an error, and when the secret changes.
    pub(crate) bundles: Option<BundleStore>,
    secret: Option<Digest>,
    pub(crate) problem: Option<String>,
    pub(crate) stall: Stall,
    pub(crate) recalled_bytes: u64,
    /// The digest of the inventory that was written last.
    pub(crate) inventory: Option<Digest>,
    /// When the tier's list of bundles was last compared with the index.
    pub(crate) listed_ms: u64,
    /// Whether the tier lies in this node's own store, once that was checked.
    pub(crate) is_nested: Option<bool>,
    pub(crate) awaited_trace: Option<Trace>,
}

pub(crate) fn read_json<T: DeserializeOwned + Default>(
    dir: &Path,
    name: &str,
) -> anyhow::Result<T> {
    let path = dir.join(name);
    let bytes = disk::if_present(RealDisk.read(&path));
    let bytes = bytes.with_context(|| format!("cannot read {}", path.display()))?;
    // The parser's message could quote a key.
    bytes.map_or(Ok(T::default()), |bytes| serde_json::from_slice(&bytes)).map_err(|error| {
        anyhow::anyhow!(
            "{} is damaged in line {}; repair it or move it away",
            path.display(),
            error.line()
        )
    })
}

pub(crate) fn write_json(dir: &Path, name: &str, value: &impl Serialize) -> Result<()> {
    let bytes = serde_json::to_vec_pretty(value).map_err(internal)?;
    block_in_place(|| RealDisk.replace(dir, name, &bytes))
        .map_err(|error| internal(format!("cannot write {}: {error}", dir.join(name).display())))
}

impl Tiers {
    pub(crate) fn change_settings(&self, change: &dyn Fn(&mut Settings)) -> Result<()> {
        let _saving = lock(&self.saving);
        let mut settings = self.settings.borrow().clone();
        change(&mut settings);
        write_json(self.context.data.root(), FILE, &settings)?;
        self.settings.send_replace(settings);
        Ok(())
    }

    pub(crate) fn settings_of(&self, tier: Tier) -> Result<TierSettings> {
        self.settings.borrow().tiers.get(&tier).cloned().ok_or_else(|| {
            ApiError::new(Code::NotFound, format!("this node has no {tier} tier"))
                .next(format!("add one with: polity storage tier add {tier} LOCATION"))
        })
    }

    pub(crate) fn connection(&self, tier: Tier) -> MutexGuard<'_, Connection> {
        lock(&self.connections[tier as usize])
    }

    pub(crate) async fn bundle_store(&self, tier: Tier) -> Result<BundleStore> {
        let settings = self.settings_of(tier)?;
        // Temporary credentials are replaced before they fail. `connect` reports a missing secret.
        if let Ok(Some(secret)) = self.secret_of(tier, &settings.address) {
            let digest = Digest::of("polity tier secret", &[secret.as_bytes()]);
            let mut connection = self.connection(tier);
            if connection.secret.replace(digest) != Some(digest) {
                connection.bundles = None;
            }
        }
        if let Some(bundles) = self.connection(tier).bundles.clone() {
            return Ok(bundles);
        }
        let opened = self.connect(tier, &settings).await;
        let bundles = opened
            .inspect_err(|error| self.connection(tier).problem = Some(error.message.clone()))?;
        // The tier may have moved in the meantime, and later writes must go to its new location.
        let mut connection = self.connection(tier);
        if self.settings_of(tier)?.address != settings.address {
            return Ok(bundles);
        }
        Ok(connection.bundles.get_or_insert(bundles).clone())
    }

    /// A directory stays open, because it limits the threads that a hanging share can block.
    pub(crate) fn disconnect(&self, tier: Tier) {
        let address = self.settings_of(tier).map(|settings| settings.address);
        if !matches!(address, Ok(ArchiveAddress::Directory(_))) {
            self.connection(tier).bundles = None;
        }
    }

    pub(crate) fn secret_of(
        &self,
        tier: Tier,
        address: &ArchiveAddress,
    ) -> Result<Option<impl Deref<Target = String> + Send + Sync + use<>>> {
        let secret = address.secret().map(|name| {
            self.context.data.secret(name).map_err(refused)?.ok_or_else(|| {
                let name = printable(name, 80);
                refused(format!("the {tier} tier needs the secret '{name}', which this node lacks"))
                    .next(format!("set it with: polity secret set {name}"))
            })
        });
        secret.transpose()
    }

    pub(crate) async fn connect(&self, tier: Tier, settings: &TierSettings) -> Result<BundleStore> {
        let data = &self.context.data;
        let failed = |error| tier_error(tier, &error);
        let secret = self.secret_of(tier, &settings.address)?;
        let secret = secret.as_deref().map(String::as_str);
        let key = TierKey::parse(&settings.key.0).map_err(failed)?;
        let archive =
            archive::open(&settings.address, secret, data.root()).await.map_err(failed)?;
        Ok(BundleStore::new(archive, &key))
    }

    /// Remembers how a request to a tier ended.
    pub(crate) fn track<T>(&self, tier: Tier, result: Result<T, ArchiveError>) -> Result<T> {
        self.connection(tier).problem = None;
        result.map_err(|error| self.track_failure(tier, &error))
    }

    pub(crate) fn track_failure(&self, tier: Tier, error: &ArchiveError) -> ApiError {
        let error = tier_error(tier, error);
        self.disconnect(tier);
        self.connection(tier).problem = Some(error.message.clone());
        error
    }
}

pub(crate) fn tier_error(tier: Tier, error: &ArchiveError) -> ApiError {
    let code = match error {
        ArchiveError::Full(_) => Code::DiskFull,
        // `Code::Unavailable` would tell clients that the node itself does not answer.
        ArchiveError::Unavailable(_) | ArchiveError::Refused(_) => Code::Refused,
        // A tier with another key exists there. After this code, `tier add` deletes its new key.
        ArchiveError::WrongKey => Code::Duplicate,
        ArchiveError::Missing(_) | ArchiveError::Damaged(_) => Code::ObjectUnavailable,
    };
    let cause = error.to_string();
    ApiError::new(code, format!("the {tier} tier failed: {}", cause.trim_end_matches('.')))
        .next("see the tiers with: polity storage tier list")
}

/// Whether a tier has lost or changed a bundle, so that waiting does not help.
pub(crate) fn is_damage(error: &ApiError) -> bool {
    error.code == Code::ObjectUnavailable
}
