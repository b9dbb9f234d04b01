//! Answers the requests about tiers.

use crate::{
    Result, Tiers,
    bundles::bundle_id,
    content::MAX_LISTED,
    mover::cids_of,
    nesting,
    policies::steps,
    restore::{INVENTORY_PREFIX, new_inventory_name},
    settings::{TierSettings, tier_error},
};
use api::{
    ApiError, Code,
    request::list::{ChangeTiers, GetTiers, LocateContent},
    tiers::{Tier, TierChange, TierInfo, TierPolicy, TierReport, TiersInfo},
};
use archive::{BundleStore, TierKey};
use concurrency::lock;
use futures::FutureExt;
use node_core::{
    RoutesTo,
    errors::{blob_error, internal, refused, store_error},
};
use offline::text::format_size;
use protocol::{port::ArchiveAddress, printable};

const MAX_POLICIES: usize = 1_000;

pub(crate) fn routes(routes: &mut RoutesTo<'_, Tiers>) {
    routes.on(|tiers, GetTiers {}, _| tiers.info().boxed());
    routes.on(|tiers, ChangeTiers { change }, _| tiers.change(change).boxed());
    routes.on(|tiers, LocateContent { content }, _| {
        async move { tiers.locate(&content).await }.boxed()
    });
}

pub(crate) fn add_problem(report: &mut TierReport, problem: String) {
    if report.problems.len() < MAX_LISTED {
        report.problems.push(problem);
    }
}

impl Tiers {
    /// Also updates the totals that the metrics show.
    pub(crate) async fn info(&self) -> Result<TiersInfo> {
        let settings = self.settings.borrow().clone();
        let mut tiers = Vec::new();
        for (tier, settings) in settings.tiers {
            let bundles = self.bundles_in(tier).await?;
            let bundles =
                || bundles.iter().map(|(_, record)| record).filter(|it| it.stored_bytes > 0);
            let connection = self.connection(tier);
            let unfinished =
                || format!("a restore is unfinished: polity storage tier restore {tier}");
            tiers.push(TierInfo {
                tier,
                location: settings.address.to_string(),
                key_id: TierKey::parse(&settings.key.0).map_err(internal)?.id(),
                shared: settings.is_shared,
                bundles: bundles().count() as u64,
                damaged_bundles: bundles().filter(|it| it.is_damaged && it.live_blocks > 0).count()
                    as u64,
                bytes: bundles().map(|it| it.live_bytes).sum(),
                stored_bytes: bundles().map(|it| it.stored_bytes).sum(),
                recalled_bytes: connection.recalled_bytes,
                problem: (connection.is_nested == Some(true))
                    .then(|| nesting::problem(tier))
                    .or_else(|| connection.problem.clone())
                    .or_else(|| settings.is_restoring.then(unfinished)),
            });
        }
        lock(&self.totals).clone_from(&tiers);
        let (hot_bytes, capacity_bytes) = self.usage().await?;
        let problem = self.pressure.outcome.borrow().clone().or(lock(&self.problem).clone());
        Ok(TiersInfo { hot_bytes, capacity_bytes, tiers, policies: settings.policies, problem })
    }

    async fn change(&self, change: TierChange) -> Result<TierReport> {
        let _turn = match change {
            TierChange::SetPolicy(_)
            | TierChange::RemovePolicy { .. }
            | TierChange::Recall { .. } => None,
            _ => Some(self.turn.lock().await),
        };
        let diverged = match change {
            // The name of a bucket lags behind its writes.
            TierChange::Move { .. } | TierChange::Sync { .. } => {
                self.buckets.update_names().await?
            }
            _ => Vec::new(),
        };
        let mut report = TierReport::default();
        match change {
            TierChange::Add { tier, address, key, shared } => {
                let is_shared = shared || matches!(address, ArchiveAddress::Directory(_));
                let inventory = new_inventory_name();
                let settings =
                    TierSettings { address, key, is_shared, inventory, is_restoring: false };
                report.was_in_use = self.add(tier, settings).await?;
            }
            TierChange::Remove { tier, force } => self.remove(tier, force).await?,
            TierChange::Restore { tier, take_over } => {
                report = self.restore(tier, take_over).boxed().await?
            }
            TierChange::Sync { tier } => {
                self.track(
                    tier,
                    self.bundle_store(tier).await?.list_records(INVENTORY_PREFIX).await,
                )?;
                self.connection(tier).is_nested = None;
                self.check_writable(tier).await?;
                // The tier may have lost bundles or the inventory since the last pass.
                self.connection(tier).listed_ms = 0;
                self.connection(tier).inventory = None;
                self.pass().boxed().await?;
                report.bytes = self.update_inventories(Some(tier)).boxed().await?;
                *lock(&self.problem) = None;
                diverged.into_iter().for_each(|problem| add_problem(&mut report, problem));
                for key in self.keys_in(tier, |it| it.is_damaged && it.live_blocks > 0).await? {
                    add_problem(
                        &mut report,
                        format!(
                            "bundle-{} is lost or damaged, and this node has no other copy",
                            bundle_id(key)
                        ),
                    );
                }
            }
            TierChange::Verify { tier } => report = self.verify(tier).boxed().await?,
            TierChange::SetPolicy(policy) => self.set_policy(policy).await?,
            TierChange::RemovePolicy { content } => self.remove_policy(&content)?,
            TierChange::Move { content, tier } => {
                self.settings_of(tier)?;
                // Reading back must not use a download that the connection has kept.
                self.disconnect(tier);
                report = self.move_now(self.resolve(&content).await?, tier).boxed().await?;
                self.changed.notify_one();
            }
            TierChange::Recall { content } => {
                report.bytes = self.recall_content(&content).boxed().await?
            }
        }
        Ok(report)
    }

    async fn add(&self, tier: Tier, mut new: TierSettings) -> Result<bool> {
        let all = self.settings.borrow().tiers.clone();
        if let Some((other, _)) =
            all.iter().find(|(other, it)| **other != tier && it.address == new.address)
        {
            return Err(refused(format!("that location is the {other} tier already"))
                .next("give each tier a location of its own"));
        }
        let bundles = self.connect(tier, &new).await?;
        if let Some(old) = all.get(&tier) {
            if !old.key.0.trim().eq_ignore_ascii_case(new.key.0.trim()) {
                return Err(ApiError::new(
                    Code::Duplicate,
                    format!("this node has a {tier} tier with another key"),
                )
                .next(format!(
                    "give its key file, or remove it: polity storage tier remove {tier}"
                )));
            }
            (new.inventory, new.is_restoring) = (old.inventory.clone(), old.is_restoring);
        }
        // Only a directory can be checked before it has a marker.
        let is_directory = matches!(new.address, ArchiveAddress::Directory(_));
        if is_directory && self.lies_in_store(tier, &new.address, &bundles).await? {
            return Err(nesting::refusal());
        }
        // A marker under an empty mount point would let later bundles go there.
        let is_unchanged = all.get(&tier).is_some_and(|old| old.address == new.address);
        self.check_location(tier, is_unchanged, &bundles).await?;
        let was_in_use = bundles.claim().await.map_err(|error| tier_error(tier, &error))?;
        if !is_directory && self.lies_in_store(tier, &new.address, &bundles).await? {
            if !was_in_use {
                bundles.release().await.map_err(|error| tier_error(tier, &error))?;
            }
            return Err(nesting::refusal());
        }
        // A bundle that went to the old location after this check would be lost.
        let _no_eviction = self.pressure.round.lock().await;
        self.check_location(tier, is_unchanged, &bundles).await?;
        self.store.enable_tiers().await.map_err(blob_error)?;
        self.change_settings(&|settings| drop(settings.tiers.insert(tier, new.clone())))?;
        *self.connection(tier) = Default::default();
        Ok(was_in_use)
    }

    /// Refuses a location that lacks what this node has stored in the tier.
    async fn check_location(
        &self,
        tier: Tier,
        is_unchanged: bool,
        bundles: &BundleStore,
    ) -> Result<()> {
        let failed = |error| tier_error(tier, &error);
        if is_unchanged && bundles.is_claimed().await.map_err(failed)? {
            return Ok(());
        }
        let needed = self.keys_in(tier, |it| it.live_blocks > 0 && !it.is_damaged).await?;
        let listed = bundles.bundle_ids().await.map_err(failed)?;
        let problem = if is_unchanged && listed.is_empty() {
            format!("the {tier} tier is not mounted, or was emptied")
        } else if needed.iter().any(|key| listed.binary_search(&bundle_id(*key)).is_err()) {
            format!("that location lacks bundles of this node's {tier} tier")
        } else {
            return Ok(());
        };
        Err(refused(problem).next(format!(
            "mount it, or copy all objects of the tier there; if they are gone for good, first \
             run: polity storage tier remove {tier} --force"
        )))
    }

    async fn remove(&self, tier: Tier, force: bool) -> Result<()> {
        if self.bundles_in(tier).await?.is_empty() {
            self.settings_of(tier)?;
        }
        // A tier that does not answer can still be removed, unless it has the only copy of something.
        let is_nested = if force { Ok(false) } else { self.is_nested(tier).await };
        if is_nested == Ok(true) {
            self.recall_nested(tier).boxed().await?;
        }
        let _no_eviction = self.pressure.round.lock().await;
        if let Some(bytes) = self.store.forget_tier(tier as u8, force).await.map_err(blob_error)? {
            let size = format_size(bytes);
            let cause = is_nested.err().map(|error| format!(" ({error})")).unwrap_or_default();
            return Err(refused(format!("the {tier} tier has this node's only copy of {size}{cause}")).next(
                "recall that content or move it to another tier, and collect garbage; or give it up with --force",
            ));
        }
        self.change_settings(&|settings| drop(settings.tiers.remove(&tier)))?;
        *self.connection(tier) = Default::default();
        Ok(())
    }

    async fn set_policy(&self, policy: TierPolicy) -> Result<()> {
        let steps = steps(&policy);
        if let Some([(warmer, _), (colder, _)]) =
            steps.windows(2).find(|pair| pair[0].1 >= pair[1].1)
        {
            return Err(refused(format!("content would never be in the {warmer} tier"))
                .next(format!("make --{colder}-after longer than --{warmer}-after")));
        }
        steps.iter().try_for_each(|(tier, _)| self.settings_of(*tier).map(drop))?;
        let bytes = self.locate(&policy.content).await?.bytes;
        if steps.is_empty() {
            self.check_fits(bytes).await?;
        }
        let is_other = |other: &TierPolicy| other.content != policy.content;
        if self.settings.borrow().policies.iter().filter(|it| is_other(it)).count() >= MAX_POLICIES
        {
            return Err(refused(format!("a node can have at most {MAX_POLICIES} policies"))
                .next("set one policy for a name, which covers all names below it"));
        }
        self.change_settings(&|settings| {
            settings.policies.retain(is_other);
            settings.policies.push(policy.clone());
        })
    }

    fn remove_policy(&self, content: &str) -> Result<()> {
        if self.settings.borrow().policies.iter().all(|policy| policy.content != content) {
            return Err(ApiError::new(
                Code::NotFound,
                format!("'{}' has no policy", printable(content, 80)),
            )
            .next("see the policies with: polity storage tier list"));
        }
        self.change_settings(&|settings| {
            settings.policies.retain(|policy| policy.content != content)
        })
    }

    async fn recall_content(&self, content: &str) -> Result<u64> {
        let (roots, mut bytes) = (self.resolve(content).await?, 0);
        let mut walk = self.store.walk(roots.clone());
        while let Some(page) = walk.next_page().await.map_err(blob_error)? {
            if let Some(block) = page.iter().find(|it| !it.is_hot() && !it.is_cold()) {
                return Err(ApiError::new(
                    Code::NotFound,
                    format!("{} is in no tier of this node", block.cid),
                )
                .next("fetch the content from other nodes with: polity pin"));
            }
            bytes += page.iter().map(|block| block.size_bytes).sum::<u64>();
            // Its hot blocks must not make room for its cold ones.
            self.store.touch(cids_of(&page)).await.map_err(store_error)?;
        }
        self.check_fits(bytes).await?;
        self.recall_below(roots).await
    }

    async fn check_fits(&self, bytes: u64) -> Result<()> {
        let room_bytes = self.usage().await?.1 / 100 * crate::eviction::HIGH_PERCENT;
        if bytes > room_bytes {
            let (size, room) = (format_size(bytes), format_size(room_bytes));
            return Err(ApiError::new(
                Code::DiskFull,
                format!("the content has {size}, and the store keeps at most {room} hot"),
            )
            .next("use it where it is: jobs and `polity get` read from tiers"));
        }
        Ok(())
    }
}
