//! The manifest of a protected object: how it is protected, and which shards it has.

use crate::{Durability, Error, Time, limits};
use identity::{NetworkId, Sign, Signed, canonical};
use objects::Cid;
use serde::{Deserialize, Serialize};

/// The name of the only erasure code in use: see `storage::erasure`.
pub const CODE: &str = "rs-cauchy-gf256/1";
/// Bytes of a stripe: the code processes this many bytes of each shard at a time.
pub const UNIT_BYTES: u32 = 64 << 10;

/// How an object is protected. The node that protects it signs the manifest, and the signed
/// manifest is itself a DAG-CBOR object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    /// The network it is meant for.
    pub network: NetworkId,
    /// The object.
    pub root: Cid,
    pub durability: Durability,
    /// Always [`CODE`].
    pub code: String,
    /// Always [`UNIT_BYTES`].
    pub unit_bytes: u32,
    /// Number of distinct blocks of the object.
    pub blocks: u64,
    /// Total size of these blocks.
    pub bytes: u64,
    /// Number of groups on all pages together.
    pub groups: u64,
    /// The [`crate::Groups`], in order.
    pub pages: Vec<Cid>,
    pub created: Time,
}

impl Sign for Manifest {
    const DOMAIN: &'static str = "manifest";
}

impl Manifest {
    /// Reads a signed manifest and checks it for this network.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn decode(bytes: &[u8], network: NetworkId) -> Result<Signed<Self>, Error> {
        let signed: Signed<Self> = canonical::decode(bytes, limits::MANIFEST_BYTES)?;
        Self::check(&signed, network)?;
        Ok(signed)
    }

    /// Checks network, signature and every field, but neither the pages nor who the signer is.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check(signed: &Signed<Self>, network: NetworkId) -> Result<(), Error> {
        let manifest = &signed.payload;
        let wrong = |reason: String| Err(Error::invalid("manifest", reason));
        if manifest.network != network {
            return Err(Error::ForeignNetwork { expected: network, got: manifest.network });
        }
        signed.check(network)?;
        if manifest.code != CODE || manifest.unit_bytes != UNIT_BYTES {
            let code: String = manifest.code.chars().take(40).collect();
            let unit = manifest.unit_bytes;
            return wrong(format!(
                "coded with {code} in units of {unit} bytes; this program knows {CODE} in units \
                 of {UNIT_BYTES}"
            ));
        }
        let groups = manifest.blocks.div_ceil(manifest.durability.data() as u64);
        if manifest.blocks == 0 || manifest.groups != groups {
            return wrong(format!("{} blocks in {} groups", manifest.blocks, manifest.groups));
        }
        if manifest.pages.is_empty() || manifest.pages.len() as u64 > groups {
            return wrong(format!("{} pages for {groups} groups", manifest.pages.len()));
        }
        if manifest.bytes > manifest.blocks.saturating_mul(limits::BLOB_BYTES as u64) {
            return wrong(format!("{} bytes in {} blocks", manifest.bytes, manifest.blocks));
        }
        Ok(())
    }

    /// The CID of a signed manifest.
    pub fn cid(signed: &Signed<Self>) -> Cid {
        Cid::of_value(signed)
    }

    /// The number of data shards of a group. Only the last group may have fewer than the others.
    pub fn data_of(&self, group: u64) -> usize {
        let data = self.durability.data() as u64;
        let left = self.blocks.saturating_sub(group.saturating_mul(data));
        usize::try_from(left.min(data)).unwrap_or(self.durability.data())
    }
}
