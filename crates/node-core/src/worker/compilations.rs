//! The programs that this node is compiling, and the protocol in which homes ask how far it is.

use bytes::Bytes;
use concurrency::{IsAdmitted, StreamLimits, StreamPermits, lock};
use futures::StreamExt;
use identity::{PublicKey, canonical};
use objects::Cid;
use protocol::{
    NoResult,
    port::{
        Incoming, Offence, Preparation, Protocol, Runtime, StreamError, Streams, read_frame,
        write_frame,
    },
};
use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

/// A member sends the CID of a program. The reply is the progress in thousandths, or null.
const COMPILATION: Protocol = Protocol("/polity/compilation/1");
const STREAM_LIMITS: StreamLimits = StreamLimits { streams: 64, strangers: 0, per_peer: 8 };
/// The maximum size of a request or reply.
const MESSAGE_BYTES: usize = 128;
/// How long a request may take.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The progress of each program that somebody waits for. Cheap to clone.
#[derive(Clone, Default)]
pub struct Compilations(Arc<Shared>);

#[derive(Default)]
struct Shared {
    programs: Mutex<BTreeMap<Cid, Entry>>,
    /// Held while other nodes are asked. They would penalise many requests at once.
    asking: tokio::sync::Mutex<()>,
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
        // Without this limit, requests would queue behind a silent node.
        let turn = tokio::time::timeout(REQUEST_TIMEOUT, self.0.asking.lock());
        let Ok(_asking) = turn.await else { return Vec::new() };
        let requests = nodes.iter().map(|&node| async move {
            let reply = tokio::time::timeout(REQUEST_TIMEOUT, ask(streams, node, program)).await;
            let reply = reply.unwrap_or_else(|timeout| Err(timeout.into()));
            // Nodes of earlier versions do not know the protocol.
            let permille = reply.unwrap_or_else(|error| {
                tracing::debug!(node = %node.short(), %error, "a node does not say what it compiles");
                None
            });
            Some((node, permille?))
        });
        futures::future::join_all(requests).await.into_iter().flatten().collect()
    }

    /// Answers members until the network closes.
    pub(super) async fn serve(
        &self,
        streams: Arc<dyn Streams>,
        is_admitted: IsAdmitted,
    ) -> Result<(), StreamError> {
        let incoming = streams.accept(COMPILATION)?;
        let permits = StreamPermits::new(streams.clone(), is_admitted, STREAM_LIMITS);
        let handle = |next, permit| {
            let (compilations, streams) = (self.clone(), streams.clone());
            async move {
                // A home that went away does not need the reply.
                let answering = compilations.answer(&*streams, next);
                let _finished = tokio::time::timeout(REQUEST_TIMEOUT, answering).await;
                drop(permit);
            }
        };
        permits.serve(incoming, |next| next.peer, handle).await;
        Ok(())
    }

    async fn answer(&self, streams: &dyn Streams, request: Incoming) -> io::Result<()> {
        let Incoming { peer, mut stream } = request;
        let Some(request) = read_frame(&mut stream, MESSAGE_BYTES).await? else { return Ok(()) };
        let Ok(program) = canonical::decode::<Cid>(&request, MESSAGE_BYTES) else {
            streams.penalise(peer, Offence::Malformed);
            return Ok(());
        };
        let permille = self.lock().get(&program).map(|entry| entry.permille);
        write_frame(&mut stream, &canonical::encode(&permille)).await
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Cid, Entry>> {
        lock(&self.0.programs)
    }
}

async fn ask(streams: &dyn Streams, node: PublicKey, program: Cid) -> io::Result<Option<u16>> {
    let mut stream = streams.open(node, COMPILATION).await.map_err(io::Error::other)?;
    write_frame(&mut stream, &canonical::encode(&program)).await?;
    let reply = read_frame(&mut stream, MESSAGE_BYTES).await?;
    let reply = reply.ok_or(io::ErrorKind::UnexpectedEof)?;
    let permille: Option<u16> =
        canonical::decode(&reply, MESSAGE_BYTES).map_err(io::Error::other)?;
    Ok(permille.map(|permille| permille.min(1_000)))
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
