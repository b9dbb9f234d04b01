//! A client for the API of a node, so that tests can send many requests without a process for each.

use api::{
    ApiError, Client, KnownTask, NodeApi, StorageApi, Submission,
    client::Connect,
    request::{Request, call},
};
use bytes::Bytes;
use client::data::DataDir;
use futures::StreamExt;
use identity::Signed;
use objects::Cid;
use protocol::{
    Height, Job, JobEvent, JobId, Receipt, TaskIndex, TaskKey,
    port::{Answer, Stream},
};
use std::{
    future::Future,
    io::{self, Read, Write},
    path::Path,
};
use tokio::{net::TcpStream, runtime};
use tokio_util::compat::TokioAsyncReadCompatExt;

/// Connects to the address that the node has written to its data directory.
struct Tcp(DataDir);

impl Connect for Tcp {
    fn connect(&self) -> Answer<'static, io::Result<Stream>> {
        let data = self.0.clone();
        Box::pin(async move {
            let api = data.api().map_err(io::Error::other)?;
            let api = api.ok_or(io::ErrorKind::NotConnected)?;
            let stream = TcpStream::connect(api.addr).await?;
            Ok(Box::new(stream.compat()) as Stream)
        })
    }
}

/// The metrics of the node in a directory.
pub(crate) fn metrics(data: &Path) -> String {
    let api = DataDir::at(data).api().unwrap().expect("the node has written its address");
    let mut stream = std::net::TcpStream::connect(api.addr).unwrap();
    let (addr, token) = (api.addr, api.token.to_string());
    let head = "GET /metrics HTTP/1.1\r\nconnection: close\r\n";
    write!(stream, "{head}host: {addr}\r\nauthorization: Bearer {token}\r\n\r\n").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

/// A client for the node in one directory.
pub(crate) struct ApiClient {
    runtime: runtime::Runtime,
    client: Client<Tcp>,
}

impl ApiClient {
    /// The node must have been started once: then its directory has a token.
    pub(crate) fn of(data: &Path) -> Self {
        let data = DataDir::at(data);
        let api = data.api().unwrap().expect("the node has written its address");
        let client = Client::new(Tcp(data), api.addr.to_string(), api.token.to_string());
        Self {
            runtime: runtime::Builder::new_current_thread().enable_all().build().unwrap(),
            client,
        }
    }

    fn wait_for<T>(&self, reply: impl Future<Output = Result<T, ApiError>>) -> T {
        self.runtime.block_on(reply).unwrap_or_else(|error| panic!("{error}"))
    }

    /// The answer to any request of the list.
    pub(crate) fn call<R: Request>(&self, request: R) -> Result<R::Answer, ApiError> {
        self.runtime.block_on(call(&self.client, request))
    }

    /// The results of a finished job as a tar file.
    pub(crate) fn results_archive(&self, job: JobId) -> Result<Vec<u8>, ApiError> {
        self.runtime.block_on(async {
            let caller = api::request::Caller::owner();
            let mut chunks = self.client.results_archive(caller, job).await?;
            let mut whole = Vec::<u8>::new();
            while let Some(chunk) = chunks.next().await {
                whole.extend_from_slice(&chunk?);
            }
            Ok(whole)
        })
    }

    /// Stores a file in the node.
    pub(crate) fn put(&self, content: Bytes) -> Cid {
        let (root, blocks) = objects::file(&content);
        let blocks = blocks.into_iter().map(|block| (block.cid, block.bytes)).collect();
        self.wait_for(self.client.put(api::blobs_of(blocks)));
        root.cid
    }

    /// Stores a value in the node as one block of DAG-CBOR.
    pub(crate) fn put_value(&self, value: &impl serde::Serialize) -> Cid {
        let block = (Cid::of_value(value), identity::canonical::encode(value).into());
        self.wait_for(self.client.put(api::blobs_of(vec![block])));
        Cid::of_value(value)
    }

    /// Height of the last final block of the node.
    pub(crate) fn head(&self) -> Height {
        self.wait_for(self.client.head()).height
    }

    pub(crate) fn block(&self, height: Height) -> api::FinalBlock {
        self.wait_for(self.client.block(height))
    }

    /// A block of content that the node has or fetches.
    pub(crate) fn blob(&self, cid: Cid) -> Bytes {
        self.wait_for(self.client.blob(cid))
    }

    pub(crate) fn jobs(&self) -> Vec<api::JobSummary> {
        self.wait_for(self.client.jobs())
    }

    /// Submits a job whose content the home already has.
    pub(crate) fn submit(&self, order: Signed<Job>) {
        let blobs = api::blobs_of(Vec::new());
        // Tests read the events of the job separately.
        drop(self.wait_for(self.client.submit(Submission { order, after: Vec::new(), blobs })));
    }

    /// Submits a job with its content, held until the jobs in `after` have succeeded.
    pub(crate) fn submit_after(
        &self,
        order: Signed<Job>,
        after: Vec<JobId>,
        blobs: Vec<(Cid, Bytes)>,
    ) {
        let blobs = api::blobs_of(blobs);
        drop(self.wait_for(self.client.submit(Submission { order, after, blobs })));
    }

    /// As [`Self::submit_after`], without failing the test.
    ///
    /// # Errors
    /// The answer of the node.
    pub(crate) fn try_submit_after(
        &self,
        order: Signed<Job>,
        after: Vec<JobId>,
        blobs: Vec<(Cid, Bytes)>,
    ) -> Result<(), ApiError> {
        let submission = Submission { order, after, blobs: api::blobs_of(blobs) };
        self.runtime.block_on(self.client.submit(submission)).map(drop)
    }

    /// The events of a job, until `is_enough` or the stream ends.
    pub(crate) fn events_until(
        &self,
        job: JobId,
        mut is_enough: impl FnMut(&JobEvent) -> bool,
    ) -> Vec<JobEvent> {
        self.wait_for(async {
            let mut events = self.client.events(job).await?;
            let mut received = Vec::new();
            while let Some(event) = events.next().await {
                received.push(event?);
                if received.last().is_some_and(&mut is_enough) {
                    break;
                }
            }
            Ok(received)
        })
    }

    /// Returns as soon as a job has at least this many final tasks.
    pub(crate) fn until_final(&self, job: JobId, wanted: usize) {
        let mut count = 0;
        self.events_until(job, |event| {
            if let JobEvent::Final { tasks, .. } = event {
                count += tasks.len();
            }
            count >= wanted
        });
        assert!(count >= wanted, "the job ended with {count} final tasks");
    }

    /// The locations of known results.
    pub(crate) fn known_results(&self, keys: &[TaskKey]) -> Vec<Option<KnownTask>> {
        self.wait_for(self.client.known(keys.to_vec()))
    }

    /// A job and its first tasks.
    pub(crate) fn job(&self, job: JobId) -> api::JobDetail {
        self.wait_for(self.client.job(job, TaskIndex(0)))
    }

    pub(crate) fn status(&self) -> api::Status {
        self.wait_for(self.client.status())
    }

    pub(crate) fn receipt(&self, job: JobId) -> Receipt {
        Receipt::decode(&self.wait_for(self.client.receipt(job))).unwrap()
    }
}
