//! Sends one HTTP request and reads its response, on a connection of its own. Implements only the
//! part of HTTP/1.1 (RFC 9112) that the API uses.

use super::{Body, body::Decoder, malformed_answer};
use crate::{ApiError, Code};
use bytes::{Buf, Bytes, BytesMut};
use futures::{
    AsyncReadExt, AsyncWriteExt, FutureExt, StreamExt,
    future::{BoxFuture, Either, select},
    io::{ReadHalf, WriteHalf},
    pin_mut, stream,
};
use protocol::port::{Events, Stream};
use std::{io, sync::Arc};
use zeroize::Zeroizing;

const HEAD_BYTES: usize = 16 << 10;
const READ_BYTES: usize = 64 << 10;
/// A piece of at least this many bytes is sent without being copied.
const SMALL_BYTES: usize = 16 << 10;

pub(super) struct Request {
    pub(super) method: &'static str,
    pub(super) path: String,
    pub(super) host: String,
    pub(super) token: Arc<Zeroizing<String>>,
    /// The id that the node's log shows for the request.
    pub(super) request: Option<String>,
    pub(super) media: &'static str,
    pub(super) body: Body,
}

/// A response whose body has not been read yet.
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) body: Events<Result<Bytes, ApiError>>,
}

/// Why a request was not sent completely.
enum SendError {
    /// The source of the body failed.
    Source(ApiError),
    /// The node does not accept the rest, perhaps because it has answered already.
    Io(io::Error),
}

type Sending = BoxFuture<'static, Result<(), SendError>>;

/// Sends a request and reads the head of its response. The body of the request is sent while the
/// response is read, so the node may respond before it has read the whole request.
pub(super) async fn exchange(stream: Stream, request: Request) -> Result<Response, ApiError> {
    let (reader, writer) = stream.split();
    let mut response_reader = ResponseReader { reader, buffer: BytesMut::new() };
    let sending = send(writer, request).boxed();
    let (head, sending) = {
        let head = response_reader.head();
        pin_mut!(head);
        match select(sending, head).await {
            Either::Left((Ok(()), head)) => (head.await, None),
            Either::Left((Err(SendError::Source(error)), _)) => return Err(error),
            Either::Left((Err(SendError::Io(error)), head)) => {
                (head.await.map_err(|_| cut(&error)), None)
            }
            Either::Right((head, sending)) => (head, Some(sending)),
        }
    };
    let Head { status, decoder } = head?;
    Ok(response(status, ResponseBody { response_reader, decoder, sending }))
}

/// Asks to turn a connection into a tunnel. Returns it, or the response that refuses.
pub(super) async fn upgrade(
    mut stream: Stream,
    path: &str,
    host: &str,
    token: &str,
) -> Result<Result<Stream, Response>, ApiError> {
    let request = Zeroizing::new(format!(
        "GET {path} HTTP/1.1\r\nhost: {host}\r\nauthorization: Bearer {token}\r\n\
         connection: upgrade\r\nupgrade: {}\r\n\r\n",
        crate::path::TUNNEL
    ));
    let mut head = Vec::new();
    let read_head = async {
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;
        // Byte by byte, because the service may speak first.
        while !head.ends_with(b"\r\n\r\n") && head.len() < HEAD_BYTES {
            let mut byte = [0];
            stream.read_exact(&mut byte).await?;
            head.extend(byte);
        }
        Ok(())
    };
    read_head.await.map_err(|error| cut(&error))?;
    let (_, Head { status, decoder }) =
        parse_head(&head)?.ok_or_else(|| malformed_answer("headers of more than 16 KiB"))?;
    if status == 101 {
        return Ok(Ok(stream));
    }
    let response_reader = ResponseReader { reader: stream.split().0, buffer: BytesMut::new() };
    Ok(Err(response(status, ResponseBody { response_reader, decoder, sending: None })))
}

fn response(status: u16, answer: ResponseBody) -> Response {
    let body = stream::unfold(Some(answer), |answer| async move {
        let mut answer = answer?;
        match answer.piece().await {
            Ok(Some(piece)) => Some((Ok(piece), Some(answer))),
            Ok(None) => None,
            Err(error) => Some((Err(error), None)),
        }
    });
    Response { status, body: body.boxed() }
}

fn cut(error: &io::Error) -> ApiError {
    ApiError::new(Code::Cut, format!("the connection to the node broke: {error}"))
        .next("is it still running? see: polity node describe")
}

async fn send(mut writer: WriteHalf<Stream>, request: Request) -> Result<(), SendError> {
    let Request { method, path, host, token, request, media, body } = request;
    let mut head = Zeroizing::new(format!(
        "{method} {path} HTTP/1.1\r\nhost: {host}\r\nauthorization: Bearer {}\r\n\
         connection: close\r\naccept: */*\r\n",
        token.as_str()
    ));
    if let Some(request) = request {
        head.push_str(&format!("{}: {request}\r\n", crate::path::REQUEST_ID));
    }
    match &body {
        Body::Empty => head.push_str("content-length: 0\r\n\r\n"),
        Body::Whole(bytes) => {
            let length = bytes.len();
            head.push_str(&format!("content-type: {media}\r\ncontent-length: {length}\r\n\r\n"));
        }
        Body::Stream(_) => {
            head.push_str(&format!("content-type: {media}\r\ntransfer-encoding: chunked\r\n\r\n"));
        }
    }
    writer.write_all(head.as_bytes()).await.map_err(SendError::Io)?;
    match body {
        Body::Empty => {}
        Body::Whole(bytes) => writer.write_all(&bytes).await.map_err(SendError::Io)?,
        Body::Stream(pieces) => send_chunks(&mut writer, pieces).await?,
    }
    writer.flush().await.map_err(SendError::Io)
}

/// Sends the pieces of a body as chunks (RFC 9112, section 7.1). Small pieces that are available at
/// the same time are joined with each other and with the next large one, because every write
/// becomes a packet.
async fn send_chunks(
    writer: &mut WriteHalf<Stream>,
    mut pieces: Events<Result<Bytes, ApiError>>,
) -> Result<(), SendError> {
    // The end of the previous chunk, and small pieces that wait.
    let (mut end, mut small) = ("", Vec::new());
    loop {
        let piece = match pieces.next().now_or_never() {
            Some(piece) => piece,
            None => {
                send_chunk(writer, &mut end, &mut small, &[]).await?;
                pieces.next().await
            }
        };
        let piece = match piece {
            Some(Ok(piece)) => piece,
            Some(Err(error)) => {
                // Sends the pieces before the error. The error of the source matters more than one
                // of this write.
                let _sent = send_chunk(writer, &mut end, &mut small, &[]).await;
                return Err(SendError::Source(error));
            }
            None => break,
        };
        if piece.len() < SMALL_BYTES {
            small.extend_from_slice(&piece);
        }
        let large = if piece.len() < SMALL_BYTES { &[][..] } else { &piece };
        if !large.is_empty() || small.len() >= READ_BYTES {
            send_chunk(writer, &mut end, &mut small, large).await?;
        }
    }
    send_chunk(writer, &mut end, &mut small, &[]).await?;
    writer.write_all(format!("{end}0\r\n\r\n").as_bytes()).await.map_err(SendError::Io)
}

/// Sends the waiting small pieces and one large piece as one chunk, without its end. Sends nothing
/// if both are empty, because an empty chunk would end the body.
async fn send_chunk(
    writer: &mut WriteHalf<Stream>,
    end: &mut &'static str,
    small: &mut Vec<u8>,
    large: &[u8],
) -> Result<(), SendError> {
    let size_bytes = small.len() + large.len();
    if size_bytes == 0 {
        return Ok(());
    }
    let mut begin = format!("{end}{size_bytes:x}\r\n").into_bytes();
    begin.append(small);
    *end = "\r\n";
    writer.write_all(&begin).await.map_err(SendError::Io)?;
    writer.write_all(large).await.map_err(SendError::Io)
}

struct Head {
    status: u16,
    decoder: Decoder,
}

struct ResponseReader {
    reader: ReadHalf<Stream>,
    buffer: BytesMut,
}

impl ResponseReader {
    /// Reads some bytes; returns false at the end of the connection.
    async fn fill(&mut self) -> Result<bool, ApiError> {
        let have = self.buffer.len();
        self.buffer.resize(have + READ_BYTES, 0);
        let read = self.reader.read(&mut self.buffer[have..]).await;
        self.buffer.truncate(have + *read.as_ref().unwrap_or(&0));
        read.map(|read| read > 0).map_err(|error| cut(&error))
    }

    async fn head(&mut self) -> Result<Head, ApiError> {
        loop {
            if let Some((used, head)) = parse_head(&self.buffer)? {
                self.buffer.advance(used);
                return Ok(head);
            }
            if self.buffer.len() > HEAD_BYTES {
                return Err(malformed_answer("headers of more than 16 KiB"));
            }
            if !self.fill().await? {
                return Err(cut(&io::ErrorKind::UnexpectedEof.into()));
            }
        }
    }
}

/// Parses the head and returns it with its length, if it has arrived completely.
fn parse_head(bytes: &[u8]) -> Result<Option<(usize, Head)>, ApiError> {
    let mut headers = [httparse::EMPTY_HEADER; 64];
    let mut response = httparse::Response::new(&mut headers);
    let used = match response.parse(bytes).map_err(malformed_answer)? {
        httparse::Status::Complete(used) => used,
        httparse::Status::Partial => return Ok(None),
    };
    let status = response.code.ok_or_else(|| malformed_answer("no status"))?;
    let header = |name: &str| {
        let found = response.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
        found.map(|header| String::from_utf8_lossy(header.value))
    };
    let chunked =
        header("transfer-encoding").is_some_and(|value| value.eq_ignore_ascii_case("chunked"));
    let decoder = match (chunked, header("content-length")) {
        (true, _) => Decoder::Size,
        (false, Some(length)) => Decoder::Length(
            length.parse().map_err(|_| malformed_answer("a length that is not a number"))?,
        ),
        (false, None) => Decoder::UntilClose,
    };
    Ok(Some((used, Head { status, decoder })))
}

/// The body of a response, which may arrive while the request is still being sent.
struct ResponseBody {
    response_reader: ResponseReader,
    decoder: Decoder,
    sending: Option<Sending>,
}

impl ResponseBody {
    async fn piece(&mut self) -> Result<Option<Bytes>, ApiError> {
        loop {
            if let Some(piece) = self.decoder.piece(&mut self.response_reader.buffer)? {
                return Ok(Some(piece));
            }
            if self.decoder.is_done() {
                return Ok(None);
            }
            if !self.fill().await? {
                return match self.decoder.may_close() {
                    true => Ok(None),
                    false => Err(cut(&io::ErrorKind::UnexpectedEof.into())),
                };
            }
        }
    }

    async fn fill(&mut self) -> Result<bool, ApiError> {
        let fill = self.response_reader.fill();
        let Some(sending) = self.sending.take() else { return fill.await };
        pin_mut!(fill);
        match select(sending, fill).await {
            Either::Left((Err(SendError::Source(error)), _)) => Err(error),
            // If the node does not accept the rest of the request, its response says why.
            Either::Left((_, fill)) => fill.await,
            Either::Right((filled, sending)) => {
                self.sending = Some(sending);
                filled
            }
        }
    }
}
