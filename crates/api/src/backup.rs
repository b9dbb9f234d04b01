//! Reads and writes the backup file of a cluster's replicated state.
//!
//! The file consists of [`MAGIC`], the length of the head (u32, big endian), the head (canonical
//! DAG-CBOR of a signed [`BackupHead`]), the state with which the cluster began, and the current
//! state.

use identity::{Digest, NetworkId, PublicKey, Sign, Signed, canonical};
use protocol::Time;
use serde::{Deserialize, Serialize};
use std::io::{self, Read};

/// The first bytes of the file.
pub const MAGIC: &[u8; 24] = b"polity cluster backup 1\n";
/// Maximum size of a head in bytes; a thousand members take most of it.
pub const HEAD_BYTES: usize = 64 << 10;
/// Size in bytes of the pieces from which the digest is computed; only the last piece may be
/// smaller.
pub const PIECE_BYTES: usize = 1 << 20;
/// Maximum size of each of the two states in bytes.
pub const STATE_BYTES: u64 = 1 << 30;

/// Describes the content of a backup, and allows its verification.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BackupHead {
    pub network: NetworkId,
    /// The id of the cluster.
    pub cluster: Digest,
    /// The name that its owner gave it.
    pub name: String,
    /// The term of the last log entry that the backup includes.
    pub term: u64,
    /// The index of the last log entry that the backup includes.
    pub index: u64,
    /// The time of that entry, by the clock of the leader.
    pub at: Time,
    /// The time of the backup, by the clock of the node that signed it.
    pub made: Time,
    /// The members of the cluster, sorted.
    pub members: Vec<PublicKey>,
    /// Number of unfinished jobs.
    pub jobs: u64,
    /// Size in bytes of the state with which the cluster began.
    pub origin_bytes: u64,
    /// Size in bytes of the current state.
    pub state_bytes: u64,
    /// The digest of both states, computed by [`digest_of`].
    pub digest: Digest,
}

impl Sign for BackupHead {
    const DOMAIN: &'static str = "cluster-backup";
}

/// Why a file is not a valid backup.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The file cannot be read.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// The file is not a backup, or one of a later version.
    #[error("this is not a cluster backup that this version can read")]
    Foreign,
    /// The content of the file is invalid.
    #[error("the backup is damaged: {0}")]
    Damaged(String),
    /// The backup is of another network.
    #[error("the backup belongs to the network {of}, not to {ours}")]
    Network { of: NetworkId, ours: NetworkId },
}

/// A backup whose signature, lengths and digest were verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backup {
    pub head: Signed<BackupHead>,
    /// The state with which the cluster began.
    pub origin: Vec<u8>,
    /// The current state.
    pub state: Vec<u8>,
}

/// The digest of the two states of a backup.
pub fn digest_of(origin: &[u8], state: &[u8]) -> Digest {
    let mut pieces = PieceHasher::default();
    pieces.push(origin);
    pieces.push(state);
    pieces.finish()
}

/// Encodes the beginning of the file, up to the states.
///
/// # Errors
/// [`BackupError::Damaged`] if the head is larger than [`HEAD_BYTES`].
pub fn encode_head(head: &Signed<BackupHead>) -> Result<Vec<u8>, BackupError> {
    let encoded = canonical::encode(head);
    let length = u32::try_from(encoded.len()).ok().filter(|_| encoded.len() <= HEAD_BYTES);
    let length = length.ok_or_else(|| damaged("its head is too large"))?;
    Ok([&MAGIC[..], &length.to_be_bytes(), &encoded].concat())
}

/// Reads a whole backup and checks its signature, lengths and digest. The caller must decide
/// whether to trust the signer.
///
/// # Errors
/// [`BackupError`].
pub fn read(file: &mut impl Read, network: NetworkId) -> Result<Backup, BackupError> {
    let head = read_head(file, network)?;
    let (mut pieces, mut states) = (PieceHasher::default(), [Vec::new(), Vec::new()]);
    let sizes = [head.payload.origin_bytes, head.payload.state_bytes];
    for (state, size_bytes) in states.iter_mut().zip(sizes) {
        copy(file, size_bytes, |bytes| {
            pieces.push(bytes);
            state.extend_from_slice(bytes);
        })?;
    }
    check_end(file, pieces, &head)?;
    let [origin, state] = states;
    Ok(Backup { head, origin, state })
}

/// Checks a backup like [`read`], without keeping the states in memory.
///
/// # Errors
/// [`BackupError`].
pub fn check(file: &mut impl Read, network: NetworkId) -> Result<Signed<BackupHead>, BackupError> {
    let head = read_head(file, network)?;
    let mut pieces = PieceHasher::default();
    copy(file, head.payload.origin_bytes, |bytes| pieces.push(bytes))?;
    copy(file, head.payload.state_bytes, |bytes| pieces.push(bytes))?;
    check_end(file, pieces, &head)?;
    Ok(head)
}

fn read_head(file: &mut impl Read, network: NetworkId) -> Result<Signed<BackupHead>, BackupError> {
    let mut begin = [0; MAGIC.len() + 4];
    file.read_exact(&mut begin).map_err(cut)?;
    let Some(length) = begin.strip_prefix(&MAGIC[..]) else { return Err(BackupError::Foreign) };
    let length = length.try_into().map(u32::from_be_bytes).unwrap_or(u32::MAX) as usize;
    if length > HEAD_BYTES {
        return Err(damaged("its head is too large"));
    }
    let mut bytes = vec![0; length];
    file.read_exact(&mut bytes).map_err(cut)?;
    let head: Signed<BackupHead> =
        canonical::decode(&bytes, HEAD_BYTES).map_err(|error| damaged(error.to_string()))?;
    let of = head.payload.network;
    if of != network {
        return Err(BackupError::Network { of, ours: network });
    }
    head.check(network).map_err(|error| damaged(error.to_string()))?;
    if head.payload.origin_bytes.max(head.payload.state_bytes) > STATE_BYTES {
        return Err(damaged("it claims to be larger than any backup can be"));
    }
    Ok(head)
}

/// Reads `size_bytes` bytes, one piece at a time.
fn copy(
    file: &mut impl Read,
    size_bytes: u64,
    mut take: impl FnMut(&[u8]),
) -> Result<(), BackupError> {
    let mut rest = size_bytes;
    let mut piece = vec![0; PIECE_BYTES];
    while rest > 0 {
        let size = usize::try_from(rest).unwrap_or(PIECE_BYTES).min(PIECE_BYTES);
        file.read_exact(&mut piece[..size]).map_err(cut)?;
        take(&piece[..size]);
        rest -= size as u64;
    }
    Ok(())
}

fn check_end(
    file: &mut impl Read,
    pieces: PieceHasher,
    head: &Signed<BackupHead>,
) -> Result<(), BackupError> {
    if file.read(&mut [0])? > 0 {
        return Err(damaged("it has extra bytes at its end"));
    }
    if pieces.finish() != head.payload.digest {
        return Err(damaged("its content does not match its signature"));
    }
    Ok(())
}

fn damaged(reason: impl Into<String>) -> BackupError {
    BackupError::Damaged(reason.into())
}

fn cut(error: io::Error) -> BackupError {
    match error.kind() {
        io::ErrorKind::UnexpectedEof => damaged("it is truncated"),
        _ => BackupError::Io(error),
    }
}

/// Computes the digest of bytes that arrive in portions of any size.
struct PieceHasher {
    hasher: identity::Hasher,
    piece: Vec<u8>,
}

impl Default for PieceHasher {
    fn default() -> Self {
        Self { hasher: identity::Hasher::new("polity cluster backup"), piece: Vec::new() }
    }
}

impl PieceHasher {
    fn push(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let (now, rest) = bytes.split_at(bytes.len().min(PIECE_BYTES - self.piece.len()));
            self.piece.extend_from_slice(now);
            if self.piece.len() == PIECE_BYTES {
                self.hasher.part(&self.piece);
                self.piece.clear();
            }
            bytes = rest;
        }
    }

    fn finish(mut self) -> Digest {
        if !self.piece.is_empty() {
            self.hasher.part(&self.piece);
        }
        self.hasher.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::SecretKey;

    const NETWORK: NetworkId = NetworkId(Digest([7; 32]));

    fn file(origin: &[u8], state: &[u8]) -> Vec<u8> {
        let head = BackupHead {
            network: NETWORK,
            cluster: Digest([1; 32]),
            name: "home".into(),
            term: 3,
            index: 1_234,
            at: Time(5),
            made: Time(6),
            members: vec![PublicKey([2; 32])],
            jobs: 1,
            origin_bytes: origin.len() as u64,
            state_bytes: state.len() as u64,
            digest: digest_of(origin, state),
        };
        let head = Signed::new(head, NETWORK, &SecretKey::from_seed([1; 32]));
        [encode_head(&head).unwrap(), origin.to_vec(), state.to_vec()].concat()
    }

    #[test]
    fn a_complete_backup_is_read_as_it_was_written() {
        let (origin, state) = (vec![1; 300], vec![2; PIECE_BYTES * 2 + 5]);
        let file = file(&origin, &state);
        let backup = read(&mut &file[..], NETWORK).unwrap();
        assert_eq!((&backup.origin, &backup.state), (&origin, &state));
        assert_eq!(check(&mut &file[..], NETWORK).unwrap(), backup.head);
    }

    #[test]
    fn an_altered_or_cut_backup_is_refused() {
        let file = file(b"first", b"then");
        for at in 0..file.len() {
            let mut altered = file.clone();
            altered[at] ^= 1;
            assert!(read(&mut &altered[..], NETWORK).is_err(), "byte {at}");
            assert!(check(&mut &file[..at], NETWORK).is_err(), "{at} bytes");
        }
        let longer = [&file[..], b"x"].concat();
        assert!(matches!(check(&mut &longer[..], NETWORK), Err(BackupError::Damaged(_))));
    }

    #[test]
    fn a_backup_of_another_network_is_refused() {
        let other = NetworkId(Digest([8; 32]));
        let refused = check(&mut &file(b"", b"")[..], other);
        assert!(matches!(refused, Err(BackupError::Network { .. })));
    }
}
