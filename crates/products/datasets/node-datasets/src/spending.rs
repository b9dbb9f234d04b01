//! Copies of what sites have spent, so that restoring a site's backup does not refill its budget.
//!
//! A site signs its total, and its aggregators keep the highest one. After each start, the site asks
//! its partners for it. It accepts only its own signature, so nobody can drain a budget.

use crate::{
    Datasets, members,
    records::Records,
    registry::MAX_DATASETS,
    wire::{PROMPT_TIMEOUT, QueryError},
};
use api::datasets::DatasetLogEntry;
use concurrency::{block_in_place, lock};
use futures::{StreamExt, stream};
use identity::{PublicKey, Signed};
use protocol::datasets::{
    MAX_SITES, Plan,
    message::{Request, Spending},
    question::Decimal,
};
use std::{collections::BTreeMap, path::PathBuf, sync::Mutex};

pub(crate) struct SpendingCopies {
    /// By the site's node, and then by dataset.
    of_others: Mutex<Records<BTreeMap<String, Signed<Spending>>>>,
    /// The nodes that this site has asked since its start, and whether they answered.
    asked: Mutex<BTreeMap<(String, PublicKey), bool>>,
}

impl SpendingCopies {
    pub(crate) fn at(dir: PathBuf) -> Self {
        Self { of_others: Mutex::new(Records::at(dir)), asked: Mutex::default() }
    }

    pub(crate) fn get(
        &self,
        site: PublicKey,
        dataset: &str,
    ) -> Result<Option<Signed<Spending>>, QueryError> {
        let all =
            block_in_place(|| lock(&self.of_others).get(&site.0)).map_err(QueryError::internal)?;
        Ok(all.and_then(|mut all| all.remove(dataset)))
    }

    pub(crate) fn keep(
        &self,
        site: PublicKey,
        spending: Signed<Spending>,
    ) -> Result<(), QueryError> {
        block_in_place(|| {
            let records = lock(&self.of_others);
            let mut all = records.get(&site.0).map_err(QueryError::internal)?.unwrap_or_default();
            let Spending { dataset, epsilon } = spending.payload.clone();
            if epsilon <= all.get(&dataset).map_or(Decimal::ZERO, |kept| kept.payload.epsilon) {
                return Ok(());
            }
            all.insert(dataset, spending);
            if all.len() > MAX_DATASETS {
                return Err(QueryError::Refused(format!(
                    "a node may have at most {MAX_DATASETS} datasets"
                )));
            }
            records.put(&site.0, &all).map_err(QueryError::internal)
        })
    }
}

impl Datasets {
    /// Raises the spent budget to the highest total that a partner has kept. A partner that was
    /// offline is asked again when it is connected, or part of a plan.
    pub(crate) async fn recall_spending(&self, plan: &Plan) -> Result<(), QueryError> {
        let (name, ledger) = (&plan.dataset, self.context.home.chain.ledger());
        let (roster, dataset) = (ledger.roster(), self.registry.get(name));
        let operator = self.owner_of(self.context.me())?;
        let is_in_plan =
            |node: &PublicKey| plan.sites.contains(node) || plan.aggregators.contains(node);
        let connected = self.context.peers();
        let is_due = |node: &PublicKey| {
            let asked = lock(&self.spending.asked).get(&(name.clone(), *node)).copied();
            asked.is_none_or(|has_answered| {
                !has_answered && (is_in_plan(node) || connected.contains(node))
            })
        };
        let partners = roster.nodes().filter(|(_, node)| dataset.partners.contains(&node.owner));
        let due: Vec<_> = partners.map(|(node, _)| *node).filter(is_due).collect();
        let ask = |node| async move { (node, self.ask_for_spending(node, name).await) };
        let answers: Vec<_> =
            stream::iter(due).map(ask).buffer_unordered(MAX_SITES).collect().await;

        let is_own = |copy: &&Signed<Spending>| {
            copy.by == self.context.me()
                && copy.payload.dataset == *name
                && copy.check(self.network_id()).is_ok()
        };
        let copies = answers.iter().filter_map(|(_, answer)| answer.as_ref().ok()?.as_ref());
        let highest =
            copies.filter(is_own).map(|copy| copy.payload.epsilon).max().unwrap_or_default();
        if highest > self.registry.get(name).spent {
            tracing::warn!(dataset = %name, spent = %highest, "restored the spent budget");
            self.registry.change(name, QueryError::internal, |dataset| {
                let missing = highest.millionths() - dataset.spent.millionths();
                dataset.spent = dataset.spent.max(highest);
                dataset.record(DatasetLogEntry {
                    time: self.now(),
                    asker: members::named(roster, &operator),
                    question: "earlier questions that this node had no record of, as after \
                               restoring a backup"
                        .into(),
                    epsilon: Decimal::from_millionths(missing.max(0)),
                    refusal: None,
                });
                Ok(())
            })?;
        }
        let asked = answers.iter().map(|(node, answer)| ((name.clone(), *node), answer.is_ok()));
        lock(&self.spending.asked).extend(asked);
        Ok(())
    }

    async fn ask_for_spending(
        &self,
        node: PublicKey,
        dataset: &str,
    ) -> Result<Option<Signed<Spending>>, QueryError> {
        let request = Request::Spending { dataset: dataset.into() };
        self.open(node, &request).await?.reply(PROMPT_TIMEOUT).await
    }
}
