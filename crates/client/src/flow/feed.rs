//! Sends the lines of a file or a pipe to a source, each exactly once.

use super::{handle::FlowHandle, records::Records};
use crate::{failure::Failure, machine};
use api::{AppendedLines, NodeApi, path, request::list::AppendLines};
use data_encoding::BASE64;
use protocol::flow::Format;
use std::{
    io::{self, Read},
    path::Path,
    thread,
};
use tokio::sync::mpsc;

/// Bytes of one read: what a pipe holds.
const PIECE_BYTES: usize = 64 << 10;
/// A request takes no more pieces once it has this many bytes.
const BATCH_BYTES: usize = 4 << 20;
/// The longest text that fits into a request even if JSON needs six bytes for each of its own.
const TEXT_BYTES: usize = path::LINES_BYTES / 7;

impl<N: NodeApi> FlowHandle<'_, N> {
    /// Sends everything that `input` has to a source with this format: whole lines, as soon as they
    /// are there. With `end` the source ends after them. `name` is that of the input, for messages.
    ///
    /// # Errors
    /// What cannot be read, or why the source takes no lines. The lines before that stay sent.
    pub async fn feed(
        &self,
        (source, format): (&str, Format),
        (name, input): (&Path, impl Read + Send + 'static),
        end: bool,
    ) -> Result<AppendedLines, Failure> {
        let sender = machine::nonce()?.to_string();
        let mut pieces = read_in_thread(input).map_err(Failure::internal)?;
        let mut records = Records::new(format);
        let mut number = 0;
        loop {
            let gathered = gather(&mut pieces, &mut records).await;
            let is_last = gathered.map_err(|error| Failure::file(name, &error))?;
            let (text, base64) = encode(records.take(is_last));
            number += 1;
            let request = AppendLines {
                flow: self.name.into(),
                source: source.into(),
                text,
                base64,
                sequence: Some((sender.clone(), number)),
                end: end && is_last,
            };
            let appended = self.repeat(request).await?;
            if is_last {
                return Ok(appended);
            }
        }
    }
}

type Pieces = mpsc::Receiver<io::Result<Vec<u8>>>;

/// Nobody joins the thread, because nothing can interrupt its read of a terminal or a pipe. It ends
/// with the input, or with its next piece after the receiver is gone.
fn read_in_thread(mut input: impl Read + Send + 'static) -> io::Result<Pieces> {
    let (sender, pieces) = mpsc::channel(BATCH_BYTES / PIECE_BYTES);
    thread::Builder::new().name("input".into()).spawn(move || {
        let mut buffer = vec![0; PIECE_BYTES];
        loop {
            let piece = match input.read(&mut buffer) {
                Ok(0) => return,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                read => read.map(|length| buffer[..length].to_vec()),
            };
            let is_error = piece.is_err();
            if sender.blocking_send(piece).is_err() || is_error {
                return;
            }
        }
    })?;
    Ok(pieces)
}

/// Waits for a whole record, and adds what else is there. Returns whether the input has ended.
async fn gather(pieces: &mut Pieces, records: &mut Records) -> io::Result<bool> {
    while records.whole_bytes() < BATCH_BYTES {
        if records.whole_bytes() > 0 && pieces.is_empty() && !pieces.is_closed() {
            break;
        }
        let Some(piece) = pieces.recv().await else { return Ok(true) };
        records.push(&piece?);
    }
    Ok(false)
}

/// Bytes as the fields `text` and `base64` of a request.
fn encode(bytes: Vec<u8>) -> (String, Option<String>) {
    let as_base64 = |bytes: &[u8]| (String::new(), Some(BASE64.encode(bytes)));
    if bytes.len() > TEXT_BYTES {
        return as_base64(&bytes);
    }
    String::from_utf8(bytes).map_or_else(|error| as_base64(error.as_bytes()), |text| (text, None))
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::{
        ApiError, ClusterApi, Code, Reply, StorageApi,
        request::{AnyAnswer, AnyRequest, Caller, Request, RequestHandler},
    };
    use std::{cell::RefCell, sync::Mutex};

    /// Fails its first requests with these codes, and keeps all that it gets.
    struct UnreliableNode {
        failures: Mutex<Vec<Code>>,
        requests: Mutex<Vec<AppendLines>>,
    }

    impl RequestHandler for UnreliableNode {
        fn answer(&self, _: Caller, request: AnyRequest) -> Reply<'_, AnyAnswer> {
            let AnyRequest::AppendLines(request) = request else { panic!("{request:?}") };
            self.requests.lock().unwrap().push(request);
            let failure = self.failures.lock().unwrap().pop().map(|code| ApiError::new(code, "no"));
            AppendLines::reply(async { failure.map_or(Ok(AppendedLines { lines: 1 }), Err) })
        }
    }

    impl StorageApi for UnreliableNode {}
    impl ClusterApi for UnreliableNode {}
    impl NodeApi for UnreliableNode {}

    #[tokio::test]
    async fn a_request_without_an_answer_is_repeated_unchanged() {
        let failures = Mutex::new(vec![Code::Busy, Code::Cut]);
        let node = UnreliableNode { failures, requests: Mutex::default() };
        let reported = RefCell::new(Vec::new());
        let on_repeat = |error: &ApiError| reported.borrow_mut().push(error.code);
        let flow = FlowHandle { node: &node, name: "f", on_repeat: &on_repeat };
        let input = (Path::new("stdin"), &b"caf\xe9"[..]);
        flow.feed(("in", Format::Lines), input, true).await.unwrap();
        let requests = node.requests.lock().unwrap();
        assert_eq!(*requests, vec![requests[0].clone(); 3]);
        let AppendLines { base64, sequence, end, .. } = requests[0].clone();
        assert_eq!((base64.as_deref(), sequence.unwrap().1, end), (Some("Y2Fm6Q=="), 1, true));
        assert_eq!(*reported.borrow(), [Code::Cut]);
    }
}
