//! A write with its conditions, and the changes that follow from it in one view.

use crate::{keys, view::View};
use api::{
    ApiError,
    buckets::{BucketError, WriteCondition},
};
use objects::Cid;
use std::ops::Range;
use work::buckets::Change;

#[derive(Default)]
pub(crate) struct Write {
    pub(crate) changes: Vec<Change>,
    /// Applies to every key of `changes`.
    pub(crate) condition: Option<WriteCondition>,
    /// The key of an upload that must exist.
    pub(crate) upload: Option<String>,
    /// If the write ends that upload: the keys of its parts.
    pub(crate) parts: Option<Range<String>>,
    /// The parts that were joined. They must not have been replaced since.
    pub(crate) joined: Vec<(String, Cid)>,
}

impl Write {
    pub(crate) fn ending_upload(key: &str, id: &str) -> Result<Self, ApiError> {
        let (upload, parts) = (Some(keys::upload(key, id)?), Some(keys::parts(id)));
        Ok(Self { upload, parts, ..Self::default() })
    }

    /// The keys on which [`Self::decide`] depends.
    pub(crate) fn reads(&self) -> Vec<Range<String>> {
        let checked = self.changes.iter().filter(|_| self.condition.is_some()).map(|it| &it.0);
        checked.chain(&self.upload).map(|key| keys::only(key)).chain(self.parts.clone()).collect()
    }

    pub(crate) async fn decide(&self, view: &View) -> Result<Vec<Change>, ApiError> {
        let mut changes = self.changes.clone();
        if let Some(upload) = &self.upload {
            view.get(upload).await?.ok_or_else(keys::no_such_upload)?;
            if let Some(mut parts) = self.parts.clone() {
                changes.push((upload.clone(), None));
                while let Some((part, _)) = view.next(&mut parts).await? {
                    changes.push((part, None));
                }
            }
        }
        for (part, cid) in &self.joined {
            if view.get(part).await?.is_none_or(|record| record.cid != *cid) {
                return Err(BucketError::InvalidPart.because("a part was replaced meanwhile"));
            }
        }
        let Some(condition) = &self.condition else { return Ok(changes) };
        for (key, _) in &self.changes {
            let reason = match (condition, view.get(key).await?) {
                (WriteCondition::Absent, None) | (WriteCondition::Present, Some(_)) => continue,
                (WriteCondition::Etag(etag), Some(record)) if record.etag == *etag => continue,
                (_, None) => return Err(keys::no_such_key(&key[1..])),
                (WriteCondition::Absent, _) => "the object already exists",
                (WriteCondition::Etag(_), _) => "the object has a different ETag",
            };
            return Err(BucketError::PreconditionFailed.because(reason));
        }
        Ok(changes)
    }
}
