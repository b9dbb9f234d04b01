//! Creates, describes, lists and deletes buckets.

use crate::{REGION, attributes::timestamp, error::unless, listing, node::Node, operations::Reply};
use api::{
    buckets::BucketChange,
    request::list::{ListBuckets, ListObjects},
};
use s3s::{S3ErrorCode, S3Request, S3Response, S3Result, dto};

pub(crate) async fn find(node: &Node, bucket: &str) -> S3Result<()> {
    node.call(ListObjects { bucket: bucket.into(), limit: 0, ..ListObjects::default() })
        .await
        .map(drop)
}

/// Succeeds if the bucket exists, as S3 does in [`REGION`].
pub(crate) async fn create_bucket(
    node: &Node,
    request: S3Request<dto::CreateBucketInput>,
) -> Reply<dto::CreateBucketOutput> {
    let bucket = request.input.bucket;
    unless(S3ErrorCode::BucketAlreadyOwnedByYou, node.change(&bucket, BucketChange::Create).await)?;
    Ok(S3Response::new(dto::CreateBucketOutput { location: Some(format!("/{bucket}")) }))
}

pub(crate) async fn delete_bucket(
    node: &Node,
    request: S3Request<dto::DeleteBucketInput>,
) -> Reply<dto::DeleteBucketOutput> {
    node.change(&request.input.bucket, BucketChange::Remove).await?;
    Ok(S3Response::new(Default::default()))
}

pub(crate) async fn head_bucket(
    node: &Node,
    request: S3Request<dto::HeadBucketInput>,
) -> Reply<dto::HeadBucketOutput> {
    find(node, &request.input.bucket).await?;
    Ok(S3Response::new(dto::HeadBucketOutput {
        bucket_region: Some(REGION.into()),
        ..Default::default()
    }))
}

/// The empty answer means [`REGION`].
pub(crate) async fn get_bucket_location(
    node: &Node,
    request: S3Request<dto::GetBucketLocationInput>,
) -> Reply<dto::GetBucketLocationOutput> {
    find(node, &request.input.bucket).await?;
    Ok(S3Response::new(Default::default()))
}

/// The empty answer means that the bucket has never had versions.
pub(crate) async fn get_bucket_versioning(
    node: &Node,
    request: S3Request<dto::GetBucketVersioningInput>,
) -> Reply<dto::GetBucketVersioningOutput> {
    find(node, &request.input.bucket).await?;
    Ok(S3Response::new(Default::default()))
}

pub(crate) async fn list_buckets(
    node: &Node,
    request: S3Request<dto::ListBucketsInput>,
) -> Reply<dto::ListBucketsOutput> {
    let dto::ListBucketsInput { prefix, continuation_token: after, max_buckets, .. } =
        request.input;
    let mut all = node.call(ListBuckets {}).await?;
    all.retain(|it| {
        node.key.rights.covers(&it.name)
            && it.name.starts_with(prefix.as_deref().unwrap_or_default())
            && Some(&it.name) > after.as_ref()
    });
    let limit = listing::limit(max_buckets)?.max(1) as usize;
    let continuation_token = (all.len() > limit).then(|| all[limit - 1].name.clone());
    let buckets = all.into_iter().take(limit).map(|it| dto::Bucket {
        name: Some(it.name),
        creation_date: Some(timestamp(it.created)),
        bucket_region: Some(REGION.into()),
    });
    let (buckets, owner) = (Some(buckets.collect()), Some(listing::owner()));
    Ok(S3Response::new(dto::ListBucketsOutput { buckets, continuation_token, owner, prefix }))
}
