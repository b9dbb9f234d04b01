//! Replaces the key of an owner, and creates recovery keys. No secret leaves this process: the node
//! only gets signatures.

use crate::{data::DataDir, exit::Exit, failure::Failure, job::order, machine, text};
use api::{
    ApiError, Code, OwnerKeysInfo, RecoveryLine, Status,
    request::{
        RequestHandler, call,
        list::{ChangeKey, GetOwnerKeys, GetStatus, GetValidators},
    },
};
use identity::{Digest, PublicKey, SecretKey};
use protocol::{KeyChange, KeyPurpose};
use std::{
    fs::{File, TryLockError},
    os::unix::fs::OpenOptionsExt,
    time::Duration,
};

pub use data_dir::owner_key::{MISSING_ADVICE, REPLACED_ADVICE, missing, replaced};

/// Waits until nothing else changes the owner's keys in this directory. The file holds the lock.
///
/// # Errors
/// An error of the file system.
pub async fn lock(data: &DataDir) -> Result<File, Failure> {
    const RETRY: Duration = Duration::from_millis(100);
    let path = data.root().join("keys.lock");
    let file = File::options().create(true).append(true).mode(0o600).open(&path);
    let file = file.map_err(|error| Failure::file(&path, &error))?;
    // A thread that blocks on the lock would keep a node from stopping.
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) => tokio::time::sleep(RETRY).await,
            Err(TryLockError::Error(error)) => return Err(Failure::file(&path, &error)),
        }
    }
}

/// Changes the keys of the owner of a data directory.
pub struct KeyChanger<'a, N: ?Sized> {
    node: &'a N,
    data: &'a DataDir,
    /// The key that signs the changes: `owner.key`, or a recovery key.
    authorizer: SecretKey,
    keys: OwnerKeysInfo,
    status: Status,
    /// Set for a scheduled rotation.
    kept_invitations: Option<Vec<Digest>>,
    /// Keeps other commands from changing keys at the same time.
    _lock: File,
}

impl<'a, N: RequestHandler + ?Sized> KeyChanger<'a, N> {
    /// Finds the owner of a recovery line, or without one that of `owner.key`.
    ///
    /// # Errors
    /// If there is no such owner, the line is no longer valid, or the directory is another owner's.
    pub async fn new(
        node: &'a N,
        data: &'a DataDir,
        line: Option<RecoveryLine>,
    ) -> Result<Self, Failure> {
        let status = call(node, GetStatus {}).await?;
        order::network_genesis(data, &status)?;
        if status.ledger_recovery.is_some() {
            return Err(Failure::new(
                Exit::Refused,
                "the ledger on this node is waiting for a recovery",
            )
            .next("settle that first: polity validator recover"));
        }
        let _lock = lock(data).await?;
        let dir = text::path(data.root());
        let is_recovery = line.is_some();
        let stored = data.owner_key().map_err(|error| match is_recovery {
            true => Failure::from(error).next("move that file elsewhere, and try again"),
            false => error.into(),
        })?;
        let authorizer = line.map(|line| line.0).or(stored.clone()).ok_or_else(|| missing(data))?;
        let keys = keys_of(node, authorizer.public()).await?.ok_or_else(|| {
            let what = if is_recovery { "this recovery line" } else { "this owner.key" };
            let message = format!("no owner in the network {} has {what}", status.network_name);
            Failure::new(Exit::Refused, message).next(
                "see whether this is the right network, and has all its blocks: polity status",
            )
        })?;
        if is_recovery && !keys.recovery_keys.contains(&authorizer.public()) {
            let message = "this recovery line was replaced, or an older one has overruled it";
            return Err(Failure::new(Exit::Refused, message).next("use another line of yours"));
        }
        if status.admitted && status.owner != keys.owner {
            let message = format!("the node of {dir} belongs to another owner, {}", status.owner);
            return Err(Failure::usage(message).next("use a machine of yours, or a new directory"));
        }
        if let Some(stored) = stored
            && keys_of(node, stored.public()).await?.is_none_or(|of| of.owner != keys.owner)
        {
            let message = format!("{dir}/owner.key was never a key of the owner of this line");
            return Err(Failure::usage(message).next("move that file elsewhere, and try again"));
        }
        Ok(Self { node, data, authorizer, keys, status, kept_invitations: None, _lock })
    }

    /// The keys of the owner before any change.
    pub fn keys(&self) -> &OwnerKeysInfo {
        &self.keys
    }

    /// Replaces `owner.key`, on the ledger and then on the disk. The new key is on the disk before
    /// the ledger hears of it, so a second call finishes what an interrupted one began.
    ///
    /// # Errors
    /// If the ledger refuses the change or takes too long, or the disk fails.
    pub async fn rotate(mut self, purpose: KeyPurpose) -> Result<OwnerKeysInfo, Failure> {
        if self.authorizer.public() == self.keys.present_key
            && self.data.has_stale_next_owner_key()?
        {
            self.data.discard_next_owner_key()?;
        }
        // The ledger may still take the key of an interrupted call, so that key comes first. It is
        // not enough for a revocation, because a thief of the directory has it too. Nor is a
        // schedule's key enough for a manual rotation, which must replace the TLS authority.
        let is_enough = purpose == KeyPurpose::Rotation
            && (self.kept_invitations.is_some() || !self.data.has_scheduled_next_owner_key()?);
        let is_resumed = self.data.has_next_owner_key() && self.install_next_key(purpose).await?;
        if (is_resumed && is_enough) || self.install_next_key(purpose).await? {
            return Ok(self.keys);
        }
        Err(replaced(self.data))
    }

    /// Like [`Self::rotate`], but keeps the TLS authority and these invitations, and lets the
    /// owner's other machines fetch the new key.
    ///
    /// # Errors
    /// As for [`Self::rotate`].
    pub async fn rotate_on_schedule(
        mut self,
        invitations: Vec<Digest>,
    ) -> Result<OwnerKeysInfo, Failure> {
        self.kept_invitations = Some(invitations);
        self.rotate(KeyPurpose::Rotation).await
    }

    /// Makes the next key the owner's key. False if another key has replaced it already.
    async fn install_next_key(&mut self, purpose: KeyPurpose) -> Result<bool, Failure> {
        if !self.data.has_next_owner_key() {
            self.check_can_submit().await?;
        }
        let next =
            self.data.next_owner_key(machine::entropy()?, self.kept_invitations.is_some())?;
        // A rotation that began by hand stays manual, even if the schedule finishes it.
        if !self.data.has_scheduled_next_owner_key()? {
            self.kept_invitations = None;
        }
        let is_recovering = self.is_recovering();
        self.keys = match self.submit(purpose, &next).await {
            Ok(keys) => keys,
            Err(error) if error.code == Code::Refused => {
                let next = (!self.is_authorized()).then(|| REPLACED_ADVICE.into());
                return Err(Failure { next, ..error.into() });
            }
            Err(error) => {
                let next = "the key may still change; run the same command again";
                return Err(Failure::from(error).next(next));
            }
        };
        if self.keys.present_key != next.public() {
            self.data.discard_next_owner_key()?;
            return Ok(false);
        }
        self.data.promote_next_owner_key()?;
        if !is_recovering {
            self.authorizer = next;
        }
        Ok(true)
    }

    /// Checks that the ledger would accept a change that this changer signs.
    ///
    /// # Errors
    /// If `owner.key` was replaced, or the ledger has stalled or follows rules without changes of
    /// keys.
    pub async fn check_can_submit(&self) -> Result<(), Failure> {
        let refused = |reason: &str, next: &str| {
            let message = format!("nothing was changed, because {reason}");
            Err(Failure::new(Exit::Refused, message).next(next))
        };
        if !self.is_authorized() {
            return Err(replaced(self.data));
        }
        if self.status.admitted && self.status.owner_keys.is_none() {
            return refused(
                "keys can change only a minute or two after every node is updated",
                "update the nodes that have an older version; see them with: polity node list --json",
            );
        }
        let info = call(self.node, GetValidators {}).await?;
        let connected = info.validators.iter().filter(|validator| validator.connected).count();
        // Nodes other than validators need not reach a quorum themselves.
        if connected < info.quorum as usize
            && (self.status.validator || self.status.ledger_is_stalled())
        {
            return refused(
                "too few validators are online to produce a block",
                "see what to do with: polity doctor",
            );
        }
        Ok(())
    }

    /// Puts a new key on the ledger, and gives the keys of the owner after that.
    ///
    /// # Errors
    /// [`Code::Refused`] if the ledger refuses it. After other errors it may still become final.
    pub async fn submit(
        &self,
        purpose: KeyPurpose,
        new: &SecretKey,
    ) -> Result<OwnerKeysInfo, ApiError> {
        let (owner, network) = (self.keys.owner, self.status.network);
        let change = match self.kept_invitations.clone() {
            Some(kept) => KeyChange::sign_scheduled(owner, kept, new, network, &self.authorizer),
            None => KeyChange::sign(owner, purpose, new, network, &self.authorizer),
        };
        call(self.node, ChangeKey { change: Box::new(change) }).await
    }

    fn is_authorized(&self) -> bool {
        self.is_recovering() || self.authorizer.public() == self.keys.present_key
    }

    fn is_recovering(&self) -> bool {
        self.keys.recovery_keys.contains(&self.authorizer.public())
    }
}

/// The keys of the owner that has this key, or had it.
pub(crate) async fn keys_of(
    node: &(impl RequestHandler + ?Sized),
    key: PublicKey,
) -> Result<Option<OwnerKeysInfo>, ApiError> {
    match call(node, GetOwnerKeys { key }).await {
        Err(error) if error.code == Code::NotFound => Ok(None),
        keys => keys.map(Some),
    }
}
