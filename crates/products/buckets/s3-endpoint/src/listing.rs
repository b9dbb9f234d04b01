//! Lists the objects and the unfinished uploads of a bucket.

use crate::{
    attributes::{etag, timestamp},
    node::Node,
    operations::Reply,
};
use api::{
    buckets::{Listed, MAX_KEYS, ObjectPage},
    request::list::ListObjects,
};
use data_encoding::BASE64URL_NOPAD;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use s3s::{S3Request, S3Response, S3Result, dto, s3_error};

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.');
const STORAGE_CLASS: &str = "STANDARD";

/// The number of entries on a page.
pub(crate) fn limit(wanted: Option<i32>) -> S3Result<u32> {
    let limit = wanted.unwrap_or(i32::MAX).min(MAX_KEYS as i32);
    limit
        .try_into()
        .map_err(|_| s3_error!(InvalidArgument, "the size of a page cannot be negative"))
}

/// All buckets and objects belong to the node's owner, whichever key wrote them.
pub(crate) fn owner() -> dto::Owner {
    dto::Owner { id: Some("polity".into()), display_name: Some("polity".into()) }
}

struct Listing {
    request: ListObjects,
    page: ObjectPage,
    /// XML cannot carry every key, so most clients ask for percent-encoding.
    is_encoded: bool,
}

/// Reads a page. The four operations have these fields in common, but no type.
macro_rules! read_page {
    ($node:ident, $input:ident.$limit:ident, $of:expr, $after:expr) => {{
        let request = ListObjects {
            bucket: $input.bucket.clone(),
            of: $of,
            prefix: $input.prefix.unwrap_or_default(),
            delimiter: $input.delimiter.unwrap_or_default(),
            after: $after.unwrap_or_default(),
            limit: limit($input.$limit)?,
        };
        Listing::read($node, request, $input.encoding_type.as_ref()).await?
    }};
}

impl Listing {
    async fn read(
        node: &Node,
        request: ListObjects,
        encoding: Option<&dto::EncodingType>,
    ) -> S3Result<Self> {
        if encoding.is_some_and(|it| it.as_str() != dto::EncodingType::URL) {
            return Err(s3_error!(InvalidArgument, "the only encoding type is url"));
        }
        Ok(Self {
            page: node.call(request.clone()).await?,
            request,
            is_encoded: encoding.is_some(),
        })
    }

    fn encode(&self, key: &str) -> Option<String> {
        Some(if self.is_encoded { utf8_percent_encode(key, ESCAPED).collect() } else { key.into() })
    }

    fn delimiter(&self) -> Option<String> {
        self.encode(&self.request.delimiter).filter(|it| !it.is_empty())
    }

    fn next_marker(&self) -> Option<String> {
        self.encode(self.page.next.as_ref()?)
    }

    fn prefixes(&self) -> Vec<dto::CommonPrefix> {
        self.page.prefixes.iter().map(|it| dto::CommonPrefix { prefix: self.encode(it) }).collect()
    }

    fn objects(&self, with_owner: bool) -> Vec<dto::Object> {
        let objects = self.page.objects.iter().map(|object| dto::Object {
            key: self.encode(&object.key),
            size: Some(object.size_bytes as i64),
            e_tag: Some(etag(object)),
            last_modified: Some(timestamp(object.modified)),
            storage_class: Some(dto::ObjectStorageClass::from_static(STORAGE_CLASS)),
            owner: with_owner.then(owner),
            ..Default::default()
        });
        objects.collect()
    }
}

pub(crate) async fn list_objects(
    node: &Node,
    S3Request { input, .. }: S3Request<dto::ListObjectsInput>,
) -> Reply<dto::ListObjectsOutput> {
    let listing = read_page!(node, input.max_keys, Listed::Objects, input.marker);
    Ok(S3Response::new(dto::ListObjectsOutput {
        name: Some(input.bucket),
        prefix: listing.encode(&listing.request.prefix),
        delimiter: listing.delimiter(),
        marker: listing.encode(&listing.request.after),
        max_keys: input.max_keys.or(Some(MAX_KEYS as i32)),
        encoding_type: input.encoding_type,
        contents: Some(listing.objects(true)),
        common_prefixes: Some(listing.prefixes()),
        is_truncated: Some(listing.page.next.is_some()),
        next_marker: listing.next_marker(),
        ..Default::default()
    }))
}

pub(crate) async fn list_objects_v2(
    node: &Node,
    S3Request { input, .. }: S3Request<dto::ListObjectsV2Input>,
) -> Reply<dto::ListObjectsV2Output> {
    let after = match input.continuation_token.as_deref() {
        None | Some("") => input.start_after.clone(),
        Some(token) => {
            let key = BASE64URL_NOPAD
                .decode(token.as_bytes())
                .ok()
                .and_then(|it| String::from_utf8(it).ok());
            Some(
                key.ok_or_else(|| s3_error!(InvalidArgument, "the continuation token is damaged"))?,
            )
        }
    };
    let listing = read_page!(node, input.max_keys, Listed::Objects, after);
    let ObjectPage { objects, prefixes, next } = &listing.page;
    Ok(S3Response::new(dto::ListObjectsV2Output {
        name: Some(input.bucket),
        prefix: listing.encode(&listing.request.prefix),
        delimiter: listing.delimiter(),
        start_after: input.start_after.and_then(|key| listing.encode(&key)),
        continuation_token: input.continuation_token,
        max_keys: input.max_keys.or(Some(MAX_KEYS as i32)),
        encoding_type: input.encoding_type,
        key_count: Some((objects.len() + prefixes.len()) as i32),
        contents: Some(listing.objects(input.fetch_owner == Some(true))),
        common_prefixes: Some(listing.prefixes()),
        is_truncated: Some(next.is_some()),
        next_continuation_token: next.as_ref().map(|key| BASE64URL_NOPAD.encode(key.as_bytes())),
        ..Default::default()
    }))
}

/// Tools that empty a bucket use this listing. Every object has the one version `null`.
pub(crate) async fn list_object_versions(
    node: &Node,
    S3Request { input, .. }: S3Request<dto::ListObjectVersionsInput>,
) -> Reply<dto::ListObjectVersionsOutput> {
    let listing = read_page!(node, input.max_keys, Listed::Objects, input.key_marker);
    let versions = listing.objects(true).into_iter().map(|object| dto::ObjectVersion {
        key: object.key,
        size: object.size,
        e_tag: object.e_tag,
        last_modified: object.last_modified,
        owner: object.owner,
        storage_class: Some(dto::ObjectVersionStorageClass::from_static(STORAGE_CLASS)),
        version_id: Some("null".into()),
        is_latest: Some(true),
        ..Default::default()
    });
    Ok(S3Response::new(dto::ListObjectVersionsOutput {
        name: Some(input.bucket),
        prefix: listing.encode(&listing.request.prefix),
        delimiter: listing.delimiter(),
        key_marker: listing.encode(&listing.request.after),
        version_id_marker: input.version_id_marker,
        max_keys: input.max_keys.or(Some(MAX_KEYS as i32)),
        encoding_type: input.encoding_type,
        versions: Some(versions.collect()),
        common_prefixes: Some(listing.prefixes()),
        is_truncated: Some(listing.page.next.is_some()),
        next_key_marker: listing.next_marker(),
        next_version_id_marker: listing.page.next.as_ref().map(|_| "null".into()),
        ..Default::default()
    }))
}

pub(crate) async fn list_multipart_uploads(
    node: &Node,
    S3Request { input, .. }: S3Request<dto::ListMultipartUploadsInput>,
) -> Reply<dto::ListMultipartUploadsOutput> {
    let after_upload = input.upload_id_marker.clone().filter(|id| !id.is_empty());
    let listing =
        read_page!(node, input.max_uploads, Listed::Uploads { after_upload }, input.key_marker);
    let ObjectPage { objects, next, .. } = &listing.page;
    let uploads = objects.iter().map(|upload| dto::MultipartUpload {
        key: listing.encode(&upload.key),
        upload_id: upload.upload.clone(),
        initiated: Some(timestamp(upload.modified)),
        owner: Some(owner()),
        storage_class: Some(dto::StorageClass::from_static(STORAGE_CLASS)),
        ..Default::default()
    });
    let last = objects.last().filter(|upload| Some(&upload.key) == next.as_ref());
    Ok(S3Response::new(dto::ListMultipartUploadsOutput {
        bucket: Some(input.bucket),
        prefix: listing.encode(&listing.request.prefix),
        delimiter: listing.delimiter(),
        key_marker: listing.encode(&listing.request.after),
        upload_id_marker: input.upload_id_marker,
        max_uploads: Some(listing.request.limit as i32),
        encoding_type: input.encoding_type,
        uploads: Some(uploads.collect()),
        common_prefixes: Some(listing.prefixes()),
        is_truncated: Some(next.is_some()),
        next_key_marker: listing.next_marker(),
        next_upload_id_marker: last.and_then(|upload| upload.upload.clone()),
        ..Default::default()
    }))
}
