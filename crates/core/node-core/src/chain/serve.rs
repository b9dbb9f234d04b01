//! Answers requests for blocks and submitted transactions, and sends such requests to peers.

use super::{
    Chain, ChainError, any_online,
    peer_tx::PeerTx,
    throttle::{Account, cost_of_reading, cost_of_sending},
};
use concurrency::{MIN_BYTES_PER_S, StallGuard, StreamLimits, StreamPermits};
use futures::{AsyncWriteExt, StreamExt, future::join_all, io::BufReader};
use identity::{PublicKey, canonical};
use protocol::{
    Certificate, ChainReply, ChainRequest, HashedBlock, HashedTx, Height, Tx, limits,
    port::{
        Answer, Incoming, Offence, Protocol, Stream, StreamError, Streams, read_frame, write_frame,
    },
    printable,
};
use std::{io, sync::Arc, time::Duration};
use tokio::{sync::Semaphore, time::timeout};

/// Protocol of requests about the chain.
pub const CHAIN: Protocol = Protocol("/polity/chain/1");
/// Streams that are answered at the same time. An honest node has [`MAX_SUBMISSIONS`] and a few
/// more.
const STREAM_LIMITS: StreamLimits = StreamLimits { streams: 256, strangers: 32, per_peer: 16 };
/// Transactions that this node submits to validators at the same time.
const MAX_SUBMISSIONS: usize = 8;
/// How long a refused transaction waits for a connection to another validator.
const SECOND_OPINION_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a peer may be silent during a request or an answer.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest time for one answer with blocks, because some callers ask one peer after another.
const BLOCKS_TIMEOUT: Duration = Duration::from_secs(300);
/// Bytes of requests that are read before the previous ones are answered.
const READ_AHEAD_BYTES: usize = 64 << 10;
/// Requests of one stream that are answered together.
const MAX_GROUP: usize = 128;
/// Characters of a validator's reason for a refusal that are passed on.
const MAX_REASON_CHARS: usize = 512;
/// An answer ends at the first possible block after this many bytes: it must arrive within
/// [`BLOCKS_TIMEOUT`] over a slow line, beside those of other peers.
const ENOUGH_BYTES: usize = 1 << 20;
/// The largest request is a transaction.
const REQUEST_BYTES: usize = limits::TX_BYTES + 1024;
/// No request for blocks is larger.
const BLOCKS_REQUEST_BYTES: usize = 64;

/// A request for which the peer has paid.
enum PaidRequest {
    Blocks { from: Height },
    Submit(PeerTx),
    Refused(String),
}

/// Submits a transaction: to the local engine on a validator, to validators on other nodes.
/// A peer's transaction is passed as a [`HashedTx`], because checking it has already hashed it.
pub type Submit<T = Tx> = Arc<dyn Fn(T) -> Answer<'static, Result<(), String>> + Send + Sync>;

pub async fn serve(
    chain: Chain,
    streams: Arc<dyn Streams>,
    submit: Submit<HashedTx>,
) -> Result<(), StreamError> {
    let incoming = streams.accept(CHAIN)?;
    let permits = StreamPermits::new(chain.is_admitted(), STREAM_LIMITS);
    let handle = |next, permit| {
        let (chain, streams, submit) = (chain.clone(), streams.clone(), submit.clone());
        async move {
            answer_peer(&chain, streams.as_ref(), &submit, next).await;
            drop(permit);
        }
    };
    permits.serve(incoming, |next| next.peer, handle).await;
    Ok(())
}

/// Answers the requests of one stream in order, until the peer sends no more. Requests that have
/// already arrived are answered together, so that their transactions are checked together.
async fn answer_peer(
    chain: &Chain,
    streams: &dyn Streams,
    submit: &Submit<HashedTx>,
    incoming: Incoming,
) {
    let Incoming { peer, stream } = incoming;
    let mut stream = BufReader::with_capacity(READ_AHEAD_BYTES, stream);
    loop {
        let account = chain.account(peer);
        let requests = match read_requests(chain, streams.me(), account, &mut stream).await {
            Ok(requests) if requests.is_empty() => return,
            Ok(requests) => requests,
            Err(offence) => return streams.penalise(peer, offence),
        };
        let wants_blocks = matches!(requests.last(), Some(PaidRequest::Blocks { .. }));
        let answers =
            requests.into_iter().map(|request| answer(chain, streams, account, submit, request));
        let mut replies = Vec::new();
        for reply in join_all(answers).await {
            let reply = match reply {
                Ok(reply) => reply,
                Err(error) => {
                    return tracing::error!(%error, "the stored ledger cannot be read");
                }
            };
            let length = u32::try_from(reply.len()).expect("the size of a reply fits in 32 bits");
            replies.extend(length.to_be_bytes());
            replies.extend(reply);
        }
        if wants_blocks && account.is_stranger {
            // The stranger has paid for an answer of the usual size.
            account.charge(cost_of_sending(replies.len()));
            account.refund(cost_of_sending(ENOUGH_BYTES));
        }
        let mut guarded = StallGuard::new(stream.get_mut(), REQUEST_TIMEOUT);
        if guarded.write_all(&replies).await.is_err() || guarded.flush().await.is_err() {
            return;
        }
    }
}

/// Waits for a request and reads those that arrived with it. A request for blocks, whose answer may
/// be large, is the last one of a group. Empty if the stream ended or the peer cannot pay.
async fn read_requests(
    chain: &Chain,
    me: PublicKey,
    account: Account<'_>,
    stream: &mut BufReader<Stream>,
) -> Result<Vec<PaidRequest>, Offence> {
    let mut requests = Vec::new();
    loop {
        let mut guarded = StallGuard::new(&mut *stream, REQUEST_TIMEOUT);
        let bytes = match read_frame(&mut guarded, REQUEST_BYTES).await {
            Ok(Some(bytes)) => bytes,
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                return Err(Offence::Oversized);
            }
            _ => return Ok(requests),
        };
        let paying = timeout(REQUEST_TIMEOUT, pay_and_decode(chain, me, account, &bytes));
        let request = match paying.await {
            Ok(paid) => paid?,
            Err(_) => return Ok(Vec::new()),
        };
        let is_large = matches!(request, PaidRequest::Blocks { .. });
        requests.push(request);
        // The refunds for this group may be what the next request needs.
        let is_full = requests.len() == MAX_GROUP || account.is_spent();
        if is_large || is_full || !has_frame(stream.buffer()) {
            return Ok(requests);
        }
    }
}

async fn pay_and_decode(
    chain: &Chain,
    me: PublicKey,
    account: Account<'_>,
    bytes: &[u8],
) -> Result<PaidRequest, Offence> {
    if let Ok(ChainRequest::Blocks { from }) = canonical::decode(bytes, BLOCKS_REQUEST_BYTES) {
        account.pay_for_sending(ENOUGH_BYTES).await;
        return Ok(PaidRequest::Blocks { from });
    }
    let cost = cost_of_reading(bytes.len());
    account.pay(cost).await;
    let Ok(ChainRequest::Submit(tx)) = canonical::decode(bytes, REQUEST_BYTES) else {
        return Err(Offence::Malformed);
    };
    Ok(PeerTx::charge(chain, me, account, tx, cost)
        .map_or_else(PaidRequest::Refused, PaidRequest::Submit))
}

/// Whether the buffer holds a complete frame.
fn has_frame(bytes: &[u8]) -> bool {
    bytes.split_first_chunk::<4>().is_some_and(|(length, rest)| {
        usize::try_from(u32::from_be_bytes(*length)).is_ok_and(|length| length <= rest.len())
    })
}

async fn answer(
    chain: &Chain,
    streams: &dyn Streams,
    account: Account<'_>,
    submit: &Submit<HashedTx>,
    request: PaidRequest,
) -> Result<Vec<u8>, ChainError> {
    let reply = match request {
        PaidRequest::Blocks { from } => {
            let head = chain.ledger().tip().height;
            return Ok(ChainReply::encode_blocks(head, &blocks(chain, from, ENOUGH_BYTES).await?));
        }
        PaidRequest::Refused(reason) => ChainReply::Refused(reason),
        PaidRequest::Submit(tx) => match tx.submit(chain, streams, account, submit).await {
            Ok(()) => ChainReply::Taken,
            Err(reason) => ChainReply::Refused(reason),
        },
    };
    Ok(canonical::encode(&reply))
}

/// Blocks from `from` on. They end at the first block with a certificate of its own at which they
/// have `enough_bytes`, or earlier if they do not fit into one message.
async fn blocks(
    chain: &Chain,
    from: Height,
    enough_bytes: usize,
) -> Result<Vec<(HashedBlock, Option<Certificate>)>, ChainError> {
    let mut found = Vec::new();
    let mut size_bytes = 0;
    let mut height = from;
    while let Some((block, certificate, entry_bytes)) = chain.entry(height).await? {
        size_bytes += entry_bytes;
        if size_bytes > limits::MESSAGE_BYTES - (64 << 10) && !found.is_empty() {
            break;
        }
        let is_enough = size_bytes >= enough_bytes && certificate.is_some();
        found.push((block, certificate));
        if is_enough {
            break;
        }
        height = height.next();
    }
    while found.last().is_some_and(|(_, certificate)| certificate.is_none()) {
        found.pop();
    }
    Ok(found)
}

/// Why a request had no answer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AskError {
    #[error(transparent)]
    Stream(#[from] StreamError),
    #[error("the connection to …{} broke", .0.short())]
    Broken(PublicKey),
    #[error("…{} did not answer in time", .0.short())]
    Timeout(PublicKey),
    #[error("…{} sent an invalid reply", .0.short())]
    Malformed(PublicKey),
}

/// Submits the transactions of a node that does not vote: to any validator that accepts them. That
/// validator then tells this node of each block.
pub fn submit_to_validators(chain: &Chain, streams: &Arc<dyn Streams>) -> Submit {
    let (chain, streams) = (chain.clone(), streams.clone());
    let permits = Arc::new(Semaphore::new(MAX_SUBMISSIONS));
    Arc::new(move |tx| {
        let (ledger, streams) = (chain.ledger(), streams.clone());
        let permits = permits.clone();
        Box::pin(async move {
            let Ok(_permit) = permits.acquire().await else {
                return Err("the node is stopping".into());
            };
            let mut reason = "no validator can be reached".to_string();
            let request = ChainRequest::Submit(Box::new(tx));
            let mut validators = any_online(streams.as_ref(), ledger.validators().to_vec());
            let mut patience = REQUEST_TIMEOUT;
            while let Ok(Some(peer)) = timeout(patience, validators.next()).await {
                // The hold ends the request early if the validator is lost.
                let _hold = streams.hold(peer);
                match ask(streams.as_ref(), peer, &request).await {
                    Ok(ChainReply::Taken) => return Ok(()),
                    Ok(ChainReply::Refused(why)) => {
                        reason = printable(&why, MAX_REASON_CHARS);
                        patience = SECOND_OPINION_TIMEOUT;
                    }
                    Ok(_) => streams.penalise(peer, Offence::Malformed),
                    Err(error) => reason = error.to_string(),
                }
            }
            Err(reason)
        })
    })
}

/// Sends one request to one peer.
pub(crate) async fn ask(
    streams: &dyn Streams,
    peer: PublicKey,
    request: &ChainRequest,
) -> Result<ChainReply, AskError> {
    let frame = canonical::encode(request);
    let limit = if matches!(request, ChainRequest::Blocks { .. }) {
        BLOCKS_TIMEOUT
    } else {
        REQUEST_TIMEOUT + Duration::from_secs(frame.len() as u64 / MIN_BYTES_PER_S)
    };
    let exchange = async {
        let mut stream = StallGuard::new(streams.open(peer, CHAIN).await?, REQUEST_TIMEOUT);
        let broken = |error: io::Error| match error.kind() {
            io::ErrorKind::TimedOut => AskError::Timeout(peer),
            _ => AskError::Broken(peer),
        };
        write_frame(&mut stream, &frame).await.map_err(broken)?;
        let reply = read_frame(&mut stream, limits::MESSAGE_BYTES).await.map_err(broken)?;
        reply.ok_or(AskError::Broken(peer))
    };
    let bytes = timeout(limit, exchange).await.map_err(|_| AskError::Timeout(peer))??;
    // Blocks are hashed and stored as this node encodes them, so the form of the reply is
    // irrelevant.
    canonical::parse(&bytes, limits::MESSAGE_BYTES).map_err(|_| {
        streams.penalise(peer, Offence::Malformed);
        AskError::Malformed(peer)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chain::follow::tests::grow;
    use identity::{NetworkId, SecretKey, Signed};
    use protocol::{Endorsement, Founder, Genesis, Params, Time};
    use sim::streams::Mesh;

    fn key(n: u8) -> SecretKey {
        SecretKey::from_seed([n; 32])
    }

    async fn chain() -> Chain {
        let founder = |n: u8| {
            let (node, name) = (key(100 + n).public(), n.to_string());
            Signed::new(Founder { node, name, addresses: Vec::new() }, NetworkId::FOUNDING, &key(n))
        };
        let founders = vec![founder(1), founder(2)];
        let genesis =
            Genesis::found("ask".into(), Time(1), founders, 1, Params::default()).unwrap();
        Chain::in_memory(genesis).await
    }

    #[tokio::test]
    async fn an_answer_ends_at_a_certified_block_once_it_is_large_enough() {
        let chain = chain().await;
        for _ in 0..20 {
            grow(&chain).await;
        }
        let heights = async |from, enough_bytes| {
            let found = blocks(&chain, Height(from), enough_bytes).await.unwrap();
            found.iter().map(|(block, _)| block.header.height.0).collect::<Vec<_>>()
        };
        assert_eq!(heights(3, 1).await, [3]);
        let (.., entry_bytes) = chain.entry(Height(3)).await.unwrap().unwrap();
        assert_eq!(heights(3, entry_bytes + 1).await, [3, 4]);
        assert_eq!(heights(15, ENOUGH_BYTES).await, [15, 16, 17, 18, 19, 20]);
        assert!(heights(21, ENOUGH_BYTES).await.is_empty());
        // A block without a certificate is proven by the next block that has one.
        let ledger = chain.ledger();
        let (block, _) = ledger.propose(&key(101), ledger.tip().time.after_ms(100), &[]);
        chain.extend(&HashedBlock::new(block), None).await.unwrap();
        grow(&chain).await;
        assert_eq!(heights(21, 1).await, [21, 22]);
    }

    fn refusing() -> Submit<HashedTx> {
        Arc::new(|_| Box::pin(async { Err("not today".to_string()) }))
    }

    fn endorsement(chain: &Chain) -> Tx {
        let owner = key(2).public();
        Tx::Second(Signed::new(Endorsement { owner }, chain.network(), &key(1)))
    }

    #[tokio::test]
    async fn requests_for_blocks_and_submissions_are_answered() {
        let (mesh, chain) = (Mesh::new(), chain().await);
        let (server, client) = (mesh.node(key(101).public()), mesh.node(key(102).public()));
        let request = ChainRequest::Blocks { from: Height(1) };
        let submit = ChainRequest::Submit(Box::new(endorsement(&chain)));
        let asking = async {
            let blocks = ask(client.as_ref(), key(101).public(), &request).await.unwrap();
            assert_eq!(blocks, ChainReply::Blocks { head: Height(0), blocks: Vec::new() });
            let refused = ask(client.as_ref(), key(101).public(), &submit).await.unwrap();
            assert_eq!(refused, ChainReply::Refused("not today".into()));
        };
        // The server is polled first, so that it accepts streams before the client opens one.
        tokio::select! {
            biased;
            _ = serve(chain.clone(), server, refusing()) => panic!("the server ended"),
            () = asking => {}
        }
        assert_eq!(mesh.offences(), []);
    }

    #[tokio::test]
    async fn requests_that_arrive_together_are_answered_in_order() {
        let (mesh, chain) = (Mesh::new(), chain().await);
        let (server, client) = (mesh.node(key(101).public()), mesh.node(key(102).public()));
        let submit = || ChainRequest::Submit(Box::new(endorsement(&chain)));
        let blocks = ChainRequest::Blocks { from: Height(1) };
        let mut bytes = Vec::new();
        for request in [submit(), submit(), blocks, submit()] {
            write_frame(&mut bytes, &canonical::encode(&request)).await.unwrap();
        }
        let refused = ChainReply::Refused("not today".into());
        let empty = ChainReply::Blocks { head: Height(0), blocks: Vec::new() };
        let asking = async {
            let mut stream = client.open(key(101).public(), CHAIN).await.unwrap();
            // The last request arrives in two parts.
            let parts = bytes.split_at(bytes.len() - 9);
            let replies = [vec![&refused, &refused, &empty], vec![&refused]];
            for (part, replies) in [parts.0, parts.1].into_iter().zip(replies) {
                stream.write_all(part).await.unwrap();
                stream.flush().await.unwrap();
                for expected in replies {
                    let reply = read_frame(&mut stream, limits::MESSAGE_BYTES).await.unwrap();
                    let reply = canonical::decode(&reply.unwrap(), limits::MESSAGE_BYTES);
                    assert_eq!(reply.as_ref(), Ok(expected));
                }
            }
        };
        // The server is polled first, so that it accepts streams before the client opens one.
        tokio::select! {
            biased;
            _ = serve(chain.clone(), server, refusing()) => panic!("the server ended"),
            () = asking => {}
        }
        assert_eq!(mesh.offences(), []);
    }

    #[tokio::test]
    async fn malformed_and_oversized_requests_are_offences() {
        let (mesh, chain) = (Mesh::new(), chain().await);
        let (server, client) = (mesh.node(key(101).public()), mesh.node(key(102).public()));
        let sending = async {
            let mut stream = client.open(key(101).public(), CHAIN).await.unwrap();
            write_frame(&mut stream, b"nonsense").await.unwrap();
            mesh.wait_for_offences(1).await;
            let mut stream = client.open(key(101).public(), CHAIN).await.unwrap();
            stream.write_all(&u32::MAX.to_be_bytes()).await.unwrap();
            stream.flush().await.unwrap();
            mesh.wait_for_offences(2).await;
        };
        // The server is polled first, so that it accepts streams before the client opens one.
        tokio::select! {
            biased;
            _ = serve(chain.clone(), server, refusing()) => panic!("the server ended"),
            () = sending => {}
        }
        let kinds: Vec<_> = mesh.offences().into_iter().map(|(_, _, offence)| offence).collect();
        assert_eq!(kinds, [Offence::Malformed, Offence::Oversized]);
    }

    #[tokio::test]
    async fn a_peer_pays_before_the_check_and_then_waits_alone() {
        let (chain, me) = (chain().await, key(101).public());
        let submit = canonical::encode(&ChainRequest::Submit(Box::new(endorsement(&chain))));
        let blocks = canonical::encode(&ChainRequest::Blocks { from: Height(u64::MAX) });
        let waits = |peer: u8, request: &[u8]| {
            let paying = pay_and_decode(&chain, me, chain.account(key(peer).public()), request);
            futures::FutureExt::now_or_never(paying).is_none()
        };
        assert!((0..100_000).any(|_| waits(102, &submit)), "a member has a budget");
        assert!(!waits(101, &submit), "each has its own");
        assert!((0..1_000).all(|_| !waits(102, &blocks)), "it reads the ledger for free");
        assert!((0..1_000).any(|_| waits(0, &blocks)), "a stranger does not");
        assert!(!waits(1, &blocks), "another stranger can still join");
        let mut few_each = (2..100).flat_map(|peer| [peer; 20]);
        assert!(few_each.any(|peer| waits(peer, &blocks)), "new keys do not help");
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_answer_arrives_and_a_trickling_one_times_out() {
        let mesh = Mesh::new();
        let [server, client] = [101, 102].map(|number| mesh.node(key(number).public()));
        let mut incoming = server.accept(CHAIN).unwrap();
        let reply = canonical::encode(&ChainReply::Refused("x".repeat(ENOUGH_BYTES)));
        let request = ChainRequest::Blocks { from: Height(1) };
        for (bytes_per_s, arrives) in [(20_000, true), (100, false)] {
            let answering = async {
                let mut stream = incoming.next().await.unwrap().stream;
                write_slowly(&mut stream, &reply, bytes_per_s).await;
                std::future::pending::<()>().await;
            };
            let answer = tokio::select! {
                answer = ask(client.as_ref(), server.me(), &request) => answer,
                () = answering => unreachable!("the stream stays open"),
            };
            assert_eq!(answer.is_ok(), arrives);
            assert_eq!(matches!(answer, Err(AskError::Timeout(_))), !arrives);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_request_is_read_to_its_end() {
        let mesh = Mesh::new();
        let chain = chain().await;
        let [server, client] = [101, 102].map(|number| mesh.node(key(number).public()));
        let request = vec![0; limits::TX_BYTES];
        let sending = async {
            let mut stream = client.open(key(101).public(), CHAIN).await.unwrap();
            write_slowly(&mut stream, &request, 20_000).await;
            mesh.wait_for_offences(1).await;
        };
        tokio::select! {
            biased;
            _ = serve(chain, server, refusing()) => panic!("the server ended"),
            () = sending => {}
        }
        assert_eq!(mesh.offences()[0].2, Offence::Malformed, "the server has decoded it");
    }

    async fn write_slowly(stream: &mut Stream, payload: &[u8], bytes_per_s: usize) {
        let mut frame = Vec::new();
        write_frame(&mut frame, payload).await.unwrap();
        for part in frame.chunks(bytes_per_s) {
            tokio::time::sleep(Duration::from_secs(1)).await;
            stream.write_all(part).await.unwrap();
            stream.flush().await.unwrap();
        }
    }
}
