//! Takes one question through its two steps. The asker's node relays only public messages.

use super::selection::Selection;
use crate::{
    Datasets,
    serve::PLAN_LIFETIME_MS,
    session::{Message, Session, contents},
    wire::{COMPUTE_TIMEOUT, Link, PROMPT_TIMEOUT, QueryError, STEP_TIMEOUT, TEXT_CHARS},
};
use api::{
    ApiError, Code,
    datasets::{Participants, SiteChoice},
};
use bytes::Bytes;
use futures::future::{join_all, try_join_all};
use identity::{Digest, PublicKey, Signed};
use node_core::errors::refused;
use protocol::{
    datasets::{
        Plan, Question,
        message::{Proceed, Request, Shared},
        question::Decimal,
        receipt::Step,
    },
    printable,
};
use secure_sum::{Error, Fault, Total, Transcript};
use serde::{Serialize, de::DeserializeOwned};
use std::time::Duration;

const NOTES_PER_SITE: usize = 64;

/// A question that all its sites and aggregators have accepted. No budget is spent yet.
pub(super) struct Prepared {
    pub(super) epsilon_left: Decimal,
    selection: Selection,
    sites: Vec<Link>,
    aggregators: Aggregators,
}

pub(super) struct Outcome {
    pub(super) participants: Participants,
    pub(super) totals: Vec<i128>,
    pub(super) notes: Vec<String>,
    pub(super) plan: Signed<Plan>,
    pub(super) messages: Vec<Message>,
}

/// The aggregators of the final plan, which wait for shares.
struct Aggregators {
    session: Session,
    links: Vec<Link>,
    proceed: Proceed,
}

impl Datasets {
    pub(super) async fn prepare(
        &self,
        dataset: String,
        question: Question,
        choice: &SiteChoice,
        model: Bytes,
    ) -> Result<Prepared, ApiError> {
        let mut selection = self.find_sites(&dataset, choice).await?;
        selection.check_sites(&dataset)?;
        let draft = Plan {
            asker: self.context.me(),
            nonce: Digest(rand::random()),
            expires: self.now().after_ms(PLAN_LIFETIME_MS),
            sites: selection.sites.clone(),
            aggregators: selection.aggregators(&question)?,
            dataset,
            question,
        };
        statistics::sum_of(&draft).map_err(refused)?;
        let request = Request::Prepare(Box::new(self.sign(draft.clone())));
        let model = matches!(draft.question, Question::Training(_)).then_some(&model);
        let answers =
            join_all(draft.sites.iter().map(|site| self.prepare_site(*site, &request, model)))
                .await;
        let mut ready = Vec::new();
        for (site, answer) in draft.sites.iter().zip(answers) {
            match answer {
                Ok(answer) => ready.push(answer),
                Err(failure) => selection.leave_out(*site, failure),
            }
        }
        let epsilon_left = ready.iter().map(|(_, left)| *left).min().unwrap_or_default();
        let sites = ready.into_iter().map(|(link, _)| link).collect();
        match self.open_aggregators(&draft, &mut selection).await {
            Ok(aggregators) => Ok(Prepared { epsilon_left, selection, sites, aggregators }),
            Err(error) => {
                withdraw(sites).await;
                Err(error)
            }
        }
    }

    /// Returns the budget that the site will have left.
    async fn prepare_site(
        &self,
        site: PublicKey,
        request: &Request,
        model: Option<&Bytes>,
    ) -> Result<(Link, Decimal), QueryError> {
        let mut link = self.open(site, request).await?;
        if let Some(model) = model {
            link.reply::<()>(PROMPT_TIMEOUT).await?;
            link.send(model).await?;
        }
        link.reply(COMPUTE_TIMEOUT).await.map(|left| (link, left))
    }

    /// Replaces aggregators that fail, until no candidate is left.
    async fn open_aggregators(
        &self,
        draft: &Plan,
        selection: &mut Selection,
    ) -> Result<Aggregators, ApiError> {
        selection.check_sites(&draft.dataset)?;
        loop {
            let (sites, aggregators) =
                (selection.sites.clone(), selection.aggregators(&draft.question)?);
            let plan = self.sign(Plan { sites, aggregators, ..draft.clone() });
            let session = Session::new(self, plan.payload.clone()).map_err(refused)?;
            let request = Request::Aggregate(Box::new(plan.clone()));
            let opening = session
                .plan
                .aggregators
                .iter()
                .map(|node| self.open_aggregator(*node, &request, &session));
            let opened = try_join_all(opening).await;
            match opened {
                Ok(opened) => {
                    let (links, openings) = opened.into_iter().unzip();
                    return Ok(Aggregators { session, links, proceed: Proceed { plan, openings } });
                }
                Err((node, failure)) => selection.failed_aggregators.insert(node, failure),
            };
        }
    }

    async fn open_aggregator(
        &self,
        node: PublicKey,
        request: &Request,
        session: &Session,
    ) -> Result<(Link, Message), (PublicKey, QueryError)> {
        let opening = async {
            let mut link = self.open(node, request).await?;
            let opening = link.reply(PROMPT_TIMEOUT).await?;
            link.limit_bytes = session.limit_bytes(session.plan.sites.len());
            session.check(&opening, Step::Open, node).map(|()| (link, opening))
        };
        opening.await.map_err(|failure| (node, failure))
    }
}

impl Prepared {
    /// Ends a dry run. Returns the would-be participants, and notes.
    pub(super) async fn withdraw(self) -> (Participants, Vec<String>) {
        withdraw(self.sites).await;
        (
            self.selection.participants(&self.aggregators.session.plan.aggregators),
            self.selection.notes,
        )
    }

    pub(super) async fn finish(self) -> Result<Outcome, ApiError> {
        let Self { mut selection, mut sites, mut aggregators, .. } = self;
        let (plan, proceed) = (aggregators.session.plan.clone(), Some(&aggregators.proceed));
        let answers =
            join_all(sites.iter_mut().map(|site| call(site, &proceed, STEP_TIMEOUT))).await;
        let mut failures = Vec::new();
        for (site, answer) in plan.sites.iter().zip(answers) {
            let note = |text: &String| {
                format!("{}: {}", aggregators.session.name(site), printable(text, TEXT_CHARS))
            };
            match answer {
                Ok(Shared { notes }) => {
                    selection.notes.extend(notes.iter().take(NOTES_PER_SITE).map(note))
                }
                Err(failure) => failures.push((*site, failure)),
            }
        }
        let summed = if plan.sites.len() - failures.len() < plan.min_sites() {
            Err(selection.error("too few sites sent their shares", &failures).message)
        } else {
            aggregators.add().await
        };
        let (total, messages) = summed.map_err(|cause| {
            let advice =
                "ask again; --without leaves out a site, and --aggregator chooses the aggregators";
            ApiError::new(Code::Unavailable, cause).next(match plan.question.cost() {
                Decimal::ZERO => advice.into(),
                cost => {
                    format!("each site that sent its shares has spent epsilon {cost}; {advice}")
                }
            })
        })?;
        for (index, why) in total.left_out {
            let site = plan.sites[index];
            let reported = failures.iter().find(|(other, _)| *other == site);
            selection.leave_out(
                site,
                reported
                    .map_or_else(|| QueryError::Refused(format!("it {why}")), |(_, it)| it.clone()),
            );
        }
        Ok(Outcome {
            participants: selection.participants(&plan.aggregators),
            totals: total.values,
            notes: selection.notes,
            plan: aggregators.proceed.plan,
            messages,
        })
    }
}

impl Aggregators {
    /// Returns the total, and the messages for its receipt.
    async fn add(&mut self) -> Result<(Total, Vec<Message>), String> {
        let openings = self.proceed.openings.clone();
        let collected = self.relay(&openings, Step::Collect).await?;
        let checks = self.relay(&collected, Step::Check).await?;
        let released = self.relay(&checks, Step::Release).await?;
        let shares = self.public_shares().await;
        let shares =
            shares.map_err(|failure| blame(&self.session, &self.links[0].peer, &failure))?;
        let transcript = Transcript {
            openings: contents(&openings),
            shares: shares
                .iter()
                .map(|share| share.as_ref().map(|it| it.payload.bytes.clone()))
                .collect(),
            collected: contents(&collected),
            released: contents(&released),
        };
        let total = self.session.compute(|sum| {
            sum.total(&transcript).map_err(|error| match error {
                // The first aggregator supplied the public shares.
                Error::Incomplete | Error::OtherShare { .. } => {
                    Error::Aggregator { index: 0, fault: Fault::Malformed }
                }
                other => other,
            })
        });
        let total = total.map_err(|failure| failure.to_string())?;
        let messages = openings.into_iter().chain(shares.into_iter().flatten());
        Ok((total, messages.chain(collected).chain(released).collect()))
    }

    /// Shows every aggregator the messages of one step, and returns those of the `next`.
    async fn relay(&mut self, messages: &[Message], next: Step) -> Result<Vec<Message>, String> {
        let session = &self.session;
        let mut calls = Vec::new();
        for link in &mut self.links {
            calls.push(async move {
                let answer = call(link, &messages, COMPUTE_TIMEOUT).await;
                let checked =
                    answer.and_then(|it| session.check(&it, next, link.peer).map(|()| it));
                checked.map_err(|failure| blame(session, &link.peer, &failure))
            });
        }
        try_join_all(calls).await
    }

    async fn public_shares(&mut self) -> Result<Vec<Option<Message>>, QueryError> {
        let shares: Vec<Option<Message>> = self.links[0].reply(STEP_TIMEOUT).await?;
        for (share, site) in shares.iter().zip(&self.session.plan.sites) {
            share.iter().try_for_each(|share| self.session.check(share, Step::Share, *site))?;
        }
        Ok(shares)
    }
}

fn blame(session: &Session, aggregator: &PublicKey, failure: &QueryError) -> String {
    format!("the aggregator {} released no total: {failure}", session.name(aggregator))
}

async fn call<T: DeserializeOwned>(
    link: &mut Link,
    message: &(impl Serialize + Sync),
    wait: Duration,
) -> Result<T, QueryError> {
    link.send(message).await?;
    link.reply(wait).await
}

/// Waits until the sites have freed what they reserved, so that the next question can have it. They
/// confirm with a refusal, and a site that cannot be told frees it when its stream ends.
async fn withdraw(mut sites: Vec<Link>) {
    let nothing = None::<Proceed>;
    join_all(sites.iter_mut().map(|site| call::<()>(site, &nothing, PROMPT_TIMEOUT))).await;
}
