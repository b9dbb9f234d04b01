//! Turns the names that users type into keys of the catalog, and records into descriptions.

use api::{ApiError, Code, EntryInfo};
use catalog::{Catalog, CheckedRecord, EntryKey};
use identity::PublicKey;
use ledger::Ledger;
use protocol::{
    catalog::{Name, VersionChoice},
    printable,
};
use std::sync::Arc;

/// One owner's view of the catalog.
pub(crate) struct NameResolver<'a> {
    pub(crate) me: PublicKey,
    pub(crate) ledger: &'a Ledger,
    pub(crate) catalog: &'a Catalog,
}

impl<'a> NameResolver<'a> {
    /// The owner that has this key or name, if any.
    ///
    /// # Errors
    /// If several owners have the name.
    pub(crate) fn owner_called(&self, text: &str) -> Result<Option<PublicKey>, ApiError> {
        if let Ok(key) = text.parse() {
            return Ok(Some(self.ledger.principal(&key)));
        }
        let owners = self.ledger.roster().owners();
        let mut keys: Vec<_> =
            owners.filter(|(_, it)| it.name == text).map(|(key, _)| *key).collect();
        if keys.len() > 1 {
            keys.retain(|key| !self.ledger.roster().is_expelled(key));
        }
        if keys.len() < 2 {
            return Ok(keys.first().copied());
        }
        let keys: Vec<_> = keys.iter().map(ToString::to_string).collect();
        Err(ApiError::new(Code::Refused, format!("{} owners are called '{text}'", keys.len()))
            .next(format!("write the key instead of the name: {}", keys.join(" or "))))
    }

    /// Splits the owner off a name. One's own names go first, so that nobody can take them over by
    /// joining under such a name.
    pub(crate) fn split_owner<'t>(&self, text: &'t str) -> Result<(PublicKey, &'t str), ApiError> {
        let Some((first, rest)) = text.split_once('/') else { return Ok((self.me, text)) };
        if first.parse::<PublicKey>().is_err()
            && self.catalog.has_names(self.me, &format!("{first}/"))
        {
            return Ok((self.me, text));
        }
        Ok(self.owner_called(first)?.map_or((self.me, text), |owner| (owner, rest)))
    }

    /// The key that a text with an exact version, or with none, names.
    pub(crate) fn key(&self, text: &str) -> Result<EntryKey, ApiError> {
        let (owner, rest) = self.split_owner(text)?;
        let (name, version) = split_version(rest)?;
        Ok(EntryKey { owner, name, version })
    }

    /// The entry that a text means. With `with_path` the name is the longest beginning of the text that
    /// is one, and the rest is returned too.
    pub(crate) fn find<'t>(
        &self,
        text: &'t str,
        with_path: bool,
    ) -> Result<(&'a Arc<CheckedRecord>, &'t str), ApiError> {
        let (owner, rest) = self.split_owner(text)?;
        let slashes = rest.rmatch_indices('/').map(|(at, _)| at).filter(|_| with_path);
        let found = [rest.len()].into_iter().chain(slashes).find_map(|end| {
            let (name, choice) = split_version::<VersionChoice>(&rest[..end]).ok()?;
            Some((self.catalog.choose(owner, &name, choice.as_ref())?, &rest[end..]))
        });
        found.ok_or_else(|| self.not_found(owner, rest, text))
    }

    fn not_found(&self, owner: PublicKey, rest: &str, text: &str) -> ApiError {
        let name = match split_version::<VersionChoice>(rest.trim_end_matches('/')) {
            Ok((name, _)) => name,
            Err(error) => return error,
        };
        let missing =
            |what| ApiError::new(Code::NotFound, format!("{what} {}", printable(text, 300)));
        let versions = self.versions(owner, &name, 5);
        match versions.is_empty() {
            true => missing("there is no name")
                .next("see the names of all owners with: polity name search"),
            false => missing("no version matches")
                .next(format!("the highest versions are {}", versions.join(", "))),
        }
    }

    /// The highest versions of a name, the highest first.
    pub(crate) fn versions(&self, owner: PublicKey, name: &Name, limit: usize) -> Vec<String> {
        let all = self.catalog.versions(owner, name).into_iter().rev();
        all.filter_map(|it| it.key.version.as_ref().map(ToString::to_string)).take(limit).collect()
    }

    pub(crate) fn describe(&self, checked: &CheckedRecord) -> EntryInfo {
        let record = checked.decode();
        let version = record.version.map(String::from);
        let at = version.as_ref().map(|version| format!("@{version}")).unwrap_or_default();
        let name = record.name.to_string();
        let owner = record.owner;
        let owner_name = self.ledger.roster().owner(&owner).map_or("", |it| it.name.as_str());
        let is_meant = |text: &String| self.split_owner(text) == Ok((owner, &name));
        let short = [name.clone(), format!("{owner_name}/{name}")].into_iter().find(is_meant);
        let entry = record.entry.unwrap_or_default();
        EntryInfo {
            reference: short.unwrap_or_else(|| format!("{owner}/{name}")) + &at,
            owner,
            name,
            version,
            deleted: checked.is_deletion(),
            entry_type: entry.entry_type,
            cid: entry.cid,
            tags: entry.tags,
            // The text is a JSON object or empty: that was checked when the record came.
            metadata: serde_json::from_str(&entry.metadata).unwrap_or_default(),
            number: record.number,
            time: record.number.time(),
            writer: checked.writer,
            holder: record.holder,
        }
    }
}

fn split_version<V: std::str::FromStr<Err = protocol::Error>>(
    text: &str,
) -> Result<(Name, Option<V>), ApiError> {
    let malformed = |error: protocol::Error| ApiError::new(Code::Malformed, error.to_string());
    let (name, version) = text.split_once('@').map_or((text, None), |(name, it)| (name, Some(it)));
    Ok((name.parse().map_err(malformed)?, version.map(str::parse).transpose().map_err(malformed)?))
}
