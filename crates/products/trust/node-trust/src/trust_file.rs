//! The file in which a node keeps its evidence and its history of levels across restarts.

use crate::records::Decision;
use client::whole_file::{read_bounded, replace};
use identity::PublicKey;
use protocol::Height;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, io, path::Path};
use trust::Memory;

const FILE: &str = "trust.json";
const MAX_BYTES: u64 = 256 << 20;

#[derive(Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TrustFile {
    pub(crate) memory: Memory,
    /// The decisions that `memory` includes.
    pub(crate) decisions: BTreeMap<PublicKey, Decision>,
    /// See [`crate::findings::standing`].
    pub(crate) updated: Option<Height>,
}

impl TrustFile {
    /// Starts empty without a readable file: ledger and catalog still have strikes and blocks.
    pub(crate) fn load(dir: &Path) -> Self {
        let read =
            || io::Result::Ok(serde_json::from_slice(&read_bounded(&dir.join(FILE), MAX_BYTES)?)?);
        read().unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                tracing::warn!(%error, "cannot read {FILE}; levels follow from ledger and catalog");
            }
            Self::default()
        })
    }

    pub(crate) fn save(&self, dir: &Path) -> io::Result<()> {
        replace(&dir.join(FILE), &serde_json::to_vec(self)?, 0o600)
    }
}
