//! Computes this site's update for a round of federated learning, with code that its operator
//! approved.
//!
//! Every error text here goes to the asker. A script's output and the way it failed stay in a file
//! for the operator.

use crate::wire;
use bytes::Bytes;
use client::{
    DataDir, Failure,
    job::interpreter::Interpreter,
    machine, text,
    training::{Approval, Approvals, Sandbox, Script},
};
use concurrency::{block_in_place, blocking};
use node_core::NodeContext;
use protocol::datasets::training::{Learner, Round};
use statistics::training::{Design, Error, Family, averaging::Model, plain_table};
use std::{io, path::Path, sync::Arc};
use tables::Reader;
use tokio::sync::{Mutex, OwnedMutexGuard};

const WRONG_MODEL: &str = "the model does not match the round's learner or length";

pub(crate) struct Trainer {
    data: DataDir,
    sandbox: Sandbox,
    /// One round runs at a time, which bounds the memory and the cores that askers can use.
    turn: Arc<Mutex<()>>,
}

/// An approved round whose turn has come.
struct ApprovedRound<'a> {
    dataset: &'a str,
    file: &'a Path,
    min_cell: u64,
    round: &'a Round,
    columns: Vec<String>,
    turn: Arc<OwnedMutexGuard<()>>,
}

impl Trainer {
    pub(crate) fn new(context: &NodeContext) -> Self {
        let sandbox = Sandbox::new(
            context.executor.runtime(),
            node_core::engine_settings::kernel_fingerprint(),
        );
        Self { data: context.data.clone(), sandbox, turn: Arc::default() }
    }

    /// Checks that the round's learner is approved for this number of sites, and can run here.
    pub(crate) fn check(&self, dataset: &str, round: &Round, sites: usize) -> Result<(), String> {
        let Approval { script, min_sites, .. } = self.approval(dataset, round.learner)?;
        if sites < min_sites {
            return Err(format!(
                "it requires at least {min_sites} sites, and the round has {sites}"
            ));
        }
        if script.is_some()
            && Interpreter::named("python").and_then(Interpreter::installed).is_none()
        {
            return Err("it has no Python; its operator can run: polity install python".into());
        }
        Ok(())
    }

    pub(crate) async fn contribute(
        &self,
        dataset: &str,
        file: &Path,
        round: &Round,
        model: Bytes,
    ) -> Result<Vec<u64>, String> {
        round.check_model(&model).map_err(|error| error.to_string())?;
        let turn = Arc::new(self.turn.clone().lock_owned().await);
        let Approval { script, columns, min_cell, .. } = self.approval(dataset, round.learner)?;
        if !block_in_place(|| Approvals::of(&self.data, dataset).begin(round)).map_err(logged)? {
            return Err("it has answered this round before, and answers each round once".into());
        }
        let approved = ApprovedRound { dataset, file, min_cell, round, columns, turn };
        match script {
            Some(script) => self.run_script(&approved, &script, &model).await,
            None => approved.regression(&model).await,
        }
    }

    /// Withdraws all approvals of a dataset.
    pub(crate) fn forget(&self, dataset: &str) -> io::Result<()> {
        Approvals::of(&self.data, dataset).withdraw_all()
    }

    fn approval(&self, dataset: &str, learner: Learner) -> Result<Approval, String> {
        let approval = block_in_place(|| Approvals::of(&self.data, dataset).get(learner));
        approval.map_err(logged)?.ok_or_else(|| {
            let approve = format!("can run: polity dataset approve {dataset}");
            match learner {
                Learner::Linear => format!("{learner} is not approved; its operator {approve} linear --columns COLUMNS"),
                Learner::Logistic => format!("{learner} is not approved; its operator {approve} logistic --columns COLUMNS"),
                Learner::Script(cid) => format!(
                    "the script is not approved; after reading it, its operator {approve} FILE --cid {cid}"
                ),
            }
        })
    }

    async fn run_script(
        &self,
        approved: &ApprovedRound<'_>,
        script: &Script,
        model: &[u8],
    ) -> Result<Vec<u64>, String> {
        let ApprovedRound { dataset, round, min_cell, .. } = *approved;
        let model = Model::decode(model).map_err(|error| error.for_others())?;
        if model.counters() != round.length() {
            return Err(WRONG_MODEL.into());
        }
        let columns = approved.columns.clone();
        let table = approved
            .read(move |file| plain_table(|| Reader::open(file), &columns, min_cell))
            .await?;
        let parameters = model.parameter_bytes().into();
        let run = self.sandbox.train(script, round.number, parameters, table.into()).await;
        let run = run.map_err(logged)?;
        block_in_place(|| {
            let update = run.result.and_then(|it| model.update(&it).map_err(|it| it.to_string()));
            let end = update.as_ref().map_or_else(String::as_str, |_| "succeeded");
            let time = text::format_time(machine::now());
            let report =
                format!("{time}, round {} of {}: {end}\n{}", round.number, script.name, run.output);
            Approvals::of(&self.data, dataset).set_last_run(&report).map_err(logged)?;
            update.map_err(|_| {
                format!(
                    "the script gave no usable update; only the site's operator can see why, with: polity dataset approvals {dataset}"
                )
            })
        })
    }
}

impl ApprovedRound<'_> {
    async fn regression(&self, model: &[u8]) -> Result<Vec<u64>, String> {
        let (design, coefficients) = Design::decode(model).map_err(|error| error.for_others())?;
        let learner = match design.family {
            Family::Linear => Learner::Linear,
            Family::Logistic => Learner::Logistic,
        };
        if learner != self.round.learner || design.counters() != self.round.length() {
            return Err(WRONG_MODEL.into());
        }
        if !self.columns.is_empty()
            && !design.variables().all(|it| self.columns.contains(&it.column))
        {
            return Err(format!(
                "its operator approved only the columns {}",
                self.columns.join(", ")
            ));
        }
        let min_cell = self.min_cell;
        self.read(move |file| design.tally(&coefficients, Reader::open(file)?, min_cell)).await
    }

    /// The thread holds the lock, because it keeps running if the asker disconnects.
    async fn read<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Path) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, String> {
        let (file, turn) = (self.file.to_path_buf(), self.turn.clone());
        let read = blocking(move || {
            let _turn = turn;
            work(&file)
        });
        read.await.map_err(|_| "its node is stopping")?.map_err(|error| error.for_others())
    }
}

/// Keeps this machine's paths from the asker.
fn logged(failure: Failure) -> String {
    wire::QueryError::internal(format!("{failure:?}")).to_string()
}
