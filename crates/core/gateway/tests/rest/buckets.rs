//! Sample answers about buckets.

use api::{
    Reply,
    buckets::{BucketInfo, ObjectInfo, ObjectPage},
    request::{
        AnyAnswer, AnyRequest as Any, Request,
        list::{ChangeBucket, ListBuckets, ListObjects, StoreBucketDirectory},
    },
};
use objects::{Cid, Codec};
use protocol::Time;
use std::future::ready;

pub(crate) fn answer(request: &Any) -> Option<Reply<'static, AnyAnswer>> {
    let object = ObjectInfo {
        key: "k".into(),
        cid: Cid::of(Codec::Raw, b"k"),
        size_bytes: 1,
        etag: "e".into(),
        modified: Time(2),
        attributes: [("type".into(), "text".into())].into(),
        upload: None,
        part: Some(1),
    };
    Some(match request {
        Any::ListBuckets(_) => ListBuckets::reply(ready(Ok(vec![BucketInfo {
            name: "data".into(),
            created: Time(1),
        }]))),
        Any::ChangeBucket(_) => ChangeBucket::reply(ready(Ok(Some(object)))),
        Any::ListObjects(_) => ListObjects::reply(ready(Ok(ObjectPage {
            objects: vec![object],
            ..Default::default()
        }))),
        Any::StoreBucketDirectory(_) => StoreBucketDirectory::reply(ready(Ok(object.cid))),
        _ => return None,
    })
}
