//! Buckets, their objects, and uploads in parts.

use crate::{ApiError, Code};
use bytes::Bytes;
use objects::Cid;
use protocol::Time;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt::Display};

/// The read-only bucket with the results of jobs, below `JOB/`.
pub const JOBS_BUCKET: &str = "polity-jobs";
/// A grant that may write this name may write every bucket.
pub const ALL_BUCKETS: &str = "polity-buckets";
/// The field of the metadata that marks a name in the catalog as that of a bucket.
pub const BUCKET_FIELD: &str = "polity-bucket";
pub const KEY_BYTES: usize = 1_024;
/// Maximum size of an object's ETag and attributes together.
pub const ATTRIBUTES_BYTES: usize = 16 << 10;
/// Maximum size of the content that is attached to one request or answer.
pub const DATA_BYTES: usize = 8 << 20;
/// Maximum number of keys in one page or change.
pub const MAX_KEYS: usize = 1_000;
pub const MAX_PARTS: u32 = 10_000;

/// The content type, checksums and metadata of an object. The node does not interpret them.
pub type Attributes = BTreeMap<String, String>;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BucketInfo {
    pub name: String,
    pub created: Time,
}

/// An object, an upload, or a part of an upload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ObjectInfo {
    pub key: String,
    pub cid: Cid,
    pub size_bytes: u64,
    pub etag: String,
    pub modified: Time,
    /// Listings of objects leave them out.
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub attributes: Attributes,
    /// The id, if this is an upload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upload: Option<String>,
    /// The number, if this is a part.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part: Option<u32>,
}

/// An object with the requested range of its content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectData {
    pub info: ObjectInfo,
    pub data: Bytes,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NewObject {
    pub key: String,
    /// A file that the node's cluster has. Without it, the content is the request's attachment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cid: Option<Cid>,
    pub etag: String,
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub attributes: Attributes,
}

/// What must hold for every key of a change. Check and change are one atomic step in the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum WriteCondition {
    Absent,
    Present,
    Etag(String),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum BucketChange {
    Create,
    /// Removes a bucket that has no objects, with its unfinished uploads.
    Remove,
    /// Writes all of these objects, or none.
    Put {
        objects: Vec<NewObject>,
        condition: Option<WriteCondition>,
    },
    /// Deletes all of these keys, or none. Without a condition they need not exist.
    Delete {
        keys: Vec<String>,
        condition: Option<WriteCondition>,
    },
    /// Starts an upload in parts. It expires a week after its last part.
    StartUpload {
        key: String,
        attributes: Attributes,
    },
    PutPart {
        upload: String,
        number: u32,
        part: NewObject,
    },
    /// Joins the parts with these numbers and ETags. The object gets the attributes of the upload,
    /// and these.
    CompleteUpload {
        key: String,
        upload: String,
        parts: Vec<(u32, String)>,
        etag: String,
        attributes: Attributes,
        condition: Option<WriteCondition>,
    },
    AbortUpload {
        key: String,
        upload: String,
    },
}

/// What a listing contains.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Listed {
    #[default]
    Objects,
    /// Unfinished uploads, by key and then by age. `after_upload` continues within the key `after`.
    Uploads { after_upload: Option<String> },
    /// The parts of an upload. `prefix`, `delimiter` and `after` do not apply.
    Parts { key: String, upload: String, after_part: u32 },
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ObjectPage {
    pub objects: Vec<ObjectInfo>,
    /// The common prefixes, each with the delimiter at its end.
    pub prefixes: Vec<String>,
    /// The last key or prefix of this page, if more follow.
    pub next: Option<String>,
}

/// Why a request about a bucket failed. The error's message begins with this name and a colon. The
/// names are S3's error codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub enum BucketError {
    NoSuchBucket,
    NoSuchKey,
    NoSuchUpload,
    /// Other content has this name in the catalog.
    BucketAlreadyExists,
    BucketAlreadyOwnedByYou,
    BucketNotEmpty,
    TooManyBuckets,
    InvalidBucketName,
    InvalidArgument,
    InvalidPart,
    InvalidPartOrder,
    EntityTooSmall,
    KeyTooLongError,
    MetadataTooLarge,
    PreconditionFailed,
    AccessDenied,
}

impl BucketError {
    pub fn because(self, reason: impl Display) -> ApiError {
        let code = match self {
            Self::NoSuchBucket | Self::NoSuchKey | Self::NoSuchUpload => Code::NotFound,
            Self::BucketAlreadyExists | Self::BucketAlreadyOwnedByYou => Code::Duplicate,
            _ => Code::Refused,
        };
        ApiError::new(code, format!("{self:?}: {reason}"))
    }

    /// The inverse of [`Self::because`].
    pub fn of(error: &ApiError) -> Option<(Self, &str)> {
        let (name, reason) = error.message.split_once(": ")?;
        Some((serde_json::from_value(name.into()).ok()?, reason))
    }
}
