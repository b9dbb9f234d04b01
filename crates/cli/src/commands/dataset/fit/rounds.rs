//! Sends the rounds of one fit to the sites, and continues without those that drop out.

use super::{Args, FitReport, recorder::Recorder};
use crate::{commands::dataset::stats::SAVED_FILES, context::Context, local_node::connect};
use api::{
    Code,
    datasets::{Base64, LeftOutSite, RoundAnswer, SiteChoice},
    request::{call, list::RunRound},
};
use bytes::Bytes;
use client::{
    Failure,
    job::{kept, layout::RECEIPT},
    text,
};
use identity::Digest;
use objects::{Cid, Codec};
use protocol::datasets::training::{FitSettings, Learner, Round};
use serde::Serialize;
use statistics::training::{EXTREME, Total};

/// How often a round is repeated after a node has died in the middle of it.
const MAX_RETRIES: u32 = 2;

pub(super) struct Rounds<'a> {
    context: &'a Context<'a>,
    args: &'a Args,
    learner: Learner,
    fit: Digest,
    /// Sites answer each number once, so a repeated round takes the next one.
    number: u32,
    choice: SiteChoice,
    site_names: Vec<String>,
    warnings: Vec<String>,
    recorder: Recorder,
    /// The model and receipt of the last total.
    last: (Bytes, Option<Bytes>),
    saved_rounds: usize,
    wants_receipt: bool,
}

impl<'a> Rounds<'a> {
    pub(super) fn new(
        args: &'a Args,
        learner: Learner,
        settings: FitSettings,
        context: &'a Context<'a>,
    ) -> Result<Self, Failure> {
        // A site that refuses the first round ends the fit, so that the user can fix the cause.
        let choice = args.sites.choice();
        let recorder = Recorder::new(settings)?;
        Ok(Self {
            context,
            args,
            learner,
            fit: recorder.fit_id(),
            number: 0,
            choice,
            site_names: Vec::new(),
            warnings: Vec::new(),
            recorder,
            last: Default::default(),
            saved_rounds: 0,
            wants_receipt: args.output.is_some(),
        })
    }

    pub(super) async fn total(
        &mut self,
        model: Vec<u8>,
        counters: usize,
    ) -> Result<Total, Failure> {
        let counters = u32::try_from(counters).map_err(Failure::internal)?;
        let model = Bytes::from(model);
        let RoundAnswer { participants, totals, receipt } =
            self.ask(model.clone(), counters).await?;
        // The model is at fault, and leaving out the site that shows this would bias the fit.
        if let Some(refusal) =
            participants.left_out.iter().find(|left| left.cause.contains(EXTREME))
        {
            return Err(Failure::usage(format!("{}: {}", refusal.site.name, refusal.cause)));
        }
        self.last = (model, receipt.map(|receipt| receipt.0));
        for LeftOutSite { site, cause } in &participants.left_out {
            self.warn(format!("{} is left out for the rest of the fit: {cause}", site.name));
        }
        // A lost site stays out: waiting for it would delay every round, and totals with and
        // without it would show its updates.
        self.choice.sites = participants.sites.iter().map(|site| site.key.to_string()).collect();
        self.choice.partial = true;
        self.site_names = participants.sites.into_iter().map(|site| site.name).collect();
        self.site_names.sort();
        let counters = totals.into_iter().map(i128::from).collect();
        Ok(Total { counters, sites: self.site_names.len() })
    }

    async fn ask(&mut self, model: Bytes, counters: u32) -> Result<RoundAnswer, Failure> {
        let node = connect::node(&self.context.data()?)?;
        let (cid, last_number) = (Cid::of(Codec::Raw, &model), self.number + 1 + MAX_RETRIES);
        loop {
            self.number += 1;
            let Self { fit, number, learner, .. } = *self;
            let request = RunRound {
                dataset: self.args.dataset.clone(),
                round: Round { fit, number, learner, model: cid, counters },
                model: Base64(model.clone()),
                choice: self.choice.clone(),
                receipt: self.wants_receipt,
            };
            match call(&node, request).await {
                Err(error)
                    if error.code == Code::Unavailable
                        && self.choice.partial
                        && !error.message.contains(EXTREME)
                        && number < last_number =>
                {
                    self.say(&format!("Repeating the round: {}", error.message));
                }
                // A node of version 0.2 makes no receipts of rounds.
                Err(error) if self.wants_receipt && error.message.contains("unknown field") => {
                    self.wants_receipt = false;
                }
                answer => return Ok(answer?),
            }
        }
    }

    /// Writes the result of the last total, and keeps that round for the receipt.
    pub(super) fn save(
        &mut self,
        name: &str,
        content: impl FnOnce() -> String,
    ) -> Result<(), Failure> {
        let Some(dir) = &self.args.output else { return Ok(()) };
        // The sites may have spent their budgets on the earlier fit.
        if self.saved_rounds == 0
            && let Some(copy) = kept::files(dir, &SAVED_FILES)?
        {
            self.say(&copy.message());
        }
        self.args.save(name, content)?;
        let (model, receipt) = std::mem::take(&mut self.last);
        self.recorder.add(model, receipt);
        self.saved_rounds += 1;
        self.recorder.remove_outdated(dir)
    }

    fn save_receipt(&mut self) -> Result<(), Failure> {
        let args = self.args;
        let (Some(dir), None) = (&args.output, &args.trial) else { return Ok(()) };
        let path = dir.join(RECEIPT);
        let shown = text::path(&path);
        match self.recorder.receipt()? {
            None => self.warn(
                "the fit has no receipt, because your node is outdated or cannot prove the \
                 members; see 'polity doctor'"
                    .into(),
            ),
            Some(_) if path.exists() => self.warn(format!(
                "the fit has no receipt, because {shown} belongs to other results; give each fit \
                 its own directory"
            )),
            Some(receipt) => {
                args.save(RECEIPT, || receipt)?;
                self.say(&format!("Receipt: {shown}"));
                if self.recorder.rounds() < self.saved_rounds {
                    let rounds = text::plural(self.recorder.rounds(), "round");
                    self.warn(format!("the receipt covers only the last {rounds}"));
                }
            }
        }
        Ok(())
    }

    pub(super) fn say(&self, message: &str) {
        self.context.out.print_message(text::escape_lines(message));
    }

    pub(super) fn warn(&mut self, warning: String) {
        if !self.context.out.json {
            self.say(&format!("warning: {warning}"));
        }
        self.warnings.push(warning);
    }

    pub(super) fn report(
        &mut self,
        result: impl Serialize,
        text: impl FnOnce() -> String,
    ) -> Result<(), Failure> {
        self.save_receipt()?;
        let Self { site_names: sites, warnings, .. } = &*self;
        if !sites.is_empty() {
            self.say(&format!("Sites: {}", sites.join(", ")));
        }
        self.context.out.data(&FitReport { result, sites, warnings }, text)
    }
}
