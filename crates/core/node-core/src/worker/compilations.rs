//! The programs that this node is compiling, and the protocol in which homes ask how far it is.

use crate::status_queries::{self, StatusQueries};
use bytes::Bytes;
use concurrency::{IsAdmitted, lock};
use futures::StreamExt;
use identity::PublicKey;
use objects::Cid;
use protocol::{
    NoResult,
    port::{Preparation, Protocol, Runtime, StreamError, Streams},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
};

/// A member sends the CID of a program. The reply is the progress in thousandths, or null.
const COMPILATION: Protocol = Protocol("/polity/compilation/1");

/// The progress of each program that somebody waits for. Cheap to clone.
#[derive(Clone, Default)]
pub struct Compilations(Arc<Shared>);

#[derive(Default)]
struct Shared {
    programs: Mutex<BTreeMap<Cid, Entry>>,
    queries: StatusQueries,
}

#[derive(Default)]
struct Entry {
    waiters: usize,
    permille: u16,
}

/// Keeps a program on the list.
struct Waiter<'a> {
    compilations: &'a Compilations,
    program: Cid,
}

impl Compilations {
    /// Asks a runtime to prepare a program, and lists the program meanwhile.
    pub async fn prepare(
        &self,
        runtime: &dyn Runtime,
        program: Cid,
        content: Bytes,
    ) -> Result<(), NoResult> {
        self.lock().entry(program).or_default().waiters += 1;
        let _waiter = Waiter { compilations: self, program };
        let mut steps = runtime.prepare(program, content);
        while let Some(Preparation::Progress(permille)) = steps.next().await.transpose()? {
            self.lock().entry(program).and_modify(|entry| entry.permille = permille);
        }
        Ok(())
    }

    /// The programs of this node, with their progress in thousandths.
    pub fn local(&self) -> Vec<(Cid, u16)> {
        self.lock().iter().map(|(program, entry)| (*program, entry.permille)).collect()
    }

    /// The nodes among `nodes` that report compiling a program, with their progress in thousandths.
    pub async fn remote(
        &self,
        streams: &dyn Streams,
        nodes: &[PublicKey],
        program: Cid,
    ) -> Vec<(PublicKey, u16)> {
        let requests: Vec<_> = nodes.iter().map(|node| (*node, program)).collect();
        let replies: Vec<(PublicKey, Option<u16>)> =
            self.0.queries.ask(streams, COMPILATION, requests).await;
        replies.into_iter().filter_map(|(node, reply)| Some((node, reply?.min(1_000)))).collect()
    }

    /// Answers members until the network closes.
    pub(super) async fn serve(
        &self,
        streams: Arc<dyn Streams>,
        is_admitted: IsAdmitted,
    ) -> Result<(), StreamError> {
        let compilations = self.clone();
        let reply_to = move |_: PublicKey, program: Cid| {
            compilations.lock().get(&program).map(|entry| entry.permille)
        };
        status_queries::serve(streams, is_admitted, COMPILATION, reply_to).await
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Cid, Entry>> {
        lock(&self.0.programs)
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        let mut programs = self.compilations.lock();
        if let Some(entry) = programs.get_mut(&self.program) {
            entry.waiters -= 1;
            if entry.waiters == 0 {
                programs.remove(&self.program);
            }
        }
    }
}
