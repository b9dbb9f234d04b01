//! Finds the grants of a data directory, and reads grants from files.

use crate::{
    lookup::id_lookup::{ItemNames, find_id},
    terminal::{pasted, secret_line},
};
use api::{GrantLine, LineError};
use client::{data::DataDir, failure::Failure, owner_key};
use identity::SecretKey;
use protocol::fleet::GrantChain;

const GRANTS: ItemNames =
    ItemNames { singular: "grant", plural: "grants", list_command: "polity grant list" };

pub(crate) fn own_key(data: &DataDir) -> Result<SecretKey, Failure> {
    data.owner_key()?.ok_or_else(|| owner_key::missing(data))
}

/// The grants that others have given to the key of a directory.
pub(crate) fn held(data: &DataDir) -> Result<Vec<GrantChain>, Failure> {
    let me = own_key(data)?.public();
    Ok(data.grants()?.into_iter().filter(|chain| chain.last().by != me).collect())
}

/// The chain whose id begins or ends with `text`.
pub(crate) fn find(text: &str, chains: &[GrantChain]) -> Result<GrantChain, Failure> {
    let id = find_id(text, &GRANTS, chains.iter().map(GrantChain::id))?;
    let found = chains.iter().find(|chain| chain.id() == id).cloned();
    found.ok_or_else(|| Failure::internal("the grant is gone"))
}

/// Reads a grant from a file, or from stdin for `-`.
pub(crate) fn read(source: &str) -> Result<GrantLine, Failure> {
    parse(source, &secret_line::read(source, pasted::GRANT)?)
}

pub(crate) fn parse(source: &str, text: &str) -> Result<GrantLine, Failure> {
    let mut lines = pasted::rows(text, pasted::GRANT).into_iter().flat_map(|row| row.lines);
    let line = match (lines.next(), lines.next()) {
        (Some(line), None) => line,
        (None, _) => Err(LineError::Prefix { noun: "grant", prefix: pasted::GRANT }),
        (Some(_), Some(_)) => {
            Err(LineError::Wrong { noun: "grant", reason: "there are several; give one".into() })
        }
    };
    line.map_err(|error| {
        Failure::usage(format!("{source}: {error}")).next("ask for the output of: polity grant KEY")
    })
}
