//! Proves a range of the cluster's log: collects the statements of the voters, and gives this node's.

use crate::api_service::ApiService;
use anyhow::{Context, ensure};
use api::{ApiError, Code, request::list::ProveLog};
use bytes::Bytes;
use cluster::LogDigests;
use concurrency::StreamLimits;
use futures::{FutureExt, StreamExt, stream::FuturesUnordered};
use identity::{Digest, PublicKey, Signed, canonical};
use node_core::{
    NodeContext, RoutesTo,
    errors::{refused, unavailable},
    home::Home,
};
use protocol::{
    limits,
    port::{Incoming, Protocol, StreamError, read_frame, write_frame},
    printable,
    proofs::{LogProof, LogRange, LogReply, LogRequest, LogStatement, MAX_LOG_ENTRIES, ProofFile},
};
use std::{collections::BTreeSet, time::Duration};
use tokio::time::timeout;

const LOG_PROOF: Protocol = Protocol("/polity/log-proof/1");
const STREAM_LIMITS: StreamLimits = StreamLimits { streams: 64, strangers: 0, per_peer: 16 };
const REQUEST_BYTES: usize = 1 << 10;
/// For one voter to hash its log.
const TIMEOUT: Duration = Duration::from_secs(20);
/// An open range starts again behind a snapshot, and another snapshot may come meanwhile.
const ATTEMPTS: usize = 3;

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on(|api, request: ProveLog, _| prove(&api.context, request).boxed());
}

enum Collected {
    Majority {
        statements: Vec<Signed<LogStatement>>,
        digests: Vec<Digest>,
    },
    /// A majority has the entries only from this one on.
    Replaced(u64),
}

async fn prove(context: &NodeContext, request: ProveLog) -> Result<Bytes, ApiError> {
    let (home, ProveLog { from, to, challenge }) = (&context.home, request);
    let committed = home.cluster.read_at(|index, _| index).await.map_err(unavailable)?;
    let last = to.unwrap_or(committed);
    let mut first = from.unwrap_or(last.saturating_sub(MAX_LOG_ENTRIES - 1));
    if first.max(last) > committed {
        let message = format!("the confirmed log ends with entry {committed}");
        return Err(ApiError::new(Code::NotFound, message)
            .next("see its entries with: polity cluster status"));
    }
    check_length(first, last)?;
    for _ in 0..ATTEMPTS {
        match collect(context, LogRequest { first, last, challenge }).await? {
            Collected::Majority { mut statements, digests } => {
                statements.sort_by_key(|statement| statement.by);
                let signers: BTreeSet<_> = statements.iter().map(|it| it.by).collect();
                let members = home.proven_members(&signers).await?;
                let proof = LogProof { members, digests, statements };
                return Ok(ProofFile::Log(Box::new(proof)).encode().into());
            }
            Collected::Replaced(available) => first = available,
        }
        if from.is_some() || first > last {
            break;
        }
    }
    let message = format!("a snapshot has replaced the entries before {first}");
    Err(ApiError::new(Code::Expired, message).next(if first <= committed {
        format!("choose a range within {first}..{committed}")
    } else {
        "try again when the log has new entries".into()
    }))
}

fn check_length(first: u64, last: u64) -> Result<(), ApiError> {
    match last.checked_sub(first) {
        None => {
            Err(ApiError::new(Code::Malformed, format!("{first}..{last} ends before it begins"))
                .next("write the lower number first"))
        }
        Some(MAX_LOG_ENTRIES..) => {
            let message = format!("a proof covers at most {MAX_LOG_ENTRIES} entries");
            Err(ApiError::new(Code::TooLarge, message).next("make several proofs"))
        }
        Some(_) => Ok(()),
    }
}

/// The id of the cluster, and its voters in order.
fn cluster_of(home: &Home) -> Result<(Digest, Vec<PublicKey>), ApiError> {
    let status = home.cluster.status();
    let id = status.cluster.ok_or_else(|| refused("this machine has not joined its cluster"))?;
    Ok((id.0, status.members.iter().filter(|it| it.votes).map(|it| it.node).collect()))
}

/// Asks all voters at once, and returns as soon as a majority agrees.
async fn collect(context: &NodeContext, request: LogRequest) -> Result<Collected, ApiError> {
    let (cluster, voters) = cluster_of(&context.home)?;
    let (network, majority) = (context.home.chain.network(), voters.len() / 2 + 1);
    let mut replies = FuturesUnordered::new();
    for voter in voters.iter().copied() {
        replies.push(async move { (voter, ask(context, voter, request).await) });
    }
    let mut signed: Vec<Signed<LogStatement>> = Vec::new();
    let (mut starts, mut problems) = (Vec::new(), Vec::new());
    while let Some((voter, reply)) = replies.next().await {
        let problem = match reply {
            Ok(LogReply::Signed { statement, digests }) => {
                let LogRequest { first, last, challenge } = request;
                let (voters, head) = (voters.clone(), LogRange::chain(&digests));
                let range = LogRange { cluster, voters, first, last, head, challenge };
                let is_valid = statement.by == voter
                    && statement.payload.range == range
                    && statement.check(network).is_ok();
                if is_valid {
                    signed.push(*statement);
                    starts.push(first);
                    if signed.iter().filter(|it| it.payload.range == range).count() >= majority {
                        signed.retain(|it| it.payload.range == range);
                        return Ok(Collected::Majority { statements: signed, digests });
                    }
                    continue;
                }
                "it signed something else, perhaps because the voters are changing".to_string()
            }
            Ok(LogReply::Replaced { first }) => {
                starts.push(first);
                format!("its log begins with entry {first}")
            }
            Ok(LogReply::Refused(reason)) => printable(&reason, 200),
            Err(error) => error.to_string(),
        };
        problems.push(format!("…{}: {problem}", voter.short()));
    }
    starts.sort_unstable();
    if let Some(available) = starts.get(majority - 1).filter(|it| **it > request.first) {
        return Ok(Collected::Replaced(*available));
    }
    if signed.len() >= majority {
        problems.push("their logs differ".into());
    }
    let message = format!("no majority of the voters has signed ({})", problems.join("; "));
    Err(ApiError::new(Code::Unavailable, message).next(
        "update machines with an older version, and see who is away with: polity cluster status",
    ))
}

async fn ask(
    context: &NodeContext,
    voter: PublicKey,
    request: LogRequest,
) -> anyhow::Result<LogReply> {
    if voter == context.me() {
        return Ok(own_reply(&context.home, request).await);
    }
    let exchange = async {
        let mut stream = context.objects.streams.open(voter, LOG_PROOF).await?;
        write_frame(&mut stream, &canonical::encode(&request)).await?;
        let frame = read_frame(&mut stream, limits::MESSAGE_BYTES).await?.context("it refused")?;
        anyhow::Ok(canonical::decode::<LogReply>(&frame, limits::MESSAGE_BYTES)?)
    };
    timeout(TIMEOUT, exchange).await.context("it did not answer in time")?
}

async fn own_reply(home: &Home, request: LogRequest) -> LogReply {
    sign(home, request).await.unwrap_or_else(|error| LogReply::Refused(error.message))
}

async fn sign(home: &Home, request: LogRequest) -> Result<LogReply, ApiError> {
    let LogRequest { first, last, challenge } = request;
    check_length(first, last)?;
    let digests = match home.cluster.log_digests(first..=last).await.map_err(unavailable)? {
        LogDigests::Found(digests) => digests,
        LogDigests::Replaced { first } => return Ok(LogReply::Replaced { first }),
        LogDigests::Uncommitted { last } => {
            return Err(refused(format!("its confirmed log ends with entry {last}")));
        }
    };
    let ((cluster, voters), head) = (cluster_of(home)?, LogRange::chain(&digests));
    let range = LogRange { cluster, voters, first, last, head, challenge };
    let statement = LogStatement { range, time: home.clock.now() };
    let statement = Box::new(Signed::new(statement, home.chain.network(), &home.key));
    Ok(LogReply::Signed { statement, digests })
}

/// Answers the other members of this node's cluster.
pub(crate) fn serve(
    context: NodeContext,
) -> Result<impl Future<Output = anyhow::Result<()>>, StreamError> {
    let (chain, streams) = (context.home.chain.clone(), context.objects.streams.clone());
    chain.serve_peers(streams, LOG_PROOF, STREAM_LIMITS, move |incoming| {
        let home = context.home.clone();
        async move { timeout(TIMEOUT, answer(&home, incoming)).await? }
    })
}

async fn answer(home: &Home, Incoming { peer, mut stream }: Incoming) -> anyhow::Result<()> {
    ensure!(home.chain.has_same_owner(&peer, &home.key.public()), "it belongs to another owner");
    let is_member = home.cluster.status().members.iter().any(|member| member.node == peer)
        || home.cluster.workers().contains_key(&peer);
    ensure!(is_member, "it is not a member of this cluster");
    let frame = read_frame(&mut stream, REQUEST_BYTES).await?.context("it sent no request")?;
    let reply = own_reply(home, canonical::decode(&frame, REQUEST_BYTES)?).await;
    Ok(write_frame(&mut stream, &canonical::encode(&reply)).await?)
}
