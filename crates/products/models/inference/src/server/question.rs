//! Checks a request against its model, and finds or plans the job that answers it.

use super::{
    MAX_JOBS, Server,
    error::HttpError,
    jobs::NewJob,
    shared_job::{Ordered, SharedJob, Waiter},
};
use crate::{Batch, Item};
use client::{
    Exit, Failure, Session, connect,
    job::{
        content::Content,
        order::{self, JobOptions},
    },
    machine,
    model::{Model, program},
    nodes,
};
use hyper::StatusCode;
use identity::Digest;
use model_format::{Options, Purpose};
use protocol::{Distinct, Verification};
use std::{sync::Arc, time::Duration};

const JOB_TIMEOUT: Duration = Duration::from_secs(3600);
const MAX_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
/// A request is refused if a dispute leaves room for fewer tokens than this.
const MIN_TOKENS: u32 = 32;
/// Limits of all waiting and running jobs together.
const MAX_OPEN_JOBS: usize = 1024;
const MAX_OPEN_BYTES: usize = 512 << 20;

pub(super) struct Question {
    pub(super) model: String,
    pub(super) purpose: Purpose,
    /// Sampling without a seed gets a random one.
    pub(super) options: Options,
    pub(super) texts: Vec<String>,
}

impl Server {
    pub(super) async fn find_model(&self, name: &str) -> Result<Model, HttpError> {
        let found = Model::find(Arc::new(connect::running(&self.data)?), name).await;
        found.map_err(|failure| match failure.exit {
            Exit::Usage | Exit::Refused => {
                HttpError { status: StatusCode::NOT_FOUND, ..failure.into() }
            }
            _ => failure.into(),
        })
    }

    pub(super) async fn ask(
        &self,
        question: Question,
        verify: Option<Verification>,
    ) -> Result<Waiter, HttpError> {
        let model = self.find_model(&question.model).await?;
        if model.manifest.purpose != question.purpose {
            let purpose = serde_json::json!(model.manifest.purpose);
            return Err(HttpError::invalid(format!(
                "{} is a model for {purpose}",
                model.reference()
            )));
        }
        let program = program::find(&model.manifest.architecture).ok_or_else(|| {
            Failure::internal("the server lacks the model's program")
                .next("run: polity install models")
        })?;
        let session = Session::connect(&self.data).await?;
        let (status, verify) = (&session.home.status, verify.or(self.verify));
        let parties =
            nodes::parties_online(&session.node, status, verify).await.map_err(Failure::from)?;
        let (verification, _) = order::verification(verify, parties, status.distinct)?;
        // The order's lifetime includes its wait for the jobs before it.
        let turns = 1 + self.jobs.borrow().len() / MAX_JOBS;
        let timeout = (JOB_TIMEOUT * turns as u32).min(MAX_TIMEOUT);
        let timeout = Some(timeout.min(Duration::from_millis(status.job_lifetime_ms)));
        let job_options = JobOptions { verification, timeout, ..session.default_options()? };

        let Question { mut options, texts, .. } = question;
        let size_bytes: usize = texts.iter().map(String::len).sum();
        let dispute_fuel = session.home.genesis.params.verdict_fuel;
        let needs_disputes =
            verification != Verification::SINGLE && status.distinct == Distinct::Owners;
        if needs_disputes && model.manifest.purpose == Purpose::TextGeneration {
            options.max_tokens = most_tokens(options.max_tokens, |max_tokens| {
                let options = Options { max_tokens, ..options.clone() };
                let cost = model_import::cost(&model.manifest, &options, size_bytes as u64);
                cost.start_fuel.saturating_add(cost.item_fuel) <= dispute_fuel
            });
        }

        let request = serde_json::to_vec(&(model.root, verification, &options, &texts));
        let request = Digest::plain(&request.map_err(Failure::internal)?);
        if let Some(job) = self.jobs.borrow().iter().find(|job| job.answers(&request)) {
            return Ok(job.join());
        }
        let is_random = options.seed.is_empty() && options.temperature > 0.0;
        if is_random {
            options.seed = machine::nonce()?.to_string();
        }
        let item = |(index, text): (usize, String)| Item {
            name: format!("input-{index}"),
            content: Content::Bytes(text.into()),
        };
        let items = texts.into_iter().enumerate().map(item).collect();
        let is_streamed = options.stream;
        let plan = Batch { model: &model, options, items }.plan(&program, dispute_fuel)?;
        if needs_disputes && plan.limits.fuel > dispute_fuel {
            return Err(HttpError::too_long(
                "this request is too large to be disputed; shorten it, send the header \
                 Polity-Verify: single, or start the server with --verify single",
            ));
        }
        let order = plan.job(&session.home, &job_options)?;
        let created = order.issued.0 / 1000;
        let ordered = Ordered { job: order.id(), model: model.reference(), verification, created };
        let shared = SharedJob::new(request, is_random, size_bytes, ordered);
        self.start(NewJob { shared, model, plan, order, options: job_options, is_streamed })
    }

    fn start(&self, new: NewJob) -> Result<Waiter, HttpError> {
        let mut jobs = self.jobs.borrow_mut();
        let open_bytes: usize = jobs.iter().map(|job| job.size_bytes).sum();
        if jobs.len() >= MAX_OPEN_JOBS || open_bytes >= MAX_OPEN_BYTES {
            let message = "too many requests are waiting; send this one again later";
            return Err(HttpError::new(StatusCode::TOO_MANY_REQUESTS, message));
        }
        let waiter = new.shared.join();
        jobs.push(new.shared.clone());
        self.new_jobs.borrow_mut().push(new);
        self.has_new_jobs.notify_one();
        Ok(waiter)
    }
}

/// The largest number up to `wanted` that fits, but at least [`MIN_TOKENS`] of them.
fn most_tokens(wanted: u32, fits: impl Fn(u32) -> bool) -> u32 {
    let mut low = wanted.min(MIN_TOKENS);
    let mut high = wanted;
    while low < high {
        let middle = high - (high - low) / 2;
        if fits(middle) { low = middle } else { high = middle - 1 }
    }
    low
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_gets_as_many_tokens_as_a_dispute_allows() {
        let most = |wanted| most_tokens(wanted, |tokens| tokens <= 617);
        assert_eq!([0, 5, 617, 618, u32::MAX].map(most), [0, 5, 617, 617, 617]);
        assert_eq!(most_tokens(1024, |_| false), MIN_TOKENS);
    }
}
