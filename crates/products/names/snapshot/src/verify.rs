//! Reads a whole snapshot, and checks every byte without writing any.

use crate::{Problem, ProgressCallback, Snapshot, blocks::CHUNKS_AT_ONCE};
use client::Failure;
use concurrency::try_blocking;
use identity::{Digest, Sha256};
use serde::Serialize;
use std::collections::{BTreeMap, HashSet};

#[derive(Clone, Debug, Default, Serialize)]
pub struct VerifyReport {
    pub files: u64,
    pub segments: u64,
    /// The segments that are incomplete, or do not have their SHA-256.
    pub damaged_segments: Vec<String>,
    /// The files that cannot be restored.
    pub problems: Vec<Problem>,
}

/// # Errors
/// If the node fails.
pub async fn verify(
    snapshot: Snapshot,
    progress: ProgressCallback,
) -> Result<VerifyReport, Failure> {
    try_blocking(move || {
        let mut pieces = BTreeMap::<_, Vec<_>>::new();
        for (id, location) in &snapshot.pieces {
            pieces.entry((location.segment, location.chunk)).or_default().push(id);
        }
        let total =
            snapshot.segments.iter().map(|(_, it)| it.size_bytes).fold(0, u64::saturating_add);
        let mut damaged_segments: Vec<_> =
            snapshot.lost_segments.iter().map(|it| it.0.to_string()).collect();
        let mut intact = HashSet::<&Digest>::new();
        for (at, (cid, segment)) in (0..).zip(&snapshot.segments) {
            snapshot.prefetch([at])?;
            let (mut hasher, mut chunk) = (Sha256::new(), 0);
            for cids in segment.chunks.chunks(CHUNKS_AT_ONCE) {
                for sealed in snapshot.blocks.get(cids)? {
                    // Damage to a chunk shows in the hash, and in the files that need it.
                    let sealed = sealed.unwrap_or_default();
                    hasher.update(&sealed);
                    progress(sealed.len() as u64, Some(total));
                    let plain = snapshot.codec.open(sealed).unwrap_or_default();
                    let ids = pieces.get(&(at, chunk)).into_iter().flatten();
                    intact.extend(ids.filter(|id| snapshot.piece_in(&plain, id).is_ok()));
                    chunk += 1;
                }
            }
            damaged_segments.extend((hasher.finish() != segment.sha256.0).then(|| cid.to_string()));
        }
        let files = || snapshot.items.iter().filter_map(|item| Some((item, item.file()?)));
        let broken = files().filter(|(_, content)| !content.pieces().all(|id| intact.contains(id)));
        Ok(VerifyReport {
            files: files().count() as u64,
            segments: (snapshot.segments.len() + snapshot.lost_segments.len()) as u64,
            damaged_segments,
            problems: broken
                .map(|(item, _)| Problem::new(&item.path, "damaged or out of reach"))
                .collect(),
        })
    })
    .await
    .map_err(Failure::internal)?
}
