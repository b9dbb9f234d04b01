//! Checks a request that changes a bucket, stores its content, and turns it into a write.

use crate::{Buckets, check_write, keys, tree::Trees, write::Write};
use api::{
    ApiError, Code,
    buckets::{
        ALL_BUCKETS, ATTRIBUTES_BYTES, Attributes, BucketChange, BucketError, DATA_BYTES,
        JOBS_BUCKET, MAX_KEYS, MAX_PARTS, NewObject, ObjectInfo,
    },
    request::{Caller, list::ChangeBucket},
};
use bytes::Bytes;
use node_core::errors::internal;
use objects::{FileLink, FileRoot};
use work::buckets::{Index, Record};

const MAX_BUCKETS: usize = 1_000;
/// S3's bounds for a part. The last one may be smaller.
const MIN_PART_BYTES: u64 = 5 << 20;
const MAX_PART_BYTES: u64 = 5 << 30;

impl Buckets {
    pub(crate) async fn change(
        &self,
        caller: Caller,
        request: ChangeBucket,
    ) -> Result<Option<ObjectInfo>, ApiError> {
        let result = self.try_change(&caller, request.clone()).await;
        // A collection with a short grace time can make room only between writes.
        if result.as_ref().is_err_and(|error| error.code == Code::DiskFull) {
            return self.try_change(&caller, request).await;
        }
        result
    }

    async fn try_change(
        &self,
        caller: &Caller,
        ChangeBucket { bucket, change, data }: ChangeBucket,
    ) -> Result<Option<ObjectInfo>, ApiError> {
        check_write(caller, &bucket)?;
        if bucket == JOBS_BUCKET || bucket == ALL_BUCKETS {
            let reason = format!("the name {bucket} is reserved, and nobody can write there");
            return Err(BucketError::AccessDenied.because(reason));
        }
        if change != BucketChange::Create {
            self.find(&bucket).await?;
        }
        let guard = self.home().collection_lock.clone().read_owned().await;
        let mut write = Write::default();
        match change {
            BucketChange::Create => return self.create(&bucket).await.map(|()| None),
            BucketChange::Remove => {
                self.commit_removal(&bucket).await?;
                return self.publish(&bucket).await.map(|()| None);
            }
            BucketChange::Put { objects, condition } => {
                let stored: Vec<_> = objects.iter().map(|it| keys::object(&it.key)).collect();
                let records = self.records(objects, data).await?.into_iter().map(Some);
                write.changes = stored.into_iter().zip(records).collect();
                write.condition = condition;
            }
            BucketChange::Delete { keys: deleted, condition } => {
                at_most("keys", deleted.len() as u64, MAX_KEYS as u64)?;
                deleted.iter().try_for_each(|key| keys::check(key))?;
                write.changes = deleted.iter().map(|key| (keys::object(key), None)).collect();
                write.condition = condition;
            }
            BucketChange::StartUpload { key, attributes } => {
                let random = getrandom::u64().map_err(internal)?;
                let id = format!("{:016x}{random:016x}", self.home().clock.now().0);
                let stored = keys::upload(&key, &id)?;
                let empty = NewObject { key, attributes, ..NewObject::default() };
                write.changes.push((stored, self.records(vec![empty], Bytes::new()).await?.pop()));
            }
            BucketChange::PutPart { upload, number, part } => {
                if !(1..=MAX_PARTS).contains(&number) {
                    let reason = format!("part numbers range from 1 to {MAX_PARTS}");
                    return Err(BucketError::InvalidArgument.because(reason));
                }
                write.upload = Some(keys::upload(&part.key, &upload)?);
                let record = self.records(vec![part], data).await?.remove(0);
                at_most("bytes in a part", record.size_bytes, MAX_PART_BYTES)?;
                write.changes.push((keys::part(&upload, number), Some(record)));
            }
            BucketChange::CompleteUpload { key, upload, parts, etag, attributes, condition } => {
                let object = NewObject { key, cid: None, etag, attributes };
                write =
                    Write { condition, ..self.complete(&bucket, &upload, parts, object).await? };
            }
            BucketChange::AbortUpload { key, upload } => {
                write = Write::ending_upload(&key, &upload)?
            }
        }
        let last = write.changes.last();
        let written = last.and_then(|(key, record)| Some(keys::describe(key, record.clone()?)));
        self.commit(bucket, write, guard).await.map(|()| written)
    }

    async fn create(&self, bucket: &str) -> Result<(), ApiError> {
        self.home().require_rules(crate::BUCKET_RULES).await?;
        self.restore(bucket).await?;
        let exists = || BucketError::BucketAlreadyOwnedByYou.because(format!("{bucket} exists"));
        let (is_taken, named) = (self.is_named(bucket)?, self.named_index(bucket)?);
        let now = self.home().clock.now();
        let created = self.table(|table| {
            if table.buckets.contains_key(bucket) {
                return Err(exists());
            }
            if is_taken && !named.is_some_and(|index| table.was_removed(bucket, &index)) {
                let reason = format!("other content has the name {bucket}");
                let next = format!("choose another name, or see: polity name describe {bucket}");
                return Err(BucketError::BucketAlreadyExists.because(reason).next(next));
            }
            if table.buckets.len() >= MAX_BUCKETS {
                let reason = format!("a cluster has at most {MAX_BUCKETS} buckets");
                return Err(BucketError::TooManyBuckets.because(reason));
            }
            Ok(table.removed.get(bucket).map_or(now, |(created, _)| now.max(created.after_ms(1))))
        });
        let index = Index { created: created.await??, root: Trees::empty().cid, version: 0 };
        self.store_nodes(vec![Trees::empty()]).await?;
        if !self.commit_open(bucket, index).await? {
            return Err(exists());
        }
        self.publish(bucket).await
    }

    /// Makes the content of new objects durable.
    async fn records(&self, objects: Vec<NewObject>, data: Bytes) -> Result<Vec<Record>, ApiError> {
        at_most("objects", objects.len() as u64, MAX_KEYS as u64)?;
        at_most("attached bytes", data.len() as u64, DATA_BYTES as u64)?;
        objects.iter().try_for_each(check_object)?;
        let cids: Vec<_> = objects.iter().filter_map(|object| object.cid).collect();
        let mut stored = self.keep_files(&cids).await?.into_iter();
        let attached = match cids.len() < objects.len() {
            true => Some(self.store_file(data).await?),
            false => None,
        };
        let record = |object: NewObject| {
            let file = if object.cid.is_some() { stored.next() } else { attached };
            self.record(object, file.expect("each object has a file"))
        };
        Ok(objects.into_iter().map(record).collect())
    }

    fn record(&self, object: NewObject, file: FileRoot) -> Record {
        let FileRoot { cid, size_bytes, dag_size_bytes } = file;
        let (etag, attributes) = (object.etag, object.attributes.into_iter().collect());
        let modified = self.home().clock.now();
        Record { cid, size_bytes, dag_size_bytes, etag, modified, attributes }
    }

    async fn complete(
        &self,
        bucket: &str,
        id: &str,
        parts: Vec<(u32, String)>,
        mut object: NewObject,
    ) -> Result<Write, ApiError> {
        let mut write = Write::ending_upload(&object.key, id)?;
        let (view, _) = self.view_with_version(bucket, &write.reads()).await?;
        let upload = view.get(&keys::upload(&object.key, id)?).await?;
        let mut attributes =
            Attributes::from_iter(upload.ok_or_else(keys::no_such_upload)?.attributes);
        attributes.append(&mut object.attributes);
        object.attributes = attributes;
        check_object(&object)?;
        if parts.is_empty() || !parts.is_sorted_by(|one, next| one.0 < next.0) {
            let reason = "list at least one part, and list them in ascending order";
            return Err(BucketError::InvalidPartOrder.because(reason));
        }
        let mut files = Vec::new();
        for (number, etag) in &parts {
            let key = keys::part(id, *number);
            let part = view.get(&key).await?.filter(|part| part.etag == *etag);
            let Record { cid, size_bytes, .. } = part.ok_or_else(|| {
                BucketError::InvalidPart
                    .because(format!("part {number} is missing, or has another ETag"))
            })?;
            files.push(FileLink { cid, size_bytes });
            write.joined.push((key, cid));
        }
        let but_last = &files[..files.len() - 1];
        if let Some(at) = but_last.iter().position(|it| it.size_bytes < MIN_PART_BYTES) {
            let reason = format!("part {} has less than 5 MiB, and is not the last", parts[at].0);
            return Err(BucketError::EntityTooSmall.because(reason));
        }
        let file = self.join(files).await?;
        write.changes.push((keys::object(&object.key), Some(self.record(object, file))));
        Ok(write)
    }
}

fn check_object(object: &NewObject) -> Result<(), ApiError> {
    let sizes = object.attributes.iter().map(|(name, value)| name.len() + value.len());
    let bytes = object.etag.len() + sizes.sum::<usize>();
    if bytes > ATTRIBUTES_BYTES {
        let reason = format!("the metadata has {bytes} bytes; the limit is {ATTRIBUTES_BYTES}");
        return Err(BucketError::MetadataTooLarge.because(reason));
    }
    keys::check(&object.key)
}

fn at_most(what: &str, count: u64, limit: u64) -> Result<(), ApiError> {
    if count > limit {
        let reason = format!("the request has {count} {what}; the limit is {limit}");
        return Err(BucketError::InvalidArgument.because(reason));
    }
    Ok(())
}
