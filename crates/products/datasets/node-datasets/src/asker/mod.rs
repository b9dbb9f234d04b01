//! Leads the questions of this node's owner, and keeps their answers.

mod aggregators;
mod discovery;
mod evidence;
mod lead;
mod selection;

use crate::{Datasets, receipt, records::Records, session::Message};
use api::{
    ApiError,
    datasets::{Base64, RoundAnswer, StatisticsAnswer},
    request::list::{AskStatistics, RunRound},
};
use bytes::Bytes;
use concurrency::{block_in_place, lock};
use identity::{Digest, PublicKey, Signed, canonical};
use node_core::errors::{internal, refused};
use protocol::datasets::{
    Plan, Question,
    receipt::{Contribution, Step},
};
use serde::{Deserialize, Serialize};
use statistics::{Layout, warning_of};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, Weak},
};
use tokio::sync::Semaphore;

/// Further questions wait, which keeps this node within the limits of the sites.
const CONCURRENT_QUESTIONS: usize = 4;

pub(crate) struct Asker {
    answers: Records<KeptAnswer>,
    evidence_dir: PathBuf,
    /// How many questions have failed with each aggregator since this node started.
    failed_sums: Mutex<BTreeMap<PublicKey, u64>>,
    /// Equal requests take turns, so that only the first one spends budget.
    turns: Mutex<BTreeMap<Digest, Weak<tokio::sync::Mutex<()>>>>,
    running: Semaphore,
    /// The datasets that each node last offered, so that a site's absence is noticed.
    offered: Mutex<BTreeMap<PublicKey, BTreeSet<String>>>,
}

#[derive(Serialize, Deserialize)]
struct KeptAnswer {
    /// Without its receipt, whose proofs of membership need the ledger and may have to wait.
    answer: StatisticsAnswer,
    is_partial: bool,
    plan: Signed<Plan>,
    messages: Vec<Message>,
}

impl Asker {
    pub(crate) fn at(dir: &Path) -> Self {
        let running = Semaphore::new(CONCURRENT_QUESTIONS);
        Self {
            answers: Records::at(dir.join("answers")),
            evidence_dir: dir.join("evidence"),
            failed_sums: Mutex::default(),
            turns: Mutex::default(),
            running,
            offered: Mutex::default(),
        }
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.running.available_permits() < CONCURRENT_QUESTIONS
    }

    fn turn(&self, key: Digest) -> Arc<tokio::sync::Mutex<()>> {
        let mut turns = lock(&self.turns);
        turns.retain(|_, turn| turn.strong_count() > 0);
        let turn = turns.get(&key).and_then(Weak::upgrade).unwrap_or_default();
        turns.insert(key, Arc::downgrade(&turn));
        turn
    }
}

impl Datasets {
    pub(crate) async fn ask(&self, request: AskStatistics) -> Result<StatisticsAnswer, ApiError> {
        let AskStatistics { dataset, query, choice, checked, fresh, dry_run } = request;
        let layout = Layout::new(&query, checked).map_err(refused)?;
        let question = Question::Statistics { query, checked };
        let identity = (&dataset, &question, &choice.sites, &choice.without, &choice.aggregators);
        let key = Digest::plain(&canonical::encode(&identity));
        let turn = self.asker.turn(key).lock_owned().await;
        if !fresh && let Some(mut kept) = self.asker.answers.get(&key.0).map_err(internal)? {
            if let Some(absent) = kept.answer.participants.left_out.first()
                && kept.is_partial
                && !choice.partial
            {
                let message =
                    format!("the kept answer to this question lacks {}", absent.site.name);
                return Err(refused(message)
                    .next("repeat it with --partial, or ask again at full cost with --fresh"));
            }
            kept.answer.repeated = true;
            return self.with_receipt(kept).await;
        }
        let _running = self.asker.running.acquire().await.map_err(internal)?;
        let prepared = self.prepare(dataset, question, &choice, Bytes::new()).await?;
        let (time, epsilon_left) = (self.now(), prepared.epsilon_left);
        let blank = StatisticsAnswer { time, epsilon_left, ..StatisticsAnswer::default() };
        if dry_run {
            let (participants, mut notes) = prepared.withdraw().await;
            notes.extend(layout.accuracy(participants.aggregators.len()));
            return Ok(StatisticsAnswer { participants, notes, ..blank });
        }
        // From here on the sites spend, so the answer is kept even if the client goes away.
        let datasets = self.clone();
        let finishing = tokio::spawn(async move {
            let lead::Outcome { participants, totals, mut notes, plan, messages } =
                prepared.finish(&datasets).await?;
            let (sites, aggregators) = (participants.sites.len(), participants.aggregators.len());
            let estimates =
                block_in_place(|| layout.estimate(&totals, sites, aggregators)).map_err(refused)?;
            let (csv, totals) = (estimates.to_csv(), totals.iter().map(i128::to_string).collect());
            layout.warn_of_missing_groups(&mut notes);
            notes.extend(estimates.notes);
            let answer = StatisticsAnswer { participants, totals, csv, notes, ..blank };
            let mut kept = KeptAnswer { answer, is_partial: choice.partial, plan, messages };
            if let Err(error) = datasets.asker.answers.put(&key.0, &kept) {
                kept.answer.notes.push(format!(
                    "Your node could not keep this answer ({error}). Asking again costs budget."
                ));
            }
            drop(turn);
            Ok::<_, ApiError>(kept)
        });
        self.with_receipt(finishing.await.map_err(internal)??).await
    }

    async fn with_receipt(&self, mut kept: KeptAnswer) -> Result<StatisticsAnswer, ApiError> {
        // One row can cause a warning, so neither a name nor the order tells readers its site.
        let mut warnings = Vec::new();
        for site in &kept.answer.participants.sites {
            let texts = kept.answer.notes.iter().filter_map(|note| warning_of(&site.name, note));
            warnings.extend(texts);
        }
        warnings.sort_unstable();
        warnings.dedup();
        // A backup can bring the answers of a node with another key.
        if !warnings.is_empty() && kept.plan.by == self.context.me() {
            let plan = kept.plan.payload.digest();
            let bytes = warnings.join("\n").into_bytes();
            kept.messages.push(self.sign(Contribution { plan, step: Step::Warn, bytes }));
        }
        let receipt = receipt::build(&self.context.home.chain, kept.plan, kept.messages).await;
        let receipt = receipt.map_err(|error| {
            error.next("the answer is kept; ask again without --fresh, at no cost")
        })?;
        Ok(StatisticsAnswer { receipt: Base64(receipt.encode().into()), ..kept.answer })
    }

    pub(crate) async fn run_round(&self, request: RunRound) -> Result<RoundAnswer, ApiError> {
        let RunRound { dataset, round, model: Base64(model), choice, receipt: wants_receipt } =
            request;
        round.check().and(round.check_model(&model)).map_err(refused)?;
        let _running = self.asker.running.acquire().await.map_err(internal)?;
        let prepared = self.prepare(dataset, Question::Training(round), &choice, model).await?;
        let outcome = prepared.finish(self).await?;
        let totals = outcome.totals.into_iter().map(u64::try_from).collect::<Result<_, _>>();
        let mut receipt = None;
        if wants_receipt {
            // The client warns of a missing receipt; the fit itself needs no ledger.
            match receipt::build(&self.context.home.chain, outcome.plan, outcome.messages).await {
                Ok(built) => receipt = Some(Base64(built.encode().into())),
                Err(error) => tracing::warn!(%error, "a round of a fit has no receipt"),
            }
        }
        Ok(RoundAnswer {
            participants: outcome.participants,
            totals: totals.map_err(internal)?,
            receipt,
        })
    }
}
