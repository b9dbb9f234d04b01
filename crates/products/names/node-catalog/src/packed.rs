//! Entries that carry a value of the node itself, in a form that every released node copies.

use catalog::CheckedRecord;
use data_encoding::BASE64;
use identity::canonical;
use protocol::catalog::{Entry, Version};
use serde::{Serialize, de::DeserializeOwned};

/// An entry of the type `free`, whose only field has the value's canonical bytes in Base64.
pub fn pack<T: Serialize>(value: &T) -> Entry {
    let metadata = format!(r#"{{"data":"{}"}}"#, BASE64.encode(&canonical::encode(value)));
    Entry { metadata, ..Entry::default() }
}

/// `None` for a deletion, and for a record that holds anything else.
pub fn unpack<T: DeserializeOwned>(record: &CheckedRecord) -> Option<T> {
    let metadata = record.decode().entry?.metadata;
    let text = metadata.strip_prefix(r#"{"data":""#)?.strip_suffix(r#""}"#)?;
    let bytes = BASE64.decode(text.as_bytes()).ok()?;
    canonical::parse(&bytes, bytes.len()).ok()
}

/// The version that sets one record apart from the others of its name.
pub fn version_of_id(id: u64) -> Version {
    format!("0.0.0-x{id:016x}").parse().expect("this is a semantic version")
}
