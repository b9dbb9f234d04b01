//! The requests about names and the records of the catalog.

use crate::{CatalogReplica, NameResolver, PendingWrite, refused};
use api::{
    ApiError, Code, EntryInfo, Metadata, NameInfo, NamePage, NodeApi, RecordPage, SignedRecord,
    path,
    request::{
        Caller, Scope,
        list::{
            AddName, CheckName, GetCatalog, GetName, ListRecords, MergeRecord, RemoveName,
            SearchNames, SetName, SyncCatalog,
        },
    },
};
use catalog::{CheckedRecord, EntryKey, Query, Refusal};
use data_encoding::BASE64;
use futures::FutureExt;
use node_core::{Call, RoutesTo, errors::incomplete, fetch::FetchOptions};
use protocol::catalog::{CATALOG_RULES, Entry, EntryType};

const DEFAULT_PAGE: usize = 100;
/// The longest name with its owner, its version and a path below it.
const TEXT_BYTES: usize = 4_096;

pub(super) fn routes(routes: &mut RoutesTo<'_, CatalogReplica>) {
    routes.on(|catalog, request: SetName, call| catalog.set_name(call, request, false).boxed());
    routes.on(|catalog, request: AddName, call| catalog.add_name(call, request).boxed());
    routes.on(|catalog, RemoveName { name }, call| catalog.remove_name(call, name).boxed());
    routes.on(|catalog, CheckName { name }, call| catalog.check_name(call.caller, name).boxed());
    routes.on_sync(|catalog, request: GetName, _| catalog.find_name(&request));
    routes.on_sync(|catalog, request: SearchNames, _| catalog.search_names(request));
    routes.on_sync(|catalog, request: ListRecords, _| catalog.list_records(request));
    routes.on(|catalog, MergeRecord { record }, _| catalog.merge_record(record).boxed());
    routes.on_sync(|catalog, GetCatalog {}, _| Ok(catalog.status()));
    routes.on(|catalog, SyncCatalog {}, _| {
        catalog.reconcile_with_all().map(|_| Ok(catalog.status())).boxed()
    });
}

impl CatalogReplica {
    pub(super) fn with_resolver<T>(
        &self,
        read: impl FnOnce(&NameResolver<'_>) -> Result<T, ApiError>,
    ) -> Result<T, ApiError> {
        let me = self.owner()?;
        let ledger = self.home().chain.ledger();
        read(&NameResolver { me, ledger: &ledger, catalog: &self.lock() })
    }

    /// The key of a name, if the caller may write it.
    pub(super) fn writable_key(&self, caller: &Caller, name: &str) -> Result<EntryKey, ApiError> {
        let key = self.with_resolver(|resolver| resolver.key(bounded(name)?))?;
        if key.name.is_reserved() {
            let message =
                format!("{} begins with a dot, and Polity keeps such names for itself", key.name);
            return Err(ApiError::new(Code::Malformed, message));
        }
        // The grants in this node's directory are for its owner, and not for that owner's guests.
        match key.owner == self.owner()? {
            true => caller.check_write(&key.name)?,
            false => caller.check(Scope::Submit)?,
        }
        Ok(key)
    }

    pub(super) async fn write_name(
        &self,
        node: &dyn NodeApi,
        change: PendingWrite,
    ) -> Result<EntryInfo, ApiError> {
        self.write_or_add(node, change, false).await
    }

    async fn write_or_add(
        &self,
        node: &dyn NodeApi,
        change: PendingWrite,
        is_addition: bool,
    ) -> Result<EntryInfo, ApiError> {
        self.home().require_rules(CATALOG_RULES).await?;
        let before = self.lock().entry(&change.key).cloned();
        let record = if is_addition { self.add(change).await? } else { self.write(change).await? };
        if let Some(before) = before {
            self.release_segments(node, &before).await?;
        }
        self.with_resolver(|resolver| Ok(resolver.describe(&record)))
    }

    /// Lets other nodes drop the shards that only a deleted snapshot needed.
    async fn release_segments(
        &self,
        node: &dyn NodeApi,
        gone: &CheckedRecord,
    ) -> Result<(), ApiError> {
        let found = self.with_resolver(|resolver| {
            let protected_root =
                |record: &CheckedRecord| snapshot::protected_root(&resolver.describe(record));
            let root = protected_root(gone);
            let root = root.filter(|root| {
                !resolver.catalog.winners(gone.key.owner, "").any(|it| it.cid == Some(*root))
            });
            let others = resolver.catalog.versions(gone.key.owner, &gone.key.name).into_iter();
            Ok(root
                .map(|root| (root, others.filter_map(|record| protected_root(record)).collect())))
        })?;
        let Some((root, others)) = found else { return Ok(()) };
        let name = EntryKey { version: None, ..(*gone.key).clone() }.to_string();
        match snapshot::objects_only_in(node, &name, root, others).await {
            Ok(objects) => self.release(objects).await,
            // A snapshot whose content is lost can be deleted nevertheless.
            Err(error) => {
                tracing::warn!(%root, %error, "the shards of a deleted snapshot stay on other nodes");
                Ok(())
            }
        }
    }

    async fn add_name(&self, call: Call<'_>, request: AddName) -> Result<EntryInfo, ApiError> {
        let AddName { name, entry_type, cid, tags, metadata } = request;
        let request = SetName { name, entry_type, cid, tags, metadata, ..SetName::default() };
        self.set_name(call, request, true).await
    }

    async fn set_name(
        &self,
        Call { caller, node }: Call<'_>,
        request: SetName,
        is_addition: bool,
    ) -> Result<EntryInfo, ApiError> {
        let SetName { name, entry_type, cid, tags, metadata, only_if_absent, fetch } = request;
        let key = self.writable_key(&caller, &name)?;
        self.check_hides_no_snapshots(&key)?;
        self.check_not_bucket(&key)?;
        if let Some(root) = cid.filter(|_| fetch) {
            let fetched = self.context.objects.fetch(root, FetchOptions::WHOLE, |_, _| {}).await;
            fetched.map_err(|gone| incomplete("the name is not set, content is missing", gone))?;
        }
        let entry = Some(Entry { entry_type, cid, tags, metadata: metadata_text(metadata) });
        let change = PendingWrite { key, entry, holder: caller.holder(), only_if_absent };
        self.write_or_add(node, change, is_addition).await
    }

    /// The next write to a bucket would replace whatever else got its name.
    fn check_not_bucket(&self, key: &EntryKey) -> Result<(), ApiError> {
        let current =
            self.with_resolver(|it| Ok(it.catalog.entry(key).map(|record| it.describe(record))))?;
        if current.is_some_and(|entry| entry.metadata.contains_key(api::buckets::BUCKET_FIELD)) {
            let message = format!("{} is the name of a bucket", key.name);
            return Err(ApiError::new(Code::Duplicate, message).next("choose another name"));
        }
        Ok(())
    }

    /// An entry without a version takes precedence over all versions of its name.
    pub(super) fn check_hides_no_snapshots(&self, key: &EntryKey) -> Result<(), ApiError> {
        let catalog = self.lock();
        let latest =
            catalog.versions(key.owner, &key.name).pop().filter(|it| it.key.version.is_some());
        let latest = latest.and_then(|record| record.decode().entry);
        if key.version.is_none() && latest.is_some_and(|it| it.entry_type == EntryType::Snapshot) {
            let message = format!("{} is the name of snapshots, which this would hide", key.name);
            return Err(ApiError::new(Code::Duplicate, message).next("choose another name"));
        }
        Ok(())
    }

    pub(super) async fn check_name(
        &self,
        caller: Caller,
        name: String,
    ) -> Result<String, ApiError> {
        let key = self.writable_key(&caller, &name)?;
        self.home().require_rules(CATALOG_RULES).await?;
        self.check(PendingWrite::new(key.clone(), Some(Entry::default())))?;
        Ok(key.to_string())
    }

    async fn remove_name(
        &self,
        Call { caller, node }: Call<'_>,
        name: String,
    ) -> Result<EntryInfo, ApiError> {
        let key = self.writable_key(&caller, &name)?;
        self.with_resolver(|resolver| {
            let (found, _) = resolver.find(&name, false)?;
            if *found.key == key {
                return Ok(());
            }
            let latest = resolver.describe(found).reference;
            Err(ApiError::new(Code::NotFound, format!("{name} has only entries with versions"))
                .next(format!("name one of them, such as {latest}")))
        })?;
        self.write_name(
            node,
            PendingWrite { holder: caller.holder(), ..PendingWrite::new(key, None) },
        )
        .await
    }

    fn find_name(&self, request: &GetName) -> Result<NameInfo, ApiError> {
        self.with_resolver(|resolver| {
            let (found, path) = resolver.find(bounded(&request.name)?, request.with_path)?;
            let others = resolver.catalog.records_of(&found.key).iter().rev().skip(1);
            Ok(NameInfo {
                entry: resolver.describe(found),
                path: path.split('/').filter(|it| !it.is_empty()).map(String::from).collect(),
                superseded: others.map(|record| resolver.describe(record)).collect(),
                versions: resolver.versions(found.key.owner, &found.key.name, path::ENTRIES),
            })
        })
    }

    fn search_names(&self, request: SearchNames) -> Result<NamePage, ApiError> {
        let mut query: Query = bounded(&request.query)?.parse().map_err(refused)?;
        let limit = page_size(request.limit)?;
        self.with_resolver(|resolver| {
            if let Some(under) = &request.under {
                let (owner, prefix) = resolver.split_owner(bounded(under)?)?;
                query.owner = Some(owner);
                query.narrow_prefix(prefix).map_err(|reason| refused(Refusal::Query(reason)))?;
            }
            if let Some(text) = &query.owner_text {
                query.owner = Some(resolver.owner_called(text)?.ok_or_else(|| {
                    ApiError::new(Code::NotFound, format!("no owner is called '{text}'"))
                        .next("list the owners with: polity node list")
                })?);
            }
            let after = request.after.as_deref().map(|text| resolver.key(text)).transpose()?;
            let page = resolver.catalog.search(&query, after.as_ref(), limit);
            let entries = page.entries.iter().map(|record| resolver.describe(record)).collect();
            Ok(NamePage { entries, next: page.next.map(|key| key.to_string()) })
        })
    }

    fn list_records(&self, request: ListRecords) -> Result<RecordPage, ApiError> {
        let limit = page_size(request.limit)?;
        self.with_resolver(|resolver| {
            let mut following = resolver.catalog.records(request.after);
            let page: Vec<_> = following.by_ref().take(limit).collect();
            let next = following.next().and(page.last()).map(|last| last.id);
            let records = page.into_iter().map(|record| SignedRecord {
                entry: resolver.describe(record),
                record: BASE64.encode(record.bytes()),
            });
            Ok(RecordPage { records: records.collect(), next })
        })
    }

    async fn merge_record(&self, record: String) -> Result<bool, ApiError> {
        let bytes = BASE64.decode(record.as_bytes());
        let bytes =
            bytes.map_err(|_| ApiError::new(Code::Malformed, "the record is not in Base64"))?;
        self.merge_from_client(bytes.into()).await
    }
}

pub(super) fn metadata_text(metadata: Metadata) -> String {
    if metadata.is_empty() {
        String::new()
    } else {
        serde_json::Value::Object(metadata).to_string()
    }
}

pub(super) fn bounded(text: &str) -> Result<&str, ApiError> {
    let message = || format!("a name or a query has at most {TEXT_BYTES} bytes");
    Some(text)
        .filter(|it| it.len() <= TEXT_BYTES)
        .ok_or_else(|| ApiError::new(Code::TooLarge, message()))
}

fn page_size(limit: Option<u32>) -> Result<usize, ApiError> {
    match limit.map_or(DEFAULT_PAGE, |limit| limit as usize) {
        0 => Err(ApiError::new(Code::Malformed, "the limit is at least 1")),
        limit => Ok(limit.min(path::ENTRIES)),
    }
}
