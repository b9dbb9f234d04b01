//! Uploads in parts. The node keeps their state; the endpoint computes ETags and checksums.

use crate::{
    attributes::{self, etag, header, timestamp},
    checksum::{self, Algorithm, is_checksum, with_checksums},
    conditions,
    error::{not_offered, unless},
    listing,
    node::Node,
    operations::Reply,
    read::Source,
    upload::Upload,
};
use api::{
    buckets::{Attributes, BucketChange, Listed, MAX_KEYS, MAX_PARTS, ObjectInfo, ObjectPage},
    request::list::ListObjects,
};
use bytes::Bytes;
use data_encoding::{BASE64, HEXLOWER};
use futures::FutureExt;
use hyper::{HeaderMap, http::uri::Scheme};
use md5::{Digest, Md5};
use s3s::{S3Error, S3ErrorCode, S3Request, S3Response, S3Result, dto, s3_error};
use std::{iter, ops::Range, sync::Arc, time::Duration};
use tokio::time::timeout;

/// The attribute with the id of the upload that made an object.
const UPLOAD: &str = "upload";
/// The attribute with the sizes of an object's parts: JSON pairs of a size and its repetitions.
const PART_SIZES: &str = "parts";
/// That many pairs fit beside the metadata.
const MAX_SIZE_RUNS: usize = 300;
/// After this time the answer begins, and spaces keep the client waiting for its end.
const KEEP_ALIVE_DELAY: Duration = Duration::from_secs(10);

pub(crate) async fn create_multipart_upload(
    node: &Node,
    request: S3Request<dto::CreateMultipartUploadInput>,
) -> Reply<dto::CreateMultipartUploadOutput> {
    let S3Request { input, uri, headers, .. } = request;
    let mut attributes = attributes::of_request(&uri, &headers)?;
    if let Some(algorithm) =
        header(&headers, checksum::ALGORITHM).map(Algorithm::parse).transpose()?
    {
        let checksum_type = algorithm.type_for_parts(header(&headers, checksum::TYPE))?;
        attributes.insert(checksum::ALGORITHM.into(), algorithm.name().into());
        attributes.insert(checksum::TYPE.into(), checksum_type.into());
    }
    let change = BucketChange::StartUpload { key: input.key, attributes };
    let mut upload = node.write(&input.bucket, change, Bytes::new()).await?;
    Ok(S3Response::new(dto::CreateMultipartUploadOutput {
        bucket: Some(input.bucket),
        key: Some(upload.key),
        upload_id: upload.upload,
        checksum_algorithm: upload.attributes.remove(checksum::ALGORITHM).map(Into::into),
        checksum_type: upload.attributes.remove(checksum::TYPE).map(Into::into),
        ..Default::default()
    }))
}

/// An upload that has begun and not ended.
struct OpenUpload<'a> {
    node: &'a Node,
    bucket: String,
    key: String,
    id: String,
    algorithm: Option<Algorithm>,
    checksum_type: Option<String>,
}

impl<'a> OpenUpload<'a> {
    async fn find(node: &'a Node, bucket: &str, key: &str, id: &str) -> S3Result<Self> {
        let ObjectInfo { key, mut attributes, .. } = node.describe(bucket, key, Some(id)).await?;
        let algorithm =
            attributes.get(checksum::ALGORITHM).map(|it| Algorithm::parse(it)).transpose()?;
        let checksum_type = attributes.remove(checksum::TYPE);
        Ok(Self { node, bucket: bucket.into(), key, id: id.into(), algorithm, checksum_type })
    }

    async fn put_part(self, number: i32, content: Upload) -> S3Result<ObjectInfo> {
        let number = part_number(number)?;
        let (part, content, _permit) = content.receive(self.node, self.key).await?;
        self.node
            .write(&self.bucket, BucketChange::PutPart { upload: self.id, number, part }, content)
            .await
    }

    async fn parts(&self, after_part: u32, limit: u32) -> S3Result<ObjectPage> {
        let of = Listed::Parts { key: self.key.clone(), upload: self.id.clone(), after_part };
        self.node
            .call(ListObjects { bucket: self.bucket.clone(), of, limit, ..ListObjects::default() })
            .await
    }

    /// The stored parts that a client has listed.
    async fn match_parts(&self, listed: &[dto::CompletedPart]) -> S3Result<Vec<ObjectInfo>> {
        if !listed.is_sorted_by(|one, next| one.part_number < next.part_number) {
            return Err(s3_error!(InvalidPartOrder, "list each part once, in ascending order"));
        }
        let (mut matched, mut page) = (Vec::new(), Vec::<ObjectInfo>::new().into_iter());
        for wanted in listed {
            let number = part_number(wanted.part_number.unwrap_or_default())?;
            let mut part = page.find(|part| part.part == Some(number));
            if part.is_none() {
                page = self.parts(number - 1, MAX_KEYS as u32).await?.objects.into_iter();
                part = page.next().filter(|part| part.part == Some(number));
            }
            let checksums = [
                &wanted.checksum_crc32,
                &wanted.checksum_crc32c,
                &wanted.checksum_crc64nvme,
                &wanted.checksum_sha1,
                &wanted.checksum_sha256,
            ];
            let part = part.filter(|part| {
                let is_stored =
                    |sum: &String| sum.is_empty() || part.attributes.values().any(|it| it == sum);
                wanted.e_tag.as_ref().is_some_and(|tag| tag.value() == part.etag)
                    && checksums.into_iter().flatten().all(is_stored)
            });
            matched.push(part.ok_or_else(|| {
                s3_error!(InvalidPart, "part {number} is missing, or has another ETag or checksum")
            })?);
        }
        Ok(matched)
    }

    /// The checksum of the whole object as attributes, compared with the client's.
    fn checksum(&self, parts: &[ObjectInfo], headers: &HeaderMap) -> S3Result<Attributes> {
        let Some(algorithm) = Algorithm::of_request(headers)?.or(self.algorithm) else {
            return Ok(Attributes::new());
        };
        let checksum_type = algorithm
            .type_for_parts(self.checksum_type.as_deref().or(header(headers, checksum::TYPE)))?;
        let name = algorithm.header();
        let of_part = |part: &ObjectInfo| {
            Some((BASE64.decode(part.attributes.get(&name)?.as_bytes()).ok()?, part.size_bytes))
        };
        let sums: Option<Vec<_>> = parts.iter().map(of_part).collect();
        let sums = sums.ok_or_else(|| s3_error!(InvalidRequest, "not every part has {name}"))?;
        let actual = algorithm.combine(checksum_type, &sums);
        // Clients may leave out the number of parts.
        if header(headers, &name)
            .is_some_and(|it| it != actual && Some(it) != actual.split('-').next())
        {
            return Err(s3_error!(BadDigest, "the parts do not match {name}"));
        }
        Ok([(name, actual), (checksum::TYPE.into(), checksum_type.into())].into())
    }
}

fn part_number(number: i32) -> S3Result<u32> {
    let number = u32::try_from(number).ok().filter(|it| (1..=MAX_PARTS).contains(it));
    number.ok_or_else(|| s3_error!(InvalidArgument, "part numbers range from 1 to {MAX_PARTS}"))
}

pub(crate) async fn upload_part(
    node: &Node,
    request: S3Request<dto::UploadPartInput>,
) -> Reply<dto::UploadPartOutput> {
    let (input, number) = (&request.input, request.input.part_number);
    let upload = OpenUpload::find(node, &input.bucket, &input.key, &input.upload_id).await?;
    let content = Upload::of_request(request.map_input(|input| input.body), upload.algorithm)?;
    let part = upload.put_part(number, content).await?;
    Ok(S3Response::with_headers(Default::default(), attributes::headers(&part, &is_checksum)))
}

pub(crate) async fn upload_part_copy(
    node: &Arc<Node>,
    S3Request { input, headers, .. }: S3Request<dto::UploadPartCopyInput>,
) -> Reply<dto::UploadPartCopyOutput> {
    let upload = OpenUpload::find(node, &input.bucket, &input.key, &input.upload_id).await?;
    let source = Source::of_copy(node, &input.copy_source, &headers).await?;
    let size_bytes = source.object.size_bytes;
    let (start, end) = match input.copy_source_range.as_deref().map(dto::Range::parse) {
        None => (0, size_bytes),
        Some(Ok(dto::Range::Int { first, last: Some(last) })) => (first, last + 1),
        Some(_) => return Err(s3_error!(InvalidArgument, "write the range as bytes=FIRST-LAST")),
    };
    if end > size_bytes {
        return Err(s3_error!(InvalidRange, "the source has {size_bytes} bytes"));
    }
    let content = Upload::of_copy(source.pieces(start..end), end - start, upload.algorithm);
    let part = upload.put_part(input.part_number, content).await?;
    let (e_tag, last_modified) = (Some(etag(&part)), Some(timestamp(part.modified)));
    let result = dto::CopyPartResult { e_tag, last_modified, ..Default::default() };
    let copy_part_result = Some(with_checksums!(part.attributes, result));
    Ok(S3Response::new(dto::UploadPartCopyOutput { copy_part_result, ..Default::default() }))
}

pub(crate) async fn complete_multipart_upload(
    node: &Arc<Node>,
    S3Request { input, uri, headers, extensions, .. }: S3Request<dto::CompleteMultipartUploadInput>,
) -> Reply<dto::CompleteMultipartUploadOutput> {
    let node = node.clone();
    let scheme = header(&headers, "x-forwarded-proto").or(extensions.get().map(Scheme::as_str));
    let location = scheme
        .zip(header(&headers, "host"))
        .map(|(scheme, host)| format!("{scheme}://{host}{}", uri.path()));
    let mut completion = async move {
        let object = match complete(&node, &input, &headers).await {
            // A client whose answer was lost asks again.
            Err(error) if *error.code() == S3ErrorCode::NoSuchUpload => {
                let object = node.describe(&input.bucket, &input.key, None).await;
                let object = unless(S3ErrorCode::NoSuchKey, object)?;
                object
                    .filter(|it| it.attributes.get(UPLOAD) == Some(&input.upload_id))
                    .ok_or(error)?
            }
            completed => completed?,
        };
        let output = dto::CompleteMultipartUploadOutput {
            bucket: Some(input.bucket),
            key: Some(input.key),
            location,
            e_tag: Some(etag(&object)),
            checksum_type: object.attributes.get(checksum::TYPE).cloned().map(Into::into),
            ..Default::default()
        };
        Ok::<_, S3Error>(with_checksums!(object.attributes, output))
    }
    .boxed();
    Ok(S3Response::new(match timeout(KEEP_ALIVE_DELAY, &mut completion).await {
        Ok(output) => output?,
        Err(_) => {
            dto::CompleteMultipartUploadOutput { future: Some(completion), ..Default::default() }
        }
    }))
}

async fn complete(
    node: &Node,
    input: &dto::CompleteMultipartUploadInput,
    headers: &HeaderMap,
) -> S3Result<ObjectInfo> {
    let condition = conditions::of_write(headers)?;
    let listed = input.multipart_upload.as_ref().and_then(|it| it.parts.as_deref());
    let listed = listed.ok_or_else(|| s3_error!(MalformedXML, "list at least one part"))?;
    let upload = OpenUpload::find(node, &input.bucket, &input.key, &input.upload_id).await?;
    let parts = upload.match_parts(listed).await?;
    let size_bytes: u64 = parts.iter().map(|part| part.size_bytes).sum();
    if input.mpu_object_size.is_some_and(|stated| stated as u64 != size_bytes) {
        return Err(s3_error!(
            InvalidRequest,
            "the parts have {size_bytes} bytes, not the stated size"
        ));
    }
    let mut attributes = upload.checksum(&parts, headers)?;
    attributes.insert(UPLOAD.into(), upload.id.clone());
    let runs: Vec<_> = parts
        .chunk_by(|one, next| one.size_bytes == next.size_bytes)
        .map(|run| (run[0].size_bytes, run.len()))
        .collect();
    if runs.len() <= MAX_SIZE_RUNS {
        attributes.insert(PART_SIZES.into(), serde_json::json!(runs).to_string());
    }
    let digests: String = parts.iter().map(|part| part.etag.as_str()).collect();
    let digests = HEXLOWER
        .decode(digests.as_bytes())
        .map_err(|_| s3_error!(InvalidPart, "the ETag of a part is not its MD5"))?;
    let etag = format!("{}-{}", HEXLOWER.encode(&Md5::digest(digests)), parts.len());
    let parts = parts.into_iter().map(|it| (it.part.unwrap_or_default(), it.etag)).collect();
    let (key, upload) = (upload.key, upload.id);
    let change = BucketChange::CompleteUpload { key, upload, parts, etag, attributes, condition };
    node.write(&input.bucket, change, Bytes::new()).await
}

pub(crate) async fn abort_multipart_upload(
    node: &Node,
    S3Request { input, .. }: S3Request<dto::AbortMultipartUploadInput>,
) -> Reply<dto::AbortMultipartUploadOutput> {
    node.change(
        &input.bucket,
        BucketChange::AbortUpload { key: input.key, upload: input.upload_id },
    )
    .await?;
    Ok(S3Response::new(Default::default()))
}

pub(crate) async fn list_parts(
    node: &Node,
    S3Request { input, .. }: S3Request<dto::ListPartsInput>,
) -> Reply<dto::ListPartsOutput> {
    let upload = OpenUpload::find(node, &input.bucket, &input.key, &input.upload_id).await?;
    let (after, limit) =
        (input.part_number_marker.unwrap_or(0).max(0), listing::limit(input.max_parts)?);
    let page = upload.parts(after as u32, limit).await?;
    let number = |part: &ObjectInfo| part.part.map(|number| number as i32);
    let parts = page.objects.iter().map(|part| {
        let listed = dto::Part {
            part_number: number(part),
            size: Some(part.size_bytes as i64),
            e_tag: Some(etag(part)),
            last_modified: Some(timestamp(part.modified)),
            ..Default::default()
        };
        with_checksums!(part.attributes, listed)
    });
    Ok(S3Response::new(dto::ListPartsOutput {
        bucket: Some(input.bucket),
        key: Some(input.key),
        upload_id: Some(input.upload_id),
        checksum_algorithm: upload
            .algorithm
            .map(|it| dto::ChecksumAlgorithm::from_static(it.name())),
        checksum_type: upload.checksum_type.map(Into::into),
        part_number_marker: Some(after),
        max_parts: Some(limit as i32),
        parts: Some(parts.collect()),
        is_truncated: Some(page.next.is_some()),
        next_part_number_marker: page.objects.last().and_then(number),
        ..Default::default()
    }))
}

/// The bytes of a part of a finished object, and the number of its parts if it was uploaded in parts.
pub(crate) fn locate_part(
    object: &ObjectInfo,
    number: i32,
) -> S3Result<(Range<u64>, Option<usize>)> {
    let has_parts = object.attributes.contains_key(UPLOAD);
    let runs: Option<Vec<(u64, usize)>> = match has_parts {
        true => object.attributes.get(PART_SIZES).and_then(|it| serde_json::from_str(it).ok()),
        false => Some(vec![(object.size_bytes, 1)]),
    };
    let runs = runs.ok_or_else(|| not_offered("the parts of this object; ask for ranges"))?;
    let sizes = runs.into_iter().flat_map(|(size, count)| iter::repeat_n(size, count));
    let mut offsets = vec![0];
    for size in sizes.take(MAX_PARTS as usize) {
        offsets.push(size.saturating_add(offsets[offsets.len() - 1]).min(object.size_bytes));
    }
    let (number, count) = (part_number(number)? as usize, offsets.len() - 1);
    if number > count {
        return Err(s3_error!(InvalidPart, "the object's last part is number {count}"));
    }
    Ok((offsets[number - 1]..offsets[number], has_parts.then_some(count)))
}
