//! Settings that all machines of an owner share, as JSON under reserved names of the catalog.

use api::ApiError;
use catalog::{CheckedRecord, EntryKey};
use identity::PublicKey;
use node_catalog::{CatalogReplica, PendingWrite};
use node_core::errors::internal;
use protocol::catalog::Entry;
use serde::{Serialize, de::DeserializeOwned};

pub(crate) struct OwnRecord<T> {
    /// The name without the prefix.
    pub(crate) name: String,
    pub(crate) writer: PublicKey,
    pub(crate) value: T,
}

/// The values below a prefix. Leaves out ended ones, and any that the holder of a grant wrote.
pub(crate) fn read<T: DeserializeOwned>(
    catalog: &CatalogReplica,
    prefix: &str,
) -> Vec<OwnRecord<T>> {
    let Ok(owner) = catalog.owner() else { return Vec::new() };
    let decode = |record: &CheckedRecord| {
        let value = serde_json::from_str(&record.decode().entry?.metadata).ok()?;
        let name = record.key.name.as_str().strip_prefix(prefix)?.into();
        record.holder.is_none().then_some(OwnRecord { name, writer: record.writer, value })
    };
    catalog.lock().winners(owner, prefix).filter_map(|record| decode(record)).collect()
}

pub(crate) async fn write(
    catalog: &CatalogReplica,
    name: &str,
    value: &impl Serialize,
) -> Result<(), ApiError> {
    write_text(catalog, name, serde_json::to_value(value).map_err(internal)?.to_string()).await
}

/// Writes an empty entry. After a deletion, any member could replay the old value 90 days later.
pub(crate) async fn end(catalog: &CatalogReplica, name: &str) -> Result<(), ApiError> {
    write_text(catalog, name, String::new()).await
}

async fn write_text(
    catalog: &CatalogReplica,
    name: &str,
    metadata: String,
) -> Result<(), ApiError> {
    let key =
        EntryKey { owner: catalog.owner()?, name: name.parse().map_err(internal)?, version: None };
    catalog
        .write(PendingWrite::new(key, Some(Entry { metadata, ..Entry::default() })))
        .await
        .map(drop)
}
