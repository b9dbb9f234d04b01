//! Answers one request with one job.

use super::{Server, error::HttpError};
use crate::{AnswerFile, Batch, Item, fetch_model};
use client::{
    Exit, Failure, Session, connect,
    job::{
        content::Content,
        order::{self, JobOptions},
    },
    model::{Model, program},
    nodes, private_dir, text,
};
use hyper::StatusCode;
use model_format::{Answer, Options, Purpose};
use protocol::{JobId, Verification};
use std::{sync::Arc, time::Duration};

/// A job also ends after this time if its client has left.
const JOB_TIMEOUT: Duration = Duration::from_secs(3600);

pub(super) struct Question {
    pub(super) model: String,
    pub(super) purpose: Purpose,
    pub(super) options: Options,
    pub(super) texts: Vec<String>,
}

/// The answers of a final job whose receipt was verified.
pub(super) struct Answered {
    /// With its version.
    pub(super) model: String,
    pub(super) job: JobId,
    pub(super) verification: Verification,
    pub(super) answers: Vec<Answer>,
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
    ) -> Result<Answered, HttpError> {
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
        let timeout = Some(JOB_TIMEOUT.min(Duration::from_millis(status.job_lifetime_ms)));
        let options = JobOptions { verification, timeout, ..session.default_options()? };

        let item = |(index, text): (usize, String)| Item {
            name: format!("input-{index}"),
            content: Content::Bytes(text.into()),
        };
        let items = question.texts.into_iter().enumerate().map(item).collect();
        let dispute_fuel = session.home.genesis.params.verdict_fuel;
        let plan = Batch { model: &model, options: question.options, items }
            .plan(&program, dispute_fuel)?;
        if plan.limits.fuel > dispute_fuel && verification != Verification::SINGLE {
            return Err(HttpError::invalid(
                "this request is too large to be disputed; shorten it, lower max_tokens, or send \
                 the header Polity-Verify: single",
            ));
        }
        fetch_model(&session.node, &model, |_| {}).await?;
        let dir = private_dir::create("polity-answers-").map_err(Failure::internal)?;
        let files = AnswerFile::all(&plan.table, dir.path());
        let job = session.run(plan, &options, dir.path(), &mut ()).await?.job;
        let answers = files.iter().map(|file| answer(file, job)).collect::<Result<_, _>>()?;
        Ok(Answered { model: model.reference(), job, verification, answers })
    }
}

fn answer(file: &AnswerFile, job: JobId) -> Result<Answer, HttpError> {
    match file.read()? {
        Some(Answer::Failed { error }) => {
            Err(HttpError::invalid(format!("{}: {error}", file.item)))
        }
        Some(answer) => Ok(answer),
        // Clients would retry after a server error, and the task would fail in the same way.
        None => Err(HttpError::new(
            StatusCode::UNPROCESSABLE_ENTITY,
            format!("the task failed; see why with: polity job logs {}", text::short_id(job)),
        )),
    }
}
