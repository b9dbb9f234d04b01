//! Recognises a nested tier: one that lies in the store that it serves.
//!
//! Such a tier frees no space and is no backup. In a bucket, it would also store its own bundles again
//! and again.

use crate::{
    Result, Tiers,
    settings::{is_damage, tier_error},
};
use api::{
    ApiError, Code,
    request::{call, list::GetObject},
    tiers::Tier,
};
use archive::{Bucket, BundleStore};
use futures::FutureExt;
use node_core::errors::{blob_error, internal, refused, store_error};
use objects::Cid;
use protocol::{flow::S3Address, port::ArchiveAddress};
use std::{
    collections::BTreeMap,
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::timeout;

/// An unreachable network share blocks forever. So can a check that needs room in a full store,
/// because eviction waits for the check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(600);

/// An object that a program has written, and that the store lacks so far. It arrives later if the
/// program writes to another machine of the cluster.
#[derive(Clone, Copy)]
pub(crate) struct Trace {
    cid: Cid,
    /// Otherwise it is the marker.
    is_probe: bool,
}

pub(crate) fn refusal() -> ApiError {
    refused("that location lies in this node's own store or data directory")
        .next("choose a directory elsewhere, or name a server outside this cluster with --endpoint")
}

pub(crate) fn problem(tier: Tier) -> String {
    format!(
        "the {tier} tier lies in this node's own store, so it is no backup and takes no more \
         content; bring its content back with `polity storage tier remove {tier}`"
    )
}

impl Tiers {
    pub(crate) async fn is_nested(&self, tier: Tier) -> Result<bool> {
        let trace = self.connection(tier).awaited_trace;
        if let Some(Trace { cid, is_probe }) = trace
            && self.store_knows(cid).await?
        {
            self.connection(tier).is_nested = is_probe.then_some(true);
        }
        if let Some(is_nested) = self.connection(tier).is_nested {
            return Ok(is_nested);
        }
        let address = self.settings_of(tier)?.address;
        // A directory never stores its own bundles again, so an existing one stays in use.
        if matches!(address, ArchiveAddress::Directory(_)) {
            return Ok(false);
        }
        let bundles = self.bundle_store(tier).await?;
        let is_nested = self.lies_in_store(tier, &address, &bundles).await?;
        self.connection(tier).is_nested = Some(is_nested);
        Ok(is_nested)
    }

    /// A tier stays in use while it cannot be checked, for example without a majority of the cluster.
    pub(crate) async fn is_writable(&self, tier: Tier) -> bool {
        let is_nested = self.is_nested(tier).await;
        if let Err(error) = &is_nested {
            tracing::debug!(%tier, %error, "cannot check whether a tier lies in this store");
        }
        is_nested != Ok(true)
    }

    pub(crate) async fn check_writable(&self, tier: Tier) -> Result<()> {
        if self.is_writable(tier).await { Ok(()) } else { Err(refused(problem(tier))) }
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
        let check = match address {
            ArchiveAddress::Directory(path) => self.is_own_directory(path.into()).boxed(),
            ArchiveAddress::Bucket(bucket) => Box::pin(async move {
                let secret = self.secret_of(tier, address)?;
                self.is_own_bucket(tier, bucket, secret.as_ref().map(|secret| secret.as_str()))
                    .await
            }),
            ArchiveAddress::Program { .. } => self.writes_to_store(tier, bundles).boxed(),
        };
        let silent = |_| refused(format!("the {tier} tier does not answer"));
        timeout(CHECK_TIMEOUT, check).await.map_err(silent)?
    }

    /// An unusable directory fails its first request, which names the cause.
    async fn is_own_directory(&self, path: PathBuf) -> Result<bool> {
        let root = self.context.data.root().to_owned();
        let check = concurrency::blocking(move || {
            [root.join("store"), root].iter().any(|own| matches!(is_within(&path, own), Ok(true)))
        });
        check.await.map_err(internal)
    }

    async fn writes_to_store(&self, tier: Tier, bundles: &BundleStore) -> Result<bool> {
        let failed = |error| tier_error(tier, &error);
        let marker = bundles.marker_cid().await.map_err(failed)?;
        let has_marker = self.store_knows(marker).await?;
        // Anybody may have stored a copy of the marker, so a new object decides.
        let cid = if has_marker { bundles.probe().await.map_err(failed)? } else { marker };
        let is_nested = has_marker && self.store_knows(cid).await?;
        self.connection(tier).awaited_trace =
            (!is_nested).then_some(Trace { cid, is_probe: has_marker });
        Ok(is_nested)
    }

    async fn store_knows(&self, cid: Cid) -> Result<bool> {
        Ok(self.store.knows(vec![cid]).await.map_err(store_error)? == [true])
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
            match self.recall_all(blocks).await {
                Ok(_) => {}
                // The other bundles may be whole. The removal then reports what is left.
                Err(error) if is_damage(&error) => tracing::warn!(%error, "a bundle is damaged"),
                Err(error) if error.code == Code::DiskFull => {
                    let full =
                        ApiError::new(error.code, "the store has no room for the tier's content");
                    return Err(full.next("raise quota_bytes or add another tier, and try again"));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

/// Another disk that is mounted below `outer` is not within it.
fn is_within(path: &Path, outer: &Path) -> io::Result<bool> {
    Ok(path.canonicalize()?.starts_with(outer.canonicalize()?)
        && path.metadata()?.dev() == outer.metadata()?.dev())
}
