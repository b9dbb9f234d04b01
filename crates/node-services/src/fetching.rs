//! Fetches whole objects for boxes and services. Boxes start before `Maintenance`, so they request fetches
//! over a channel.

use crate::{
    maintenance::{FetchOptions, Maintenance},
    startup::StartupContext,
};
use containers::{Boxes, Fetch};
use futures::{
    FutureExt, SinkExt, StreamExt,
    channel::{mpsc, oneshot},
};
use objects::Cid;
use std::sync::Arc;
use storage::Store;

const FETCHES_AT_ONCE: usize = 16;

type Requests = mpsc::Receiver<(Cid, oneshot::Sender<Result<(), String>>)>;

pub(crate) fn open_boxes(
    startup: &StartupContext,
    store: &Store,
) -> anyhow::Result<(Boxes, Fetch, Requests)> {
    let (sender, requests) = mpsc::channel(0);
    let fetch: Fetch = Arc::new(move |root| {
        let mut sender = sender.clone();
        let (answer, answered) = oneshot::channel();
        let fetch = async move { sender.send((root, answer)).await.ok().and(answered.await.ok()) };
        fetch.map(|result| result.unwrap_or_else(|| Err("the node stops".into()))).boxed()
    });
    let dir = startup.options.data.root().join("boxes");
    let threads = startup.config.execution.threads();
    let boxes = Boxes::new(
        startup.config.boxes.clone(),
        dir,
        threads,
        Arc::new(store.clone()),
        fetch.clone(),
    )?;
    Ok((boxes, fetch, requests))
}

pub(crate) async fn fetch_all(requests: Requests, maintenance: Maintenance) -> anyhow::Result<()> {
    let maintenance = &maintenance;
    let fetch = |(root, mut answer): (Cid, oneshot::Sender<_>)| async move {
        let fetched = tokio::select! {
            fetched = maintenance.fetch(root, FetchOptions { below: true, first: &[] }, |_, _| {}) => fetched,
            () = answer.cancellation() => return,
        };
        // The caller may have given up just now.
        let _told = answer.send(fetched.map(drop).map_err(|error| error.to_string()));
    };
    requests.for_each_concurrent(FETCHES_AT_ONCE, fetch).await;
    Ok(())
}
