//! Reads addresses such as `s3://data/raw/2013.csv`, which name objects of the node's buckets.

use crate::failure::Failure;
use api::{
    buckets::{BucketError, ObjectInfo},
    request::{
        RequestHandler, call,
        list::{GetObject, StoreBucketDirectory},
    },
};
use objects::Cid;
use protocol::catalog::Name;

pub const SCHEME: &str = "s3://";

/// A key or a prefix in a bucket.
pub(crate) struct BucketPath<'a> {
    pub(crate) bucket: &'a str,
    pub(crate) path: &'a str,
}

impl<'a> BucketPath<'a> {
    /// `None` if the text does not begin with [`SCHEME`].
    pub(crate) fn parse(text: &'a str) -> Result<Option<Self>, Failure> {
        let Some(rest) = text.strip_prefix(SCHEME) else { return Ok(None) };
        let (bucket, path) = rest.split_once('/').unwrap_or((rest, ""));
        bucket.parse::<Name>().map_err(|_| {
            Failure::usage(format!("{} names no bucket", crate::text::escape(text)))
                .next("write it as: s3://BUCKET/PATH")
        })?;
        Ok(Some(Self { bucket, path }))
    }

    /// The object with exactly this key, unless the path ends with a slash.
    pub(crate) async fn object(
        &self,
        node: &(impl RequestHandler + ?Sized),
    ) -> Result<Option<ObjectInfo>, Failure> {
        if self.path.is_empty() || self.path.ends_with('/') {
            return Ok(None);
        }
        let (bucket, key) = (self.bucket.into(), self.path.into());
        match call(node, GetObject { bucket, key, ..GetObject::default() }).await {
            Err(error) if matches!(BucketError::of(&error), Some((BucketError::NoSuchKey, _))) => {
                Ok(None)
            }
            found => Ok(Some(found?.info)),
        }
    }

    /// The object, or a directory of the objects below this path.
    pub(crate) async fn cid(&self, node: &(impl RequestHandler + ?Sized)) -> Result<Cid, Failure> {
        if let Some(object) = self.object(node).await? {
            return Ok(object.cid);
        }
        let (bucket, path) = (self.bucket.into(), self.path.trim_end_matches('/').into());
        Ok(call(node, StoreBucketDirectory { bucket, path }).await?)
    }
}
