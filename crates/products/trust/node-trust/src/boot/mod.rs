//! Measured boot: proves what this machine has booted, and checks the nodes that its owner enrolled.

mod check;
mod jobs;
mod prover;
mod requests;
mod turns;
mod wire;

use crate::own_records::{self, OwnRecord};
use api::{BootValue, NodeApi, Reply};
use futures::FutureExt;
use identity::PublicKey;
use node_catalog::CatalogReplica;
use node_core::{Capability, NodeContext, Routes, TaskSet};
use objects::Cid;
use protocol::Time;
use prover::Prover;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::{Mutex, Notify};

/// Prefixes of names that end with a node's key.
pub(crate) const ENROLLED: &str = ".boot/enrolled/";
const FAILED: &str = ".boot/failed/";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The TPM's address for `tpm2-tools`, such as `device:/dev/tpmrm0`. Empty: the node uses none.
    pub tcti: String,
}

/// Provides and checks boot quotes.
pub struct MeasuredBoot {
    context: NodeContext,
    catalog: CatalogReplica,
    prover: Arc<Prover>,
    /// Held from reading the enrolments to writing one.
    changing: Mutex<()>,
    /// Signals that a request has changed or checked an enrolment.
    changed: Notify,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Enrolment {
    fingerprint: String,
    maker: Option<String>,
    /// In hexadecimal.
    signing_key: String,
    pinned: Vec<BootValue>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedBootCheck {
    /// When the node began to fail.
    pub time: Time,
    pub reason: String,
}

/// The nodes whose last check by any machine of this owner failed.
pub fn failures(catalog: &CatalogReplica) -> BTreeMap<PublicKey, FailedBootCheck> {
    by_node(own_records::read(catalog, FAILED))
}

fn by_node<T>(records: Vec<OwnRecord<T>>) -> BTreeMap<PublicKey, T> {
    records.into_iter().filter_map(|it| Some((it.name.parse().ok()?, it.value))).collect()
}

impl MeasuredBoot {
    pub fn new(context: NodeContext, catalog: CatalogReplica, config: &Config) -> Self {
        let prover = Arc::new(Prover::new(context.clone(), config));
        Self { context, catalog, prover, changing: Mutex::default(), changed: Notify::new() }
    }

    /// An enrolment ends with its node, and with the machine that wrote it, which may be stolen.
    fn enrolments(&self) -> BTreeMap<PublicKey, Enrolment> {
        let chain = &self.context.home.chain;
        let mut records = own_records::read(&self.catalog, ENROLLED);
        records.retain(|record| chain.admits(&record.writer));
        by_node(records).into_iter().filter(|(node, _)| chain.admits(node)).collect()
    }
}

impl Capability for MeasuredBoot {
    fn routes(self: Arc<Self>, routes: &mut Routes) {
        requests::routes(&mut routes.to(self));
    }

    fn spawn(self: Arc<Self>, _: &Arc<dyn NodeApi>, tasks: &mut TaskSet) -> anyhow::Result<()> {
        tasks.spawn("the boot quotes for other nodes", self.prover.clone().serve()?);
        tasks.spawn("the boot checks of failed nodes", self.clone().recheck_failures());
        tasks.spawn("the boot checks for jobs", self.check_for_jobs());
        Ok(())
    }

    fn gc_roots(&self) -> Reply<'_, Vec<Cid>> {
        async { Ok(Vec::new()) }.boxed()
    }

    fn is_busy(&self) -> Reply<'_, bool> {
        async { Ok(false) }.boxed()
    }
}
