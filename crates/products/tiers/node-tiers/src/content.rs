//! Finds the owner's content, the content that must stay hot, and where its blocks are.

use crate::{Result, Tiers};
use api::{
    ApiError, Code, EntryInfo, USER_LABEL,
    request::{
        call,
        list::{GetName, SearchNames},
    },
    tiers::{ContentLocation, TierShare},
};
use node_core::errors::{blob_error, store_error};
use objects::Cid;
use protocol::printable;
use std::collections::{BTreeSet, HashSet};
use storage::{BlockState, Pin, PinMode};

/// The maximum length of a list in an answer.
pub(crate) const MAX_LISTED: usize = 100;

/// Blocks by the first half of their digest.
#[derive(Default)]
pub(crate) struct BlockSet(HashSet<[u8; 16]>);

impl BlockSet {
    pub(crate) fn insert(&mut self, cid: &Cid) -> bool {
        self.0.insert(short(cid))
    }

    pub(crate) fn contains(&self, cid: &Cid) -> bool {
        self.0.contains(&short(cid))
    }
}

fn short(cid: &Cid) -> [u8; 16] {
    *cid.digest().0.first_chunk().expect("a digest has 32 bytes")
}

/// Whether `content` refers to this entry: by its name, one of its versions, or a name above it.
fn covers(content: &str, entry: &EntryInfo) -> bool {
    let rest = entry.name.strip_prefix(content.trim_end_matches('/'));
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

impl Tiers {
    pub(crate) async fn visit(
        &self,
        roots: Vec<Cid>,
        visit: &mut (dyn FnMut(BlockState) + Send),
    ) -> Result<()> {
        let mut walk = self.store.walk(roots);
        while let Some(page) = walk.next_page().await.map_err(blob_error)? {
            page.into_iter().for_each(&mut *visit);
        }
        Ok(())
    }

    pub(crate) async fn blocks_below(
        &self,
        roots: Vec<Cid>,
        select: fn(&BlockState) -> bool,
    ) -> Result<BlockSet> {
        let mut set = BlockSet::default();
        self.visit(roots, &mut |block| {
            if select(&block) {
                set.insert(&block.cid);
            }
        })
        .await?;
        Ok(set)
    }

    /// The names of this node's owner, without the reserved ones.
    pub(crate) async fn names(&self) -> Result<Vec<EntryInfo>> {
        let (api, mut names, mut after) = (self.api()?, Vec::new(), None);
        loop {
            let request = SearchNames { under: Some(String::new()), after, ..Default::default() };
            let page = call(&*api, request).await?;
            names.extend(
                page.entries.into_iter().filter(|it| !it.deleted && !it.name.starts_with('.')),
            );
            after = page.next;
            if after.is_none() {
                return Ok(names);
            }
        }
    }

    async fn visit_pins(&self, prefix: &str, visit: &mut (dyn FnMut(Pin) + Send)) -> Result<()> {
        let mut after = None;
        loop {
            let page = self.store.pins(prefix, after, usize::MAX).await.map_err(store_error)?;
            let Some(last) = page.last() else { return Ok(()) };
            after = Some((last.label.clone(), last.root));
            page.into_iter().for_each(&mut *visit);
        }
    }

    pub(crate) async fn user_pins(&self) -> Result<Vec<Pin>> {
        let mut pins = Vec::new();
        self.visit_pins(USER_LABEL, &mut |pin| pins.push(pin)).await?;
        Ok(pins)
    }

    /// The objects that a name or a CID refers to; none if there is no such name.
    pub(crate) async fn roots_of(&self, content: &str, names: &[EntryInfo]) -> Result<Vec<Cid>> {
        if let Ok(cid) = content.parse() {
            return Ok(vec![cid]);
        }
        let own: Vec<_> =
            names.iter().filter(|it| covers(content, it)).filter_map(|it| it.cid).collect();
        if !own.is_empty() {
            return Ok(own);
        }
        match call(&*self.api()?, GetName { name: content.into(), with_path: false }).await {
            Err(error)
                if matches!(error.code, Code::NotFound | Code::Malformed | Code::Refused) =>
            {
                Ok(Vec::new())
            }
            found => Ok(Vec::from_iter(found?.entry.cid)),
        }
    }

    pub(crate) async fn resolve(&self, content: &str) -> Result<Vec<Cid>> {
        let roots = self.roots_of(content, &self.names().await?).await?;
        if roots.is_empty() {
            let message = format!(
                "'{}' is neither a CID nor the name of any content",
                printable(content, 80)
            );
            return Err(
                ApiError::new(Code::NotFound, message).next("see the names with: polity name list")
            );
        }
        Ok(roots)
    }

    /// All objects that stay hot.
    pub(crate) async fn hot_roots(&self, names: &[EntryInfo]) -> Result<Vec<Cid>> {
        Ok([self.roots_in_use().await?, self.fixed_roots(names).await?].concat())
    }

    /// The objects that never leave: shards, protected objects, the receipts that every collection
    /// reads, and content whose policy says so.
    pub(crate) async fn fixed_roots(&self, names: &[EntryInfo]) -> Result<Vec<Cid>> {
        let mut roots: Vec<_> = self
            .context
            .home
            .cluster
            .read_if_attached(|work| work.finished().map(|it| it.receipt).collect());
        self.visit_pins("", &mut |pin| {
            let reaches_leaves =
                pin.mode == PinMode::Recursive || pin.root.codec() == objects::Codec::Raw;
            if pin.label.as_str() != USER_LABEL && reaches_leaves {
                roots.push(pin.root);
            }
        })
        .await?;
        let manifests = self.context.objects.shard_manager.manifests();
        roots.extend(
            manifests
                .iter()
                .filter(|(_, it)| it.by == self.context.me())
                .map(|(_, it)| it.payload.root),
        );
        let policies = self.settings.borrow().policies.clone();
        for policy in policies {
            if crate::policies::steps(&policy).is_empty() {
                roots.extend(self.roots_of(&policy.content, names).await?);
            }
        }
        Ok(roots)
    }

    pub(crate) async fn locate(&self, content: &str) -> Result<ContentLocation> {
        let roots = self.resolve(content).await?;
        let share = |tier| {
            let problem = self.connection(tier).problem.clone();
            TierShare { tier, bytes: 0, recall_bytes: 0, pieces: Vec::new(), problem }
        };
        let tiers = self.tiers().into_iter().map(share).collect();
        let mut found = ContentLocation { tiers, ..ContentLocation::default() };
        let (mut bundles, mut cold) = (BTreeSet::new(), BlockSet::default());
        self.visit(roots.clone(), &mut |block| {
            count(&mut found, &block);
            bundles.extend(block.copies.iter().map(|copy| copy.bundle));
            if block.is_cold() {
                cold.insert(&block.cid);
            }
        })
        .await?;
        for share in &mut found.tiers {
            let used = self
                .bundles_in(share.tier)
                .await?
                .into_iter()
                .filter(|(key, _)| bundles.contains(key));
            share.pieces = used.filter_map(|(_, record)| record.piece).take(MAX_LISTED).collect();
        }
        let names = self.names().await?;
        let policies = self.settings.borrow().policies.clone();
        let roots = BTreeSet::from_iter(roots);
        for policy in policies {
            if self.roots_of(&policy.content, &names).await?.iter().any(|root| roots.contains(root))
            {
                found.policies.push(policy);
            }
        }
        if !cold.0.is_empty() {
            found.waiting_jobs = self.jobs_that_need(&cold).await?;
        }
        found.roots = roots.into_iter().take(MAX_LISTED).collect();
        Ok(found)
    }
}

fn count(found: &mut ContentLocation, block: &BlockState) {
    let warmest = block.tiers().next();
    found.bytes += block.size_bytes;
    found.hot_bytes += if block.is_hot() { block.size_bytes } else { 0 };
    match warmest {
        None if block.is_hot() => found.only_hot_bytes += block.size_bytes,
        None if block.is_cold() => found.damaged_bytes += block.size_bytes,
        None => found.missing_blocks += 1,
        Some(_) => {}
    }
    for copy in block.copies.iter().filter(|copy| !copy.is_suspect) {
        if let Some(share) = found.tiers.iter_mut().find(|it| it.tier as u8 == copy.bundle.0) {
            share.bytes += block.size_bytes;
            if block.is_cold() && warmest == Some(copy.bundle.0) {
                share.recall_bytes += u64::from(copy.stored_bytes);
            }
        }
    }
}
