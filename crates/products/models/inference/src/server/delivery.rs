//! Sends a client the answer of its job, and keeps the connection alive until then.

use super::{
    RECEIPTS_PATH, RESULTS_PATH, Reply, VERIFY_HEADER,
    error::HttpError,
    json_reply,
    shared_job::{JobProgress, Ordered, Waiter},
    streamed_reply,
};
use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use hyper::header::HeaderValue;
use model_format::{Answer, Delta};
use serde_json::Value;
use std::{io, time::Duration};
use tokio::time::timeout;

/// An error within this time gets its own HTTP status.
const FIRST_BYTE: Duration = Duration::from_secs(15);
const KEEP_ALIVE: Duration = Duration::from_secs(5);

type WholeForm = Box<dyn Fn(&Ordered, &[Answer]) -> Result<Value, HttpError>>;

/// How a route writes its answer.
pub(super) enum Form {
    Whole(WholeForm),
    Events(Box<dyn EventForm>),
}

/// Writes server-sent events.
pub(super) trait EventForm {
    fn start(&mut self, ordered: &Ordered) -> String;
    fn delta(&mut self, ordered: &Ordered, delta: &Delta) -> String;
    fn end(&mut self, ordered: &Ordered, answers: &[Answer]) -> Result<String, HttpError>;
}

pub(super) async fn deliver(mut waiter: Waiter, form: Form) -> Result<Reply, HttpError> {
    let _elapsed = timeout(FIRST_BYTE, waiter.until(|progress| has_news(progress, 0))).await;
    let result = waiter.progress.borrow().result.clone();
    let answers = result.inspect(|_| waiter.mark_delivered()).transpose()?;
    let ordered = waiter.ordered();
    let Ordered { job, verification, .. } = ordered;
    let mut reply = match (form, answers) {
        (Form::Whole(write), Some(answers)) => json_reply(&write(&ordered, &answers)?),
        (Form::Whole(write), None) => {
            streamed_reply("application/json", padded(waiter, ordered, write))
        }
        (Form::Events(form), _) => {
            streamed_reply("text/event-stream; charset=utf-8", events(waiter, ordered, form))
        }
    };
    for (name, value) in [
        ("polity-job", job.to_string()),
        ("polity-receipt", format!("{RECEIPTS_PATH}{job}")),
        ("polity-results", format!("{RESULTS_PATH}{job}")),
        (VERIFY_HEADER, verification.to_string()),
    ] {
        reply.headers_mut().insert(name, value.parse().expect("ids and numbers are ASCII"));
    }
    // nginx would hold back small pieces.
    reply.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    Ok(reply)
}

fn has_news(progress: &JobProgress, sent_deltas: usize) -> bool {
    progress.result.is_some() || progress.deltas.len() > sent_deltas
}

/// Spaces, and then the JSON. After an error the connection breaks, because clients take a complete
/// body with status 200 for an answer. Their retry joins the job, and gets the error's status.
fn padded(
    waiter: Waiter,
    ordered: Ordered,
    write: WholeForm,
) -> impl Stream<Item = io::Result<Bytes>> {
    enum Next {
        Wait(Box<(Waiter, Ordered, WholeForm)>),
        Break,
        End,
    }
    stream::try_unfold(Next::Wait(Box::new((waiter, ordered, write))), |next| async move {
        let mut state = match next {
            Next::Wait(state) => state,
            Next::End => return Ok(None),
            Next::Break => {
                // Lets hyper send the error first.
                tokio::task::yield_now().await;
                return Err(io::Error::other("the job failed"));
            }
        };
        let (waiter, ordered, write) = &mut *state;
        let _elapsed =
            timeout(KEEP_ALIVE, waiter.until(|progress| progress.result.is_some())).await;
        let result = waiter.progress.borrow().result.clone();
        let (text, next) = match result.map(|answers| write(ordered, &answers?)) {
            None => (" ".to_string(), Next::Wait(state)),
            Some(Err(error)) => (error.json().to_string(), Next::Break),
            Some(Ok(answer)) => {
                waiter.mark_delivered();
                (answer.to_string(), Next::End)
            }
        };
        Ok(Some((Bytes::from(text), next)))
    })
}

fn events(
    waiter: Waiter,
    ordered: Ordered,
    mut form: Box<dyn EventForm>,
) -> impl Stream<Item = io::Result<Bytes>> {
    let start = stream::iter([Ok(Bytes::from(form.start(&ordered)))]);
    let rest =
        stream::unfold(Some(EventStream { waiter, ordered, form, sent: 0 }), |state| async move {
            let mut state = state?;
            let (text, has_ended) = state.next().await;
            Some((Ok(Bytes::from(text)), (!has_ended).then_some(state)))
        });
    start.chain(rest)
}

struct EventStream {
    waiter: Waiter,
    ordered: Ordered,
    form: Box<dyn EventForm>,
    /// The number of deltas that the client has.
    sent: usize,
}

impl EventStream {
    /// The next events, and whether they are the last.
    async fn next(&mut self) -> (String, bool) {
        let Self { waiter, ordered, form, sent } = self;
        if timeout(KEEP_ALIVE, waiter.until(|progress| has_news(progress, *sent))).await.is_err() {
            return (": waiting\n\n".into(), false);
        }
        let progress = waiter.progress.borrow();
        let new = &progress.deltas[*sent..];
        let text: String = new.iter().map(|delta| form.delta(ordered, delta)).collect();
        *sent = progress.deltas.len();
        let Some(result) = progress.result.clone() else { return (text, false) };
        waiter.mark_delivered();
        let end = result.and_then(|answers| {
            let rest = remaining_deltas(&progress.deltas, &answers)?;
            let rest: String = rest.iter().map(|delta| form.delta(ordered, delta)).collect();
            Ok(rest + &form.end(ordered, &answers)?)
        });
        (text + &end.unwrap_or_else(|error| format!("data: {}\n\n", error.json())), true)
    }
}

/// The part of the final answer that follows the deltas of the running task.
fn remaining_deltas(sent: &[Delta], answers: &[Answer]) -> Result<Vec<Delta>, HttpError> {
    let [Answer::Text { text, reasoning, .. }] = answers else {
        return Err(HttpError::wrong_answer());
    };
    let mut text = text.as_str();
    let mut reasoning = reasoning.as_str();
    for delta in sent {
        let (rest, piece) = match delta {
            Delta::Text(piece) => (&mut text, piece),
            Delta::Reasoning(piece) => (&mut reasoning, piece),
        };
        *rest = rest.strip_prefix(piece.as_str()).ok_or_else(|| {
            let message = "the final answer differs from the streamed text; discard that text";
            HttpError::new(hyper::StatusCode::BAD_GATEWAY, message)
        })?;
    }
    let reasoning = (!reasoning.is_empty()).then(|| Delta::Reasoning(reasoning.into()));
    let text = (!text.is_empty()).then(|| Delta::Text(text.into()));
    Ok(reasoning.into_iter().chain(text).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::{
        chat::ChatRequest,
        shared_job::{SharedJob, tests::queued_job},
    };
    use http_body_util::BodyExt;
    use serde_json::{from_value, json};
    use std::rc::Rc;

    fn running_job() -> Rc<SharedJob> {
        let job = queued_job(Default::default(), true);
        job.progress.send_modify(|progress| progress.is_submitted = true);
        job
    }

    fn finish(job: &SharedJob, text: &str) {
        let answers = json!([{ "text": text, "finish": "stop", "prompt_tokens": 1, "tokens": 2 }]);
        job.progress
            .send_modify(|progress| progress.result = Some(Ok(from_value(answers).unwrap())));
    }

    async fn chat(job: &Rc<SharedJob>, stream: bool) -> Result<Reply, HttpError> {
        let request = json!({ "model": "m", "messages": [], "stream": stream });
        deliver(job.join(), from_value::<ChatRequest>(request).unwrap().form()).await
    }

    async fn next(reply: &mut Reply) -> String {
        let frame = reply.body_mut().frame().await.unwrap().unwrap();
        String::from_utf8(frame.into_data().unwrap().to_vec()).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_stream_stays_alive_and_ends_well_only_if_its_tokens_were_right() {
        for (answer, expected) in [("ab", r#""content":"b""#), ("xb", "differs")] {
            let job = running_job();
            let mut reply = chat(&job, true).await.unwrap();
            assert!(next(&mut reply).await.contains("assistant"));
            assert_eq!(next(&mut reply).await, ": waiting\n\n");
            job.progress.send_modify(|progress| progress.deltas.push(Delta::Text("a".into())));
            assert!(next(&mut reply).await.contains(r#""content":"a""#));
            finish(&job, answer);
            let end = next(&mut reply).await;
            assert!(end.contains(expected) && end.contains("[DONE]") == (answer == "ab"), "{end}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_queued_request_gets_its_headers_and_stays_alive() {
        let job = queued_job(Default::default(), true);
        let mut reply = chat(&job, false).await.unwrap();
        assert_eq!(reply.headers()["polity-job"], job.join().ordered().job.to_string());
        assert_eq!(next(&mut reply).await, " ");
        assert_eq!(job.running(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_answer_comes_after_spaces() {
        let job = running_job();
        let mut reply = chat(&job, false).await.unwrap();
        assert_eq!(next(&mut reply).await, " ");
        finish(&job, "ab");
        assert!(next(&mut reply).await.contains(r#""content":"ab""#));
        assert!(reply.body_mut().frame().await.is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_error_breaks_the_connection_and_the_retry_gets_its_status() {
        let job = running_job();
        let mut reply = chat(&job, false).await.unwrap();
        job.progress.send_modify(|progress| progress.result = Some(Err(HttpError::wrong_answer())));
        assert!(next(&mut reply).await.contains("error"));
        assert!(reply.body_mut().frame().await.unwrap().is_err());
        assert!(job.answers(&Default::default()));
        assert_eq!(chat(&job, false).await.err().unwrap().status, 502);
    }
}
