//! Access keys. Each is a file with a shared secret and the token of a grant.

use api::{GrantToken, buckets::ALL_BUCKETS};
use client::{DataDir, Failure, machine, owner_key, text, whole_file};
use data_encoding::BASE32_NOPAD;
use disk::{Disk, RealDisk};
use identity::{SecretKey, Signed};
use protocol::{
    Time,
    fleet::{Grant, GrantChain, GrantLimits, HolderProof, Permission},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, fs, path::PathBuf};

const DIRECTORY: &str = "s3-keys";
const FILE_BYTES: u64 = 1 << 20;
/// The lengths of Amazon's keys, which some clients expect.
const ID_CHARS: usize = 20;
const SECRET_CHARS: usize = 40;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AccessKey {
    pub name: String,
    pub id: String,
    pub secret: String,
    pub rights: KeyRights,
    /// Clients never see it, so they reach the node only through the endpoint.
    pub(crate) token: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeyRights {
    /// Empty for all buckets.
    pub buckets: BTreeSet<String>,
    pub read_only: bool,
}

impl KeyRights {
    pub(crate) fn covers(&self, bucket: &str) -> bool {
        self.buckets.is_empty() || self.buckets.contains(bucket)
    }

    fn permissions(&self, parent: Option<&Grant>) -> Result<BTreeSet<Permission>, Failure> {
        let write = |bucket: &str| {
            let name = bucket.parse().ok().filter(|_| s3s::path::check_bucket_name(bucket));
            name.map(Permission::Write).ok_or_else(|| {
                Failure::usage(format!("'{}' is not the name of a bucket", text::escape(bucket)))
                    .next("use 3 to 63 lower-case letters, digits, dots and hyphens")
            })
        };
        let mut may: BTreeSet<_> = match (self.buckets.is_empty(), parent) {
            (true, None) => [write(ALL_BUCKETS)?].into(),
            (true, Some(parent)) => parent.may.clone(),
            (false, _) => self.buckets.iter().map(|it| write(it)).collect::<Result<_, _>>()?,
        };
        may.retain(|right| !self.read_only && matches!(right, Permission::Write(_)));
        may.insert(Permission::Read);
        Ok(may)
    }
}

impl AccessKey {
    /// Creates a key and its grant, and stores both. A directory that uses somebody else's node
    /// passes on a part of its own grant.
    ///
    /// # Errors
    /// If the name is taken, or the directory cannot give these rights.
    pub fn create(
        data: &DataDir,
        name: &str,
        rights: KeyRights,
        until: Time,
    ) -> Result<Self, Failure> {
        protocol::flow::check_name(name).map_err(|error| Failure::usage(error.to_string()))?;
        if Self::all(data)?.iter().any(|key| key.name == name) {
            return Err(Failure::usage(format!("the access key {name} exists already"))
                .next(format!("see it with: polity s3 key show {name}")));
        }
        let signer = data.owner_key()?.ok_or_else(|| owner_key::missing(data))?;
        let genesis = data.genesis()?.ok_or_else(|| client::connect::no_node_failure(data))?;
        let held = data.token()?.and_then(|token| token.parse::<GrantToken>().ok());
        let held = held.as_ref().map(|token| &token.0.payload.chain);
        let parent = held.map(|chain| &chain.last().payload);
        let (holder, issued) = (SecretKey::from_seed(machine::entropy()?), machine::now());
        let until = parent.map_or(until, |parent| parent.until.min(until));
        if until <= issued {
            let ended = text::format_time(until);
            return Err(Failure::usage(format!("the access key would have ended at {ended}")));
        }
        let grant = Grant {
            holder: holder.public(),
            may: rights.permissions(parent)?,
            labels: parent.map(|parent| parent.labels.clone()).unwrap_or_default(),
            issued,
            until,
            parent: None,
            limits: GrantLimits::default(),
        };
        let chain = GrantChain::sign(held, grant, genesis.network(), &signer)
            .map_err(|error| Failure::usage(error.to_string()))?;
        data.keep_grant(&chain)?;
        let proof = Signed::new(HolderProof { chain, issued }, genesis.network(), &holder);
        let (id, secret) = (random_text(ID_CHARS)?, random_text(SECRET_CHARS)?);
        let key =
            Self { name: name.into(), id, secret, rights, token: GrantToken(proof).to_string() };
        let (dir, bytes) = (directory(data), serde_json::to_vec(&key).map_err(Failure::internal)?);
        RealDisk
            .make_dir(&dir)
            .and_then(|()| whole_file::replace(&dir.join(&key.id), &bytes, 0o600))
            .map_err(|error| Failure::file(&dir, &error))?;
        Ok(key)
    }

    /// All keys, sorted by name.
    ///
    /// # Errors
    /// If a file is unreadable or damaged.
    pub fn all(data: &DataDir) -> Result<Vec<Self>, Failure> {
        let dir = directory(data);
        let ids =
            disk::if_present(RealDisk.names(&dir)).map_err(|error| Failure::file(&dir, &error))?;
        let mut keys = Vec::new();
        for id in ids.unwrap_or_default() {
            keys.extend(Self::read(data, &id)?);
        }
        keys.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(keys)
    }

    /// The id may come from a stranger.
    pub(crate) fn read(data: &DataDir, id: &str) -> Result<Option<Self>, Failure> {
        if id.len() != ID_CHARS || !id.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            return Ok(None);
        }
        let path = directory(data).join(id);
        let bytes = disk::if_present(whole_file::read_bounded(&path, FILE_BYTES))
            .map_err(|error| Failure::file(&path, &error))?;
        // The parser's message could quote the secret.
        bytes.map(|bytes| serde_json::from_slice(&bytes)).transpose().map_err(|_| {
            Failure::usage(format!("{} is damaged", text::path(&path)))
                .next("delete it, and create a new key with: polity s3 key add NAME")
        })
    }

    /// # Errors
    /// If the token in the key's file is damaged.
    pub fn grant(&self) -> Result<GrantChain, Failure> {
        let token = self.token.parse::<GrantToken>();
        let damaged = |error| Failure::usage(format!("{DIRECTORY}/{}: {error}", self.id));
        Ok(token.map_err(damaged)?.0.payload.chain)
    }

    pub(crate) fn is_deleted(&self, data: &DataDir) -> bool {
        matches!(directory(data).join(&self.id).try_exists(), Ok(false))
    }

    /// Deletes the file. The node accepts the key's grant until that is revoked.
    ///
    /// # Errors
    /// An error of the file system.
    pub fn delete(&self, data: &DataDir) -> Result<(), Failure> {
        let path = directory(data).join(&self.id);
        fs::remove_file(&path).map_err(|error| Failure::file(&path, &error))
    }
}

fn directory(data: &DataDir) -> PathBuf {
    data.root().join(DIRECTORY)
}

fn random_text(chars: usize) -> Result<String, Failure> {
    Ok(BASE32_NOPAD.encode(&machine::entropy()?)[..chars].into())
}
