//! Recognises a nested tier: one that lies in the store that it serves.
//!
//! Such a tier frees no space and is no backup. In a bucket, it would also store its own bundles again
//! and again. The checks write nothing, because eviction waits for them while the store is full.

use crate::{Result, Tiers, settings::tier_error};
use api::{
    ApiError, Code,
    request::{call, list::GetObject},
    tiers::Tier,
};
use archive::{Bucket, BundleStore};
use futures::FutureExt;
use node_core::errors::{blob_error, internal, refused, store_error};
use protocol::{flow::S3Address, port::ArchiveAddress};
use std::{collections::BTreeMap, io, os::unix::fs::MetadataExt, path::Path, time::Duration};
use tokio::time::timeout;

/// An unreachable network share blocks forever.
const DIRECTORY_TIMEOUT: Duration = Duration::from_secs(600);

pub(crate) fn refusal() -> ApiError {
    refused("that location lies in this node's own store or data directory")
        .next("choose a directory elsewhere, or name a server outside this cluster with --endpoint")
}

pub(crate) fn problem(tier: Tier) -> String {
    format!(
        "the {tier} tier lies in this node's own store or data directory, so it is no backup and \
         takes no more content; bring its content back with `polity storage tier remove {tier}`"
    )
}

impl Tiers {
    pub(crate) async fn is_nested(&self, tier: Tier) -> Result<bool> {
        if let Some(is_nested) = self.connection(tier).is_nested {
            return Ok(is_nested);
        }
        let address = self.settings_of(tier)?.address;
        let bundles = self.bundle_store(tier).await?;
        let is_nested = self.lies_in_store(tier, &address, &bundles).boxed().await?;
        self.connection(tier).is_nested = Some(is_nested);
        Ok(is_nested)
    }

    pub(crate) async fn check_writable(&self, tier: Tier) -> Result<()> {
        if self.is_nested(tier).await? { Err(refused(problem(tier))) } else { Ok(()) }
    }

    /// Leaves out the tiers that are known to be nested.
    pub(crate) fn writable_tiers(&self) -> Vec<Tier> {
        let mut tiers = self.tiers();
        tiers.retain(|tier| self.connection(*tier).is_nested != Some(true));
        tiers
    }

    /// A server has many names, so buckets and programs are recognised by their random marker.
    pub(crate) async fn lies_in_store(
        &self,
        tier: Tier,
        address: &ArchiveAddress,
        bundles: &BundleStore,
    ) -> Result<bool> {
        match address {
            ArchiveAddress::Directory(path) => {
                let path = path.clone();
                let root = self.context.data.root().to_owned();
                // An unusable directory fails its first request, which names the cause.
                let check = concurrency::blocking(move || {
                    let holds = |outer: &Path| matches!(is_within(path.as_ref(), outer), Ok(true));
                    holds(&root) || holds(&root.join("store"))
                });
                let silent =
                    |_| refused(format!("the directory of the {tier} tier does not answer"));
                timeout(DIRECTORY_TIMEOUT, check).await.map_err(silent)?.map_err(internal)
            }
            ArchiveAddress::Bucket(bucket) => {
                let secret = self.secret_of(tier, address)?;
                self.is_own_bucket(tier, bucket, secret.as_ref().map(|secret| secret.as_str()))
                    .await
            }
            ArchiveAddress::Program { .. } => {
                let marker =
                    bundles.marker_cid().await.map_err(|error| tier_error(tier, &error))?;
                Ok(self.store.knows(vec![marker]).await.map_err(store_error)? == [true])
            }
        }
    }

    async fn is_own_bucket(
        &self,
        tier: Tier,
        address: &S3Address,
        secret: Option<&str>,
    ) -> Result<bool> {
        let failed = |error| tier_error(tier, &error);
        let remote = Bucket::open(address, secret).await.map_err(failed)?;
        let (bucket, key) = remote.marker_location();
        let own = call(&*self.api()?, GetObject { bucket, key, ..GetObject::default() }).await;
        if own.as_ref().is_err_and(|error| error.code == Code::NotFound) {
            return Ok(false);
        }
        let marker = remote.describe_marker().await.map_err(failed)?;
        match own {
            // A copy on another server has the same ETag, but its own time.
            Ok(own) => Ok(marker.etag.contains(&own.info.etag)
                && marker
                    .modified_seconds
                    .is_none_or(|seconds| seconds == own.info.modified.0 / 1_000)),
            Err(error) if marker.is_from_polity => Err(error),
            // Tiers also work while the cluster has no majority.
            Err(_) => Ok(false),
        }
    }

    /// Recalls the newest bundle first, because it may hold the blocks of older bundles.
    pub(crate) async fn recall_nested(&self, tier: Tier) -> Result<()> {
        let mut by_bundle = BTreeMap::<_, Vec<_>>::new();
        let mut after = None;
        loop {
            let page = self.store.list_cold(after).await.map_err(blob_error)?;
            let Some(last) = page.last() else { break };
            after = Some(last.cid);
            for block in page.into_iter().filter(|block| block.is_cold()) {
                if let Some(copy) = block.copies.iter().find(|copy| copy.bundle.0 == tier as u8) {
                    by_bundle.entry(copy.bundle).or_default().push(block);
                }
            }
        }
        for blocks in by_bundle.into_values().rev() {
            self.recall_all(blocks).await.map_err(|error| match error.code {
                Code::DiskFull => {
                    ApiError::new(Code::DiskFull, "the store has no room for the tier's content")
                        .next("raise quota_bytes or add another tier, and try again")
                }
                _ => error,
            })?;
        }
        Ok(())
    }
}

/// Another disk that is mounted below `outer` is not within it.
fn is_within(path: &Path, outer: &Path) -> io::Result<bool> {
    Ok(path.canonicalize()?.starts_with(outer.canonicalize()?)
        && path.metadata()?.dev() == outer.metadata()?.dev())
}
