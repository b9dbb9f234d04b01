//! Shows the results of finished jobs as objects, laid out as in an output directory.

use crate::{Buckets, content::block, keys, view::View};
use api::{
    ApiError,
    buckets::BucketError,
    request::{call_as, list::GetReceipt},
};
use node_core::{
    Call,
    errors::{internal, unavailable},
};
use objects::{Cid, Codec};
use offline::layout;
use protocol::{Body, Time};
use std::{
    collections::{BTreeMap, HashMap, hash_map::Entry},
    sync::Arc,
};
use work::{Work, buckets::Record};

/// Jobs whose lists of files stay in memory.
const CACHED_JOBS: usize = 4;

impl Buckets {
    /// The files of the job with which `path` begins. Without a job, one object `JOB/` for each.
    pub(crate) async fn results(&self, call: Call<'_>, path: &str) -> Result<Arc<View>, ApiError> {
        let view = |changes| Arc::new(View { trees: self.trees.clone(), root: None, changes });
        let marker = |job, time| {
            (keys::object(&format!("{job}/")), Some(record(Cid::of(Codec::Raw, &[]), 0, time)))
        };
        let cluster = &self.home().cluster;
        let Some((first, _)) = path.split_once('/') else {
            let all = cluster.read(|work| {
                let listed = work.finished().filter(|it| it.private.is_none() && !it.of_flow);
                listed.map(|it| marker(it.job, it.finished)).collect()
            });
            return all.await.map(view).map_err(unavailable);
        };
        let Ok(job) = first.parse() else { return Ok(view(BTreeMap::new())) };
        let find = move |work: &Work| {
            let summary = work.finished().find(|it| it.job == job)?;
            Some((summary.receipt, summary.finished, summary.private.is_some()))
        };
        let Some((receipt, time, is_private)) = cluster.read(find).await.map_err(unavailable)?
        else {
            return Ok(view(BTreeMap::new()));
        };
        if is_private {
            return Err(BucketError::AccessDenied.because("the results of this job are private"));
        }
        let mut cached = self.cached_results.lock().await;
        if let Some((_, view)) = cached.iter().find(|(cid, _)| *cid == receipt) {
            return Ok(view.clone());
        }
        let bytes = call_as(call.node, call.caller, GetReceipt { job }).await?;
        let body = Body::decode_without_parts(&bytes).map_err(internal)?;
        let outputs = body.outcomes.iter().flat_map(|outcome| &outcome.outputs);
        let mut sizes: HashMap<_, _> = outputs.map(|it| (it.cid, it.size_bytes)).collect();
        let mut files: Vec<_> =
            layout::files_in(&body).into_iter().map(|it| (it.path, it.cid)).collect();
        files.push((layout::RECEIPT.into(), receipt));
        let mut objects = BTreeMap::from([marker(job, time)]);
        for (path, cid) in files {
            let size_bytes = match sizes.entry(cid) {
                Entry::Occupied(known) => *known.get(),
                Entry::Vacant(unknown) => *unknown.insert(self.size_of(cid).await?),
            };
            let key = keys::object(&format!("{job}/{}", path.display()));
            objects.insert(key, Some(record(cid, size_bytes, time)));
        }
        cached.truncate(CACHED_JOBS - 1);
        cached.insert(0, (receipt, view(objects)));
        Ok(cached[0].1.clone())
    }

    async fn size_of(&self, file: Cid) -> Result<u64, ApiError> {
        match file.codec() {
            Codec::Raw => Ok(block(&self.context.objects, file).await?.len() as u64),
            _ => Ok(self.file_node(file).await?.size_bytes),
        }
    }
}

fn record(cid: Cid, size_bytes: u64, modified: Time) -> Record {
    // The form of an upload in parts tells clients that this is not the MD5 of the content.
    let etag = format!("{}-1", data_encoding::HEXLOWER.encode(&cid.digest().0[..16]));
    Record { cid, size_bytes, dag_size_bytes: size_bytes, etag, modified, attributes: Vec::new() }
}
