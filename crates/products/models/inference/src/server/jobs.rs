//! Runs the job of a request, and cancels it when its clients have left.

use super::{MAX_RECEIPTS, Server, error::HttpError, shared_job::SharedJob};
use crate::{AnswerFile, fetch_model};
use api::{ApiError, NodeApi, request::list::GetLiveOutput};
use client::{
    Failure, Session, connect,
    job::{
        follow::Observer,
        order::{JobOptions, Plan},
        runs,
    },
    model::Model,
    private_dir, text,
};
use hyper::StatusCode;
use model_format::{Answer, Delta};
use protocol::{Job, JobId, TaskIndex};
use std::{cell::Cell, pin::pin, rc::Rc, time::Duration};
use tokio::time::sleep;

/// The pause between two requests for new tokens.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The pause while no node of this owner runs the task.
const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct NewJob {
    pub(super) shared: Rc<SharedJob>,
    pub(super) model: Model,
    pub(super) plan: Plan,
    pub(super) order: Job,
    pub(super) options: JobOptions,
    pub(super) is_streamed: bool,
}

struct OnSubmitted<F>(F);

impl<F: FnMut(JobId)> Observer for OnSubmitted<F> {
    fn submitted(&mut self, job: JobId) {
        self.0(job);
    }
}

impl Server {
    /// Returns an error only if an abandoned job cannot be cancelled; clients get all others.
    pub(super) async fn drive(&self, new: NewJob) -> Result<(), Failure> {
        let shared = new.shared.clone();
        let is_submitting = Cell::new(false);
        let mut abandoned = pin!(async {
            shared.abandoned().await;
            // A job cannot be cancelled before the node has it.
            while is_submitting.get() {
                shared.abandoned().await;
            }
        });
        tokio::select! {
            result = self.run(new, &is_submitting) => {
                is_submitting.set(false);
                shared.progress.send_modify(|progress| progress.result = Some(result));
                abandoned.await;
            }
            () = &mut abandoned => {}
        }
        self.jobs.borrow_mut().retain(|job| !Rc::ptr_eq(job, &shared));
        self.cancel(&shared).await
    }

    /// Cancels the running jobs, after the server has stopped.
    ///
    /// # Errors
    /// The first job that may still be running.
    pub async fn cancel_jobs(&self) -> Result<(), Failure> {
        let jobs = self.jobs.take();
        futures::future::join_all(jobs.iter().map(|job| self.cancel(job)))
            .await
            .into_iter()
            .collect()
    }

    async fn cancel(&self, shared: &SharedJob) -> Result<(), Failure> {
        let Some(job) = shared.running() else { return Ok(()) };
        connect::running(&self.data)?.cancel(job).await.map_err(|error| {
            let job = text::short_id(job);
            Failure::from(error).next(format!("no client waits for it: polity job cancel {job}"))
        })
    }

    async fn run(&self, new: NewJob, is_submitting: &Cell<bool>) -> Result<Vec<Answer>, HttpError> {
        let NewJob { shared, model, plan, order, options, is_streamed } = new;
        let _slot = self.job_slots.acquire().await;
        let session = Session::connect(&self.data).await?;
        fetch_model(&session.node, &model, |_| {}).await?;
        let dir = private_dir::create("polity-answers-").map_err(Failure::internal)?;
        let files = AnswerFile::all(&plan.table, dir.path());
        let mut observer = OnSubmitted(|job: JobId| {
            is_submitting.set(false);
            let mut served = self.served_jobs.borrow_mut();
            served.push_front(job);
            served.truncate(MAX_RECEIPTS);
            shared.progress.send_modify(|progress| progress.is_submitted = true);
        });
        is_submitting.set(true);
        let mut running =
            pin!(session.run_as(Some(order), plan, &options, dir.path(), &mut observer));
        let finished = tokio::select! {
            finished = &mut running => finished?,
            // Without live output, the rest of the text comes with the final answer.
            _ = read_deltas(&session.node, &shared), if is_streamed => running.await?,
        };
        files.iter().map(|file| answer(file, finished.job)).collect()
    }
}

/// Passes on the tokens that the task prints, until the node refuses them or has dropped some.
async fn read_deltas(node: &dyn NodeApi, shared: &SharedJob) -> Result<(), ApiError> {
    let mut offset = 0;
    loop {
        sleep(POLL_INTERVAL).await;
        let Some(job) = shared.running() else { continue };
        let request = GetLiveOutput { job, task: TaskIndex(0), stdout: offset, stderr: 0 };
        let Some(output) = runs::output(node, request).await? else {
            sleep(IDLE_POLL_INTERVAL).await;
            continue;
        };
        if output.stdout.from != offset {
            return Ok(());
        }
        let mut parser = serde_json::Deserializer::from_slice(&output.stdout.bytes.0).into_iter();
        // The last line may be incomplete.
        let deltas: Vec<Delta> = parser.by_ref().map_while(Result::ok).collect();
        offset += parser.byte_offset() as u64;
        shared.progress.send_modify(|progress| progress.deltas.extend(deltas));
    }
}

fn answer(file: &AnswerFile, job: JobId) -> Result<Answer, HttpError> {
    match file.read()? {
        Some(Answer::Failed { error }) => Err(match ModelFailure::parse(&error) {
            ModelFailure::PromptTooLong => HttpError::too_long(error),
            ModelFailure::Other => HttpError::invalid(format!("{}: {error}", file.item)),
        }),
        Some(answer) => Ok(answer),
        // Clients would retry after a server error, and the task would fail in the same way.
        None => Err(HttpError::new(
            StatusCode::UNPROCESSABLE_ENTITY,
            format!("the task failed; see why with: polity job logs {}", text::short_id(job)),
        )),
    }
}

#[derive(Debug, PartialEq, Eq)]
enum ModelFailure {
    PromptTooLong,
    Other,
}

impl ModelFailure {
    /// The model programs report only a text, which their CIDs fix. Other failures can quote a
    /// prompt or a template, so the text must match from its start.
    fn parse(error: &str) -> Self {
        let rest = error.strip_prefix("the prompt has ").unwrap_or_default();
        match rest.split_once(" tokens, but the model's context holds only ") {
            Some((tokens, _)) if tokens.parse::<u64>().is_ok() => Self::PromptTooLong,
            _ => Self::Other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_that_only_mentions_the_context_is_not_a_long_prompt() {
        let long = "the prompt has 9 tokens, but the model's context holds only 8 together with";
        assert_eq!(ModelFailure::parse(long), ModelFailure::PromptTooLong);
        assert_eq!(ModelFailure::parse(&format!("unknown role: {long}")), ModelFailure::Other);
    }
}
