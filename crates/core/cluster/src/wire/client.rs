//! The engine's client for other members: votes, log entries and snapshots.

use super::{
    MemberStream, Request, RequestError, Response, Wire,
    member_stream::{check_present, in_time, read_response},
    message::{Append, encode},
};
use crate::{
    engine::{Member, Snapshot, Tags, Types, Vote},
    record::VoteRecord,
};
use bytes::Bytes;
use concurrency::get_mut;
use futures::{
    FutureExt, Stream, StreamExt,
    future::{BoxFuture, Fuse},
    io::{ReadHalf, WriteHalf},
    stream::{self, BoxStream},
};
use openraft::{
    OptionalSend, RaftNetworkFactory, RaftNetworkV2,
    errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::RPCOption,
    raft::{
        AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendResult,
        TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
    },
};
use protocol::port::write_frame;
use std::{
    future::Future,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{sync::mpsc, time::Instant};

/// Maximum number of append requests on one stream that wait for their responses.
const MAX_PENDING: usize = 64;
/// Pause before a member is contacted again that did not answer.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Tokio's timers that are this far apart expire in order.
const TIMER_STEP: Duration = Duration::from_millis(1);

/// Creates the engine's clients.
pub(crate) struct Peers {
    pub(crate) wire: Arc<Wire>,
}

impl RaftNetworkFactory<Types> for Peers {
    type Network = Peer;

    async fn new_client(&mut self, target: Member, _: &Tags) -> Peer {
        let (wire, opening) = (self.wire.clone(), Mutex::default());
        Peer { wire, target, request_stream: None, append_stream: None, opening, failed: None }
    }
}

/// The engine's client for one member. It reuses its streams while they work.
pub(crate) struct Peer {
    wire: Arc<Wire>,
    target: Member,
    request_stream: Option<MemberStream>,
    /// A stream that has carried entries carries no other requests.
    append_stream: Option<MemberStream>,
    /// A stream that is being opened. The engine may stop waiting for it, as it does with a
    /// heartbeat; the next request waits for the same stream.
    opening: Mutex<Option<Opening>>,
    /// When the last attempt to open a stream failed.
    failed: Option<Instant>,
}

type Opening = BoxFuture<'static, Result<MemberStream, RequestError>>;

impl Peer {
    /// Returns the idle stream, or opens a new one. After a failure it waits before the next
    /// attempt.
    async fn open_stream(
        &mut self,
        idle: Option<MemberStream>,
    ) -> Result<MemberStream, RPCError<Types>> {
        if let Some(member_stream) = idle {
            return Ok(member_stream);
        }
        let opening = get_mut(&mut self.opening);
        let opened = opening.get_or_insert_with(|| {
            let (wire, to, failed) = (self.wire.clone(), self.target.0, self.failed.take());
            let open = async move {
                if let Some(failed) = failed {
                    tokio::time::sleep_until(failed + RETRY_PAUSE).await;
                }
                MemberStream::open(&wire, to).await
            };
            open.boxed()
        });
        let opened = opened.await;
        *opening = None;
        opened.map_err(|e| {
            self.failed = Some(Instant::now());
            self.request_failed(e)
        })
    }

    /// Returns a stream for appends. The engine cancels a heartbeat after `timeout`, and a stream
    /// whose answer is pending then is lost. So if the opening took much of that time, this
    /// function lets the rest pass and leaves the stream to the next heartbeat.
    async fn stream_for_appends(
        &mut self,
        timeout: Duration,
    ) -> Result<MemberStream, RPCError<Types>> {
        let began = Instant::now();
        let mut idle = self.append_stream.take();
        if idle.is_none() {
            self.append_stream = Some(self.open_stream(None).await?);
            // An opening takes two round trips, and the answer takes one.
            if began.elapsed() > timeout / 3 {
                tokio::time::sleep_until(began + timeout + TIMER_STEP).await;
            }
            idle = self.append_stream.take();
        }
        self.open_stream(idle).await
    }

    async fn request(&mut self, request: Request) -> Result<Response, RPCError<Types>> {
        let idle = self.request_stream.take();
        let mut member_stream = self.open_stream(idle).await?;
        let response = member_stream
            .request(&self.wire, &request)
            .await
            .map_err(|e| self.request_failed(e))?;
        self.request_stream = Some(member_stream);
        Ok(response)
    }

    /// Fails if the cluster was recovered without this node: such a node must not ask for votes.
    fn check_not_superseded(&self) -> Result<(), RPCError<Types>> {
        match self.wire.superseded() {
            Some(superseded) => Err(unreachable(self.target, superseded)),
            None => Ok(()),
        }
    }

    fn request_failed(&self, why: RequestError) -> RPCError<Types> {
        unreachable(self.target, why)
    }
}

fn unreachable(target: Member, why: impl std::fmt::Display) -> RPCError<Types> {
    tracing::debug!(member = %target, %why, "a member of the cluster does not answer");
    RPCError::Unreachable(Unreachable::from_string(format!("{target}: {why}")))
}

fn unexpected_response(target: Member, response: &Response) -> RPCError<Types> {
    unreachable(target, response.reason())
}

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = Bytes;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendEntriesResponse<Types>, RPCError<Types>> {
        let idle = self.append_stream.take();
        let mut member_stream = self.open_stream(idle).await?;
        let request = Request::Append(request.into());
        let response = member_stream
            .request(&self.wire, &request)
            .await
            .map_err(|e| self.request_failed(e))?;
        let result =
            response.appended().map_err(|other| unexpected_response(self.target, &other))?;
        self.append_stream = result.is_ok().then_some(member_stream);
        Ok(result.into())
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<
        's,
        Result<BoxStream<'s, Result<StreamAppendResult<Types>, RPCError<Types>>>, RPCError<Types>>,
    >
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        async move {
            let member_stream = self.stream_for_appends(option.hard_ttl()).await?;
            let session = Session::begin(self, member_stream, input);
            let answers = stream::unfold(Some(session), |session| async move {
                let mut session = session?;
                match session.next().await {
                    Next::Response(result) => {
                        let continues = matches!(result, Ok(Ok(_)));
                        Some((result, continues.then_some(session)))
                    }
                    Next::End => {
                        session.end();
                        None
                    }
                }
            });
            Ok(answers.boxed())
        }
        .boxed()
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let target = self.target;
        self.check_not_superseded()?;
        let response = self.request(Request::Vote(request.into())).await?;
        response.voted().map_err(|other| unexpected_response(target, &other))
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let target = self.target;
        self.check_not_superseded()?;
        let response = self.request(Request::PreVote(request.into())).await?;
        response.voted().map_err(|other| unexpected_response(target, &other))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let idle = self.request_stream.take();
        let mut member_stream = self.open_stream(idle).await?;
        let request = Request::Snapshot { vote: vote.into(), snapshot: snapshot.snapshot };
        let response = tokio::select! {
            biased;
            // A large snapshot takes as long as it takes. The engine cancels a transfer that is no
            // longer useful.
            response = member_stream.request_without_timeout(&self.wire, &request) => {
                response.map_err(|e| self.request_failed(e))?
            }
            closed = cancel => return Err(StreamingError::Closed(closed)),
        };
        self.request_stream = Some(member_stream);
        match response {
            Response::Installed { vote } => Ok(SnapshotResponse::new(Vote::from(vote))),
            other => Err(unexpected_response(self.target, &other).into()),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        let request = Request::Transfer {
            vote: VoteRecord::from(*request.from_leader()),
            to: request.to_node_id().0,
            last: request.last_log_id().copied().map(Into::into),
        };
        match self.request(request).await? {
            Response::Transferred => Ok(Ok(())),
            other => {
                let why = format!("{}: {}", self.target, other.reason());
                Err(RPCError::Network(NetworkError::from_string(why)))
            }
        }
    }
}

enum Next {
    Response(Result<StreamAppendResult<Types>, RPCError<Types>>),
    /// Every request has its response.
    End,
}

type Writer = WriteHalf<protocol::port::Stream>;
type Writing<'s> = Fuse<BoxFuture<'s, Result<Writer, RequestError>>>;

/// A pipeline of append requests to one member: it writes requests as they come and reads the
/// responses in the same order.
struct Session<'s> {
    wire: Arc<Wire>,
    target: Member,
    life: u64,
    /// Takes the stream back when no request is pending.
    idle_slot: &'s mut Option<MemberStream>,
    writing: Writing<'s>,
    written: Option<Writer>,
    reader: ReadHalf<protocol::port::Stream>,
    /// For each pending request, the leader's vote and the timeout of the response.
    awaited: mpsc::Receiver<(Vote, Duration)>,
}

impl<'s> Session<'s> {
    fn begin<S>(peer: &'s mut Peer, member_stream: MemberStream, mut input: S) -> Self
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        let MemberStream { to, life, reader, mut writer } = member_stream;
        let (pending, awaited) = mpsc::channel(MAX_PENDING);
        let wire = peer.wire.clone();
        let writing = async move {
            while let Some(request) = input.next().await {
                check_present(&wire, to)?;
                let vote = request.vote;
                let request = encode(&Request::Append(Append::from(request)));
                if pending.send((vote, wire.response_timeout(request.len()))).await.is_err() {
                    break;
                }
                write_frame(&mut writer, &request).await?;
            }
            Ok(writer)
        };
        Self {
            wire: peer.wire.clone(),
            target: peer.target,
            life,
            idle_slot: &mut peer.append_stream,
            writing: writing.boxed().fuse(),
            written: None,
            reader,
            awaited,
        }
    }

    async fn next(&mut self) -> Next {
        let Self { wire, target, life, writing, written, reader, awaited, .. } = self;
        let response = async {
            let Some((vote, time)) = awaited.recv().await else { return Ok(None) };
            // All earlier responses have arrived, so the timeout covers only this request.
            let response = in_time(time, read_response(reader)).await?;
            check_present(wire, target.0)?;
            wire.member_history.heard(target.0, *life);
            wire.member_history.answered(target.0);
            Ok(Some((vote, response)))
        };
        let mut response = std::pin::pin!(response);
        let answered: Result<Option<(Vote, Response)>, RequestError> = loop {
            tokio::select! {
                biased;
                answered = &mut response => break answered,
                done = &mut *writing, if written.is_none() => match done {
                    Ok(writer) => *written = Some(writer),
                    Err(error) => break Err(error),
                },
            }
        };
        match answered {
            Ok(None) => Next::End,
            Ok(Some((vote, response))) => Next::Response(match response.appended() {
                Ok(result) => {
                    if let Ok(last) = &result {
                        wire.member_history.acked(target.0, vote, *last);
                    }
                    Ok(result)
                }
                Err(other) => Err(unexpected_response(*target, &other)),
            }),
            Err(error) => Next::Response(Err(unreachable(*target, error))),
        }
    }

    /// Returns the stream for later use.
    fn end(self) {
        if let Some(writer) = self.written {
            *self.idle_slot = Some(MemberStream {
                to: self.target.0,
                life: self.life,
                reader: self.reader,
                writer,
            });
        }
    }
}
