//! The objects that flows, services and commands use, which stay hot.

use crate::{Result, Tiers};
use concurrency::lock;
use futures::FutureExt;
use objects::Cid;
use std::time::Duration;
use tokio::time::timeout;

/// How long an eviction waits for the list.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);

impl Tiers {
    /// Other owners name some of these objects, so only the smallest count, up to half of the store.
    pub(crate) async fn roots_in_use(&self) -> Result<Vec<Cid>> {
        let mut roots = Vec::new();
        for capability in &self.hot_capabilities {
            roots.extend(capability.gc_roots().await?);
        }
        let room_bytes = self.usage().await?.1 / 2;
        if self.size_of(roots.clone()).await? > room_bytes {
            let mut sizes = Vec::new();
            for root in roots {
                sizes.push((self.size_of(vec![root]).await?, root));
            }
            roots = smallest(sizes, room_bytes);
        }
        lock(&self.in_use).clone_from(&roots);
        Ok(roots)
    }

    /// Falls back to the last list. Making a new one can need the cluster's majority, or a put that
    /// waits for the caller's eviction.
    pub(crate) async fn known_roots_in_use(&self) -> Vec<Cid> {
        match timeout(LIST_TIMEOUT, self.roots_in_use().boxed()).await {
            Ok(Ok(roots)) => roots,
            failure => {
                tracing::info!(?failure, "eviction uses an earlier list of the objects in use");
                lock(&self.in_use).clone()
            }
        }
    }

    async fn size_of(&self, roots: Vec<Cid>) -> Result<u64> {
        let mut bytes = 0;
        self.visit(roots, &mut |block| bytes += block.size_bytes).await?;
        Ok(bytes)
    }
}

fn smallest(mut sizes: Vec<(u64, Cid)>, mut room_bytes: u64) -> Vec<Cid> {
    sizes.sort_unstable();
    sizes.dedup();
    let fit = |(bytes, root)| {
        room_bytes = room_bytes.checked_sub(bytes)?;
        Some(root)
    };
    sizes.into_iter().map_while(fit).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_object_does_not_displace_small_ones() {
        let [a, b, c] = [b"a", b"b", b"c"].map(|bytes| Cid::of(objects::Codec::Raw, bytes));
        assert_eq!(smallest(vec![(9, a), (4, b), (6, c), (4, b)], 10), [b, c]);
    }
}
