//! A bucket at one moment: its tree, and the later changes on top of it.

use crate::{keys, tree::Trees};
use api::{
    ApiError,
    buckets::{BucketError, KEY_BYTES, Listed, MAX_KEYS, ObjectPage},
    request::list::ListObjects,
};
use objects::Cid;
use std::{collections::BTreeMap, ops::Range, sync::Arc};
use work::buckets::{Bucket, Record};

pub(crate) struct View {
    pub(crate) trees: Arc<Trees>,
    pub(crate) root: Option<Cid>,
    pub(crate) changes: BTreeMap<String, Option<Record>>,
}

impl View {
    /// A view that is correct for these keys only.
    pub(crate) fn of(trees: &Arc<Trees>, bucket: &Bucket, ranges: &[Range<String>]) -> Self {
        let pending = ranges.iter().flat_map(|keys| bucket.pending_in(keys));
        let changes = pending.map(|(key, (_, record))| (key.clone(), record.clone())).collect();
        Self { trees: trees.clone(), root: Some(bucket.index.root), changes }
    }

    pub(crate) async fn get(&self, key: &str) -> Result<Option<Record>, ApiError> {
        match self.changes.get(key) {
            Some(record) => Ok(record.clone()),
            None => Ok(self.next(&mut keys::only(key)).await?.map(|(_, record)| record)),
        }
    }

    /// Returns the first entry in a range, and moves the start of the range past it.
    pub(crate) async fn next(
        &self,
        range: &mut Range<String>,
    ) -> Result<Option<(String, Record)>, ApiError> {
        loop {
            let stored = match self.root {
                Some(root) => self.trees.first(root, &range.start).await?,
                None => None,
            };
            let first = match self.changes.range::<String, _>(&range.start..).next() {
                Some((key, record)) if stored.as_ref().is_none_or(|stored| *key <= stored.0) => {
                    Some((key.clone(), record.clone()))
                }
                _ => stored.map(|(key, record)| (key, Some(record))),
            };
            let Some((key, record)) = first.filter(|it| it.0 < range.end) else { return Ok(None) };
            range.start = keys::after(&key);
            if let Some(record) = record {
                return Ok(Some((key, record)));
            }
        }
    }

    /// One page of a listing. The view must cover [`listed_keys`].
    pub(crate) async fn list(&self, request: &ListObjects) -> Result<ObjectPage, ApiError> {
        let ListObjects { of, prefix, delimiter, after, limit, .. } = request;
        let mut range = listed_keys(request)?;
        let (mut page, mut last) = (ObjectPage::default(), None);
        while let Some((stored, mut record)) = self.next(&mut range).await? {
            if !matches!(of, Listed::Parts { .. }) {
                record.attributes.clear();
            }
            let info = keys::describe(&stored, record);
            let rest = info.key.strip_prefix(prefix).filter(|_| !delimiter.is_empty());
            let end = rest.and_then(|rest| rest.find(delimiter));
            let common = end.map(|end| &info.key[..prefix.len() + end + delimiter.len()]);
            if let Some(common) = common {
                range.start = keys::with_prefix(stored[..=common.len()].into()).end;
                if common <= after.as_str() {
                    continue;
                }
            }
            if page.objects.len() + page.prefixes.len() == MAX_KEYS.min(*limit as usize) {
                page.next = last;
                break;
            }
            last = Some(common.unwrap_or(&info.key).to_string());
            match common {
                Some(common) => page.prefixes.push(common.into()),
                None => page.objects.push(info),
            }
        }
        Ok(page)
    }
}

pub(crate) fn listed_keys(request: &ListObjects) -> Result<Range<String>, ApiError> {
    let ListObjects { of, prefix, delimiter, after, .. } = request;
    if [prefix, delimiter, after].iter().any(|text| text.len() > 2 * KEY_BYTES) {
        let reason = "the prefix, delimiter or marker is longer than any key";
        return Err(BucketError::InvalidArgument.because(reason));
    }
    let (range, last) = match of {
        Listed::Objects => (keys::with_prefix(keys::object(prefix)), keys::object(after)),
        Listed::Uploads { after_upload } => {
            // Ids are hexadecimal, so "z" follows all of them.
            let id = after_upload.as_deref().filter(|id| !id.is_empty()).unwrap_or("z");
            let all = keys::with_prefix([keys::UPLOADS, prefix].concat());
            (all, [keys::UPLOADS, after, "\0", id].concat())
        }
        Listed::Parts { upload, after_part, .. } => {
            (keys::parts(upload), keys::part(upload, *after_part))
        }
    };
    Ok(range.start.max(keys::after(&last))..range.end)
}
