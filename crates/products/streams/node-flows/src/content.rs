//! Stores and reads the files of flows: batches, states and segments.

use crate::{Fault, Flows};
use bytes::Bytes;
use concurrency::blocking;
use dataflow::count_lines;
use identity::PublicKey;
use node_core::{errors::blob_error, sources::sources};
use objects::{Checked, Cid};
use protocol::{flow::Offset, limits, port::Blobs};
use work::flow::Content;

/// Nodes that are asked for a file that this machine lacks.
const PEERS: usize = 16;

impl Flows {
    /// Stores files on this machine, and returns their CIDs.
    pub(crate) async fn store(&self, files: Vec<Bytes>) -> Result<Vec<Cid>, Fault> {
        let build = move || {
            let (roots, blocks): (Vec<_>, Vec<_>) = files.iter().map(Checked::file).unzip();
            (roots.iter().map(|root| root.cid).collect(), blocks.concat())
        };
        let (roots, blocks) = blocking(build).await?;
        self.home().store.put_checked(blocks).await.map_err(blob_error)?;
        Ok(roots)
    }

    /// Stores texts of whole lines on this machine.
    pub(crate) async fn store_lines<const N: usize>(
        &self,
        texts: [Bytes; N],
    ) -> Result<[Content; N], Fault> {
        let cids = self.store(texts.to_vec()).await?;
        Ok(std::array::from_fn(|at| Content { cid: cids[at], size: measure(&texts[at]) }))
    }

    /// Copies files of this machine to a majority of the cluster, so that they outlive any minority.
    pub(crate) async fn replicate(&self, files: &[Cid]) -> Result<(), Fault> {
        Ok(self.home().copy_to_majority(files).await?)
    }

    /// Reads a file of the cluster, from another machine if this one lacks it.
    pub(crate) async fn load(&self, file: Cid) -> Result<Bytes, Fault> {
        self.load_from(file, &[], limits::TASK_OUTPUT_BYTES).await
    }

    /// Reads a file that `holders` have written, and that has at most `max_bytes`.
    pub(crate) async fn load_from(
        &self,
        file: Cid,
        holders: &[PublicKey],
        max_bytes: u64,
    ) -> Result<Bytes, Fault> {
        let read = self.home().fetcher.read_file(file, &self.peers(holders), max_bytes).await;
        read.map_err(|error| missing(file, error))
    }

    /// Makes sure that this machine has a file, and returns its size.
    pub(crate) async fn fetch(&self, file: Cid) -> Result<u64, Fault> {
        let peers = self.peers(&[]);
        let size =
            self.home().fetcher.fetch_file_unchecked(file, &peers, limits::TASK_OUTPUT_BYTES).await;
        size.map_err(|error| missing(file, error))
    }

    /// As [`Self::fetch`], and checks a file that `holders` have written.
    pub(crate) async fn fetch_from(
        &self,
        file: Cid,
        holders: &[PublicKey],
        max_bytes: u64,
    ) -> Result<u64, Fault> {
        let size = self.home().fetcher.fetch_file(file, &self.peers(holders), max_bytes).await;
        size.map_err(|error| missing(file, error))
    }

    fn peers(&self, first: &[PublicKey]) -> Vec<PublicKey> {
        let home = self.home();
        let mut first = first.to_vec();
        if first.is_empty() {
            // A majority of the voters has every file of the cluster.
            let members = home.cluster.status().members;
            first.extend(members.iter().filter(|it| it.votes).map(|it| it.node));
        }
        // Executors of this process share this node's store.
        first.retain(|node| !home.is_local(node));
        sources(&home.chain, home.key.public(), self.context.peers(), &first, PEERS)
    }
}

fn missing(file: Cid, error: impl std::fmt::Display) -> Fault {
    Fault::retrying(format!("the file {file} cannot be fetched: {error}"))
        .next("start the other machines of the cluster: polity cluster status")
}

/// The size of a text of whole lines.
pub(crate) fn measure(text: &[u8]) -> Offset {
    Offset { lines: count_lines(text), bytes: text.len() as u64 }
}
