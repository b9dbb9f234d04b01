//! Writes, copies and deletes objects.

use crate::{
    attributes::{self, etag, header, is_metadata, timestamp},
    body::BodyMeter,
    buckets,
    checksum::{self, Algorithm, Digests, is_checksum, with_checksums},
    conditions,
    error::{not_offered, unless},
    node::Node,
    operations::Reply,
    read::Source,
    request_checks::check_version,
    upload::Upload,
};
use api::buckets::{BucketChange, KEY_BYTES, MAX_KEYS, NewObject, WriteCondition};
use bytes::Bytes;
use s3s::{S3ErrorCode, S3Request, S3Response, S3Result, dto, s3_error};
use std::sync::Arc;

pub(crate) async fn put_object(
    node: &Node,
    request: S3Request<dto::PutObjectInput>,
) -> Reply<dto::PutObjectOutput> {
    let (bucket, key) = (request.input.bucket.clone(), request.input.key.clone());
    let metadata = attributes::of_request(&request.uri, &request.headers)?;
    let condition = conditions::of_write(&request.headers)?;
    let upload = Upload::of_request(request.map_input(|input| input.body), None)?;
    if !upload.is_small() {
        buckets::find(node, &bucket).await?;
    }
    let (mut object, content, _permit) = upload.receive(node, key).await?;
    object.attributes.extend(metadata);
    let written = node
        .write(&bucket, BucketChange::Put { objects: vec![object], condition }, content)
        .await?;
    Ok(S3Response::with_headers(Default::default(), attributes::headers(&written, &is_checksum)))
}

/// A copy shares the blocks of its source, which are read only for a new kind of checksum.
pub(crate) async fn copy_object(
    node: &Arc<Node>,
    request: S3Request<dto::CopyObjectInput>,
) -> Reply<dto::CopyObjectOutput> {
    let S3Request { input, uri, headers, .. } = request;
    let condition = conditions::of_write(&headers)?;
    let algorithm = header(&headers, checksum::ALGORITHM).map(Algorithm::parse).transpose()?;
    let source = Source::of_copy(node, &input.copy_source, &headers).await?;
    let old = source.object.clone();
    let (kept, attributes) = old.attributes.into_iter().partition(|(name, _)| is_metadata(name));
    let is_itself = source.bucket == input.bucket && old.key == input.key;
    let metadata = match header(&headers, "x-amz-metadata-directive") {
        Some("REPLACE") => attributes::of_request(&uri, &headers)?,
        None | Some("COPY") if is_itself && algorithm.is_none() => {
            return Err(s3_error!(
                InvalidRequest,
                "a copy of an object to itself must replace its metadata"
            ));
        }
        None | Some("COPY") => kept,
        Some(_) => {
            return Err(s3_error!(InvalidArgument, "the metadata directive is COPY or REPLACE"));
        }
    };
    let mut object = NewObject { key: input.key, cid: Some(old.cid), etag: old.etag, attributes };
    if algorithm.is_some_and(|it| !object.attributes.contains_key(&it.header())) {
        let upload = Upload::of_copy(source.pieces(0..old.size_bytes), old.size_bytes, algorithm);
        object = NewObject { cid: Some(old.cid), ..upload.receive(node, object.key).await?.0 };
    }
    object.attributes.extend(metadata);
    let change = BucketChange::Put { objects: vec![object], condition };
    let written = node.write(&input.bucket, change, Bytes::new()).await?;
    let (e_tag, last_modified) = (Some(etag(&written)), Some(timestamp(written.modified)));
    let result = dto::CopyObjectResult { e_tag, last_modified, ..Default::default() };
    let copy_object_result = Some(with_checksums!(written.attributes, result));
    Ok(S3Response::new(dto::CopyObjectOutput { copy_object_result, ..Default::default() }))
}

pub(crate) async fn delete_object(
    node: &Node,
    request: S3Request<dto::DeleteObjectInput>,
) -> Reply<dto::DeleteObjectOutput> {
    let condition = conditions::of_write(&request.headers)?;
    delete(node, &request.input.bucket, vec![request.input.key], condition).await?;
    Ok(S3Response::new(Default::default()))
}

pub(crate) async fn delete_objects(
    node: &Node,
    mut request: S3Request<dto::DeleteObjectsInput>,
) -> Reply<dto::DeleteObjectsOutput> {
    let mut digests = Digests::of_request(&request.headers, None, None)?;
    let document = request.extensions.remove::<BodyMeter>().unwrap_or_default().take_document();
    digests.update(&document);
    digests.verify()?;
    // `s3s` drops such a section, and the rest of the key could name another object.
    if String::from_utf8_lossy(&document).contains("<![CDATA[") {
        return Err(not_offered("CDATA in a list of keys; escape them instead"));
    }
    let (bucket, dto::Delete { objects, quiet }) = (request.input.bucket, request.input.delete);
    if objects.len() > MAX_KEYS {
        return Err(s3_error!(MalformedXML, "one request deletes at most {MAX_KEYS} objects"));
    }
    let plain = objects.iter().filter(|it| it.e_tag.is_none() && check_deletable(it).is_ok());
    let keys = plain.map(|it| it.key.clone()).collect();
    delete(node, &bucket, keys, None).await?;
    let (mut deleted, mut errors) = (Vec::new(), Vec::new());
    for object in objects {
        let mut result = check_deletable(&object);
        if let (Ok(()), Some(tag)) = (&result, &object.e_tag) {
            let condition = Some(conditions::matching(tag.value()));
            result = delete(node, &bucket, vec![object.key.clone()], condition).await;
        }
        let (key, version_id) = (Some(object.key), object.version_id);
        match result {
            Ok(()) if quiet == Some(true) => {}
            Ok(()) => deleted.push(dto::DeletedObject { key, version_id, ..Default::default() }),
            Err(error) => {
                let (code, message) =
                    (Some(error.code().as_str().into()), error.message().map(String::from));
                errors.push(dto::Error { code, key, message, version_id });
            }
        }
    }
    Ok(S3Response::new(dto::DeleteObjectsOutput {
        deleted: Some(deleted),
        errors: Some(errors),
        ..Default::default()
    }))
}

fn check_deletable(object: &dto::ObjectIdentifier) -> S3Result<()> {
    if object.size.is_some() || object.last_modified_time.is_some() {
        return Err(not_offered("conditions on size or time"));
    }
    if !(1..=KEY_BYTES).contains(&object.key.len()) {
        return Err(s3_error!(InvalidArgument, "a key has 1 to {KEY_BYTES} bytes"));
    }
    check_version(object.version_id.as_deref())
}

/// Succeeds for a missing object, whatever the condition, so that a client can repeat the request.
async fn delete(
    node: &Node,
    bucket: &str,
    keys: Vec<String>,
    condition: Option<WriteCondition>,
) -> S3Result<()> {
    let deleted = node.change(bucket, BucketChange::Delete { keys, condition }).await;
    unless(S3ErrorCode::NoSuchKey, deleted).map(drop)
}
