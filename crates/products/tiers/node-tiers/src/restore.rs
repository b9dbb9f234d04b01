//! Keeps each tier sufficient for a restore, and restores from one.
//!
//! An object that is partly in tiers is copied whole to the coldest of them. An inventory in the tier
//! lists the pins and names of these objects.

use crate::{
    Result, Tiers,
    bundles::copies_in,
    mover::{Mover, Transfer, cids_of, run_all},
    recall::PARALLEL_DOWNLOADS,
    requests::add_problem,
    settings::is_damage,
};
use api::{
    Code, Metadata, USER_LABEL,
    request::{call, list::SetName},
    tiers::{Tier, TierPolicy, TierReport},
};
use archive::{BundleId, BundleStore};
use concurrency::lock;
use futures::FutureExt;
use identity::Digest;
use node_core::errors::{blob_error, internal, refused, store_error};
use objects::Cid;
use protocol::{Time, catalog::EntryType};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Mutex,
};
use storage::{BlockState, BundleRecord, Pin, PinMode};

pub(crate) const INVENTORY_PREFIX: &str = "inventory-1-";

#[derive(Default, Serialize, Deserialize)]
struct Inventory {
    pins: Vec<Pin>,
    names: Vec<SavedName>,
    policies: Vec<TierPolicy>,
}

#[derive(Serialize, Deserialize)]
struct SavedName {
    /// With its version.
    name: String,
    time: Time,
    entry_type: EntryType,
    cid: Option<Cid>,
    tags: BTreeSet<String>,
    metadata: Metadata,
}

pub(crate) fn new_inventory_name() -> String {
    format!("{INVENTORY_PREFIX}{}", BundleId::random())
}

impl Tiers {
    /// A node that knows no bundle of a tier may have lost its store. Its next inventory must not
    /// replace the one that a restore needs.
    pub(crate) async fn preserve_inventories(&self) -> Result<()> {
        for tier in self.tiers() {
            if self.bundles_in(tier).await?.is_empty() {
                self.change_settings(&|settings| {
                    settings.tiers.entry(tier).and_modify(|it| it.inventory = new_inventory_name());
                })?;
            }
        }
        Ok(())
    }

    /// Completes objects, copies all of them to the tier `everything`, and writes the inventories.
    /// Returns the size of the new copies.
    pub(crate) async fn update_inventories(&self, everything: Option<Tier>) -> Result<u64> {
        if everything.is_none() && self.store.bundles().await.map_err(blob_error)?.is_empty() {
            return Ok(0);
        }
        let pins = self.user_pins().await?;
        let names = self.names().await?;
        let tiers = self.writable_tiers();
        let roots: BTreeSet<_> =
            pins.iter().map(|pin| pin.root).chain(names.iter().filter_map(|it| it.cid)).collect();
        let (mut held, mut incomplete) = <([BTreeSet<Cid>; 3], [Vec<Cid>; 3])>::default();
        for root in roots {
            let (total, shares) = self.shares_of(root).await?;
            // One small file in common with cold content does not cause an upload.
            let coldest = tiers.iter().copied().rfind(|tier| shares[*tier as usize] > total / 100);
            for tier in tiers.iter().copied().filter(|_| total > 0) {
                if shares[tier as usize] == total {
                    held[tier as usize].insert(root);
                } else if [coldest, everything].contains(&Some(tier)) {
                    held[tier as usize].insert(root);
                    incomplete[tier as usize].push(root);
                }
            }
        }
        let mut copied = Ok(0);
        for tier in tiers {
            let held = &held[tier as usize];
            let names = names.iter().filter(|it| it.cid.is_none_or(|cid| held.contains(&cid)));
            let inventory = Inventory {
                pins: pins.iter().filter(|pin| held.contains(&pin.root)).cloned().collect(),
                names: names.cloned().map(SavedName::from).collect(),
                policies: self.settings.borrow().policies.clone(),
            };
            let roots = std::mem::take(&mut incomplete[tier as usize]);
            let result = self.complete(tier, roots, inventory).await;
            copied = copied.and_then(|bytes| Ok(bytes + result?));
        }
        copied
    }

    /// The size of an object on this node, and in each tier. Also recalls its blocks with links, which
    /// are cold only after damage.
    async fn shares_of(&self, root: Cid) -> Result<(u64, [u64; 3])> {
        let (mut total, mut shares, mut cold_nodes) = (0, [0; 3], Vec::new());
        self.visit(vec![root], &mut |block| {
            // An empty block counts, too, and so does a damaged copy, which somebody may yet repair.
            let weight = block.size_bytes + u64::from(block.is_hot() || block.is_cold());
            total += weight;
            block.copies.iter().for_each(|copy| shares[usize::from(copy.bundle.0)] += weight);
            if !block.is_leaf() && block.is_cold() && block.is_present() {
                cold_nodes.push(block);
            }
        })
        .await?;
        self.recall_all(cold_nodes).await?;
        Ok((total, shares))
    }

    async fn complete(&self, tier: Tier, roots: Vec<Cid>, inventory: Inventory) -> Result<u64> {
        let (mut walk, mut mover) =
            (self.store.walk(roots), Mover::new(self, tier, Transfer::Copy));
        while let Some(page) = walk.next_page().await.map_err(blob_error)? {
            for block in page {
                if block.is_present() && !block.is_in(tier as u8) {
                    mover.add(block).await?;
                }
            }
        }
        let copied_bytes = mover.finish().await?;
        let bytes = serde_json::to_vec(&inventory).map_err(internal)?;
        let digest = Some(Digest::of("polity inventory", &[&bytes]));
        let is_new = self.connection(tier).inventory != digest;
        // A node that has only restored from a tier leaves it as it is.
        if is_new && !self.keys_in(tier, |it| !it.is_borrowed).await?.is_empty() {
            let name = self.settings_of(tier)?.inventory;
            self.track(tier, self.bundle_store(tier).await?.put_record(&name, bytes).await)?;
            self.connection(tier).inventory = digest;
        }
        Ok(copied_bytes)
    }

    pub(crate) async fn restore(&self, tier: Tier, take_over: bool) -> Result<TierReport> {
        let bundles = self.bundle_store(tier).await?;
        let records = self.track(tier, bundles.list_records(INVENTORY_PREFIX).await)?;
        let (mut all, mut report) = (Inventory::default(), TierReport::default());
        for name in &records {
            let bytes = match self.track(tier, bundles.get_record(name).await) {
                Err(error) if is_damage(&error) => {
                    add_problem(&mut report, error.message);
                    continue;
                }
                bytes => bytes?,
            };
            let Some(bytes) = bytes else {
                add_problem(
                    &mut report,
                    format!("the tier lists record-{name}, but does not have it"),
                );
                continue;
            };
            let inventory: Inventory = serde_json::from_slice(&bytes).map_err(|error| {
                refused(format!("cannot read {name}: {error}"))
                    .next("use the version of polity that wrote it")
            })?;
            all.pins.extend(inventory.pins);
            all.names.extend(inventory.names);
            all.policies.extend(inventory.policies);
        }
        let mut ids = self.track(tier, bundles.list().await)?;
        if records.is_empty() && !ids.is_empty() {
            add_problem(
                &mut report,
                "the tier has no list of pins and names; pin its content by CID".into(),
            );
        }
        let own = self.keys_in(tier, |it| !it.is_borrowed).await?;
        ids.retain(|id| own.binary_search(&(tier as u8, u128::from_be_bytes(id.0))).is_err());
        self.set_restoring(tier, true)?;
        let shared = Mutex::new(report);
        let adoptions =
            ids.into_iter().map(|id| self.adopt(tier, &bundles, id, &shared).boxed()).collect();
        run_all(adoptions, PARALLEL_DOWNLOADS).await?;
        let mut report = lock(&shared).clone();
        self.restore_inventory(all, &mut report).await?;
        self.set_restoring(tier, false)?;
        // After a problem, a bundle that looks unneeded may be the last trace of some content.
        if take_over && !report.problems.is_empty() {
            report.problems.push("the tier was not taken over, so its old bundles all stay".into());
        } else if take_over {
            let keys = self.keys_in(tier, |it| it.is_borrowed && it.stored_bytes > 0).await?;
            let owned = self.store.edit_bundles(keys, |record| {
                record.iter_mut().for_each(|it| it.is_borrowed = false)
            });
            owned.await.map_err(blob_error)?;
            self.update_inventories(None).await?;
            for name in records {
                if name != self.settings_of(tier)?.inventory {
                    self.track(tier, bundles.delete_record(&name).await)?;
                }
            }
        }
        Ok(report)
    }

    fn set_restoring(&self, tier: Tier, is_restoring: bool) -> Result<()> {
        self.change_settings(&|settings| {
            settings.tiers.entry(tier).and_modify(|it| it.is_restoring = is_restoring);
        })
    }

    /// Adds a bundle to the index, and recalls its blocks with links.
    async fn adopt(
        &self,
        tier: Tier,
        bundles: &BundleStore,
        id: BundleId,
        report: &Mutex<TierReport>,
    ) -> Result<()> {
        let adopt = async {
            let bundle = self.track(tier, bundles.index(id).await)?;
            let key = (tier as u8, u128::from_be_bytes(id.0));
            let recorded = self.store.edit_bundles(vec![key], |record| {
                record.get_or_insert(BundleRecord { is_borrowed: true, ..Default::default() });
            });
            recorded.await.map_err(blob_error)?;
            self.store
                .fill_bundle(key, bundle.size_bytes, None, copies_in(key, &bundle))
                .await
                .map_err(blob_error)?;
            let cids = bundle.entries.iter().map(|entry| entry.cid).collect();
            let mut blocks = self.store.states(cids).await.map_err(blob_error)?;
            self.store.touch(cids_of(&blocks)).await.map_err(store_error)?;
            lock(report).bytes += blocks.iter().map(|block| block.size_bytes).sum::<u64>();
            blocks.retain(|block| block.is_cold() && !block.is_leaf());
            self.recall_all(blocks).await
        };
        match adopt.await {
            Err(error) if is_damage(&error) => add_problem(&mut lock(report), error.message),
            result => result?,
        }
        Ok(())
    }

    async fn restore_inventory(&self, mut all: Inventory, report: &mut TierReport) -> Result<()> {
        // A direct pin must not replace a recursive one, which keeps more.
        let own = self.user_pins().await?.into_iter().filter(|pin| pin.mode == PinMode::Recursive);
        let own: BTreeSet<_> = own.map(|pin| pin.root).collect();
        all.pins.retain(|pin| pin.mode == PinMode::Recursive || !own.contains(&pin.root));
        all.pins.sort_by_key(|pin| pin.mode == PinMode::Recursive);
        let mut pins: BTreeMap<_, _> = all.pins.into_iter().map(|pin| (pin.root, pin)).collect();
        // Where inventories differ, the latest content gets the name, and the others get pins.
        all.names.sort_by(|a, b| a.name.cmp(&b.name).then(b.time.cmp(&a.time)));
        all.names.dedup_by(|a, b| a.name == b.name && a.cid == b.cid);
        let (api, mut roots) = (self.api()?, BTreeSet::new());
        for SavedName { name, entry_type, cid, tags, metadata, .. } in all.names {
            roots.extend(cid);
            let request = SetName {
                name: name.clone(),
                entry_type,
                cid,
                tags,
                metadata,
                only_if_absent: true,
                fetch: false,
            };
            match (call(&*api, request).await, cid) {
                (Ok(_), _) => report.names += 1,
                (Err(error), _) if error.code != Code::Duplicate => {
                    add_problem(report, format!("{name}: {error}"))
                }
                // The name stays as it is, so a pin keeps the content that it meant before.
                (Err(_), Some(root)) if self.roots_of(&name, &[]).await? != [root] => {
                    let label = USER_LABEL.parse::<storage::Label>().map_err(store_error)?;
                    let note = Some(name).filter(|name| name.len() <= Pin::NOTE_BYTES);
                    pins.insert(
                        root,
                        Pin {
                            label,
                            root,
                            mode: PinMode::Recursive,
                            since_ms: self.now_ms(),
                            note,
                        },
                    );
                }
                (Err(_), _) => report.names += 1,
            }
        }
        for (root, pin) in pins {
            roots.extend((pin.mode == PinMode::Recursive).then_some(root));
            match self.store.pin(pin).await {
                Ok(()) => report.pins += 1,
                Err(storage::Error::Missing(_)) => drop(roots.insert(root)),
                Err(error) => return Err(store_error(error)),
            }
        }
        for root in roots {
            let mut missing = 0;
            self.visit(vec![root], &mut |block: BlockState| {
                missing += u64::from(!block.is_present())
            })
            .await?;
            if missing > 0 {
                add_problem(report, format!("the tier lacks {missing} of the blocks of {root}"));
            }
        }
        self.change_settings(&|settings| {
            for policy in &all.policies {
                if settings.policies.iter().all(|other| other.content != policy.content) {
                    settings.policies.push(policy.clone());
                }
            }
        })
    }
}

impl From<api::EntryInfo> for SavedName {
    fn from(entry: api::EntryInfo) -> Self {
        let api::EntryInfo { name, version, time, entry_type, cid, tags, metadata, .. } = entry;
        let name = version.map_or(name.clone(), |version| format!("{name}@{version}"));
        Self { name, time, entry_type, cid, tags, metadata }
    }
}
