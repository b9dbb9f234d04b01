//! Starts and ends the tasks that this machine runs for flows, as flows come and go and the leader
//! changes.

use crate::{Fault, FlowHandle, Flows, id_text};
use api::NodeApi;
use cluster::Leading;
use concurrency::lock;
use identity::PublicKey;
use protocol::flow::{SinkAddress, SourceAddress};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    sync::Arc,
    time::Duration,
};
use tokio::task::{AbortHandle, JoinSet};
use work::{
    Work,
    flow::{Flow, FlowUpdate, HISTORY_PART, ORDERS_PART, RunState},
};

/// The pause between two checks for expired batches.
const TRIM_INTERVAL: Duration = Duration::from_secs(10);
/// How long a temporary flow outlives the last request about it.
const ABANDONED: Duration = Duration::from_secs(600);

/// A task for a flow.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    Source(String),
    Stage(String),
    Confirmation(String),
    Sink(String),
    ApiSink(String),
    Orders,
    Retention,
    Standby,
    Abandonment,
}

/// The name and the id of a flow, and a task for it.
type TaskKey = (String, u64, Role);

fn roles(flow: &Flow, me: PublicKey, leads: bool) -> Vec<Role> {
    let is_mine = |is_local: bool| if is_local { flow.machine == me } else { leads };
    let mut roles = vec![Role::Orders];
    for (name, source) in &flow.spec.sources {
        let has_connector = source.from != SourceAddress::Api {};
        if has_connector && is_mine(source.from.is_local()) && !flow.streams[name].ended {
            roles.push(Role::Source(name.clone()));
        }
    }
    for (name, sink) in flow.spec.sinks.iter().filter(|(_, sink)| is_mine(sink.to.is_local())) {
        let role = if sink.to == (SinkAddress::Api {}) { Role::ApiSink } else { Role::Sink };
        roles.extend((!flow.sinks[name].closed).then(|| role(name.clone())));
    }
    if leads {
        let running = flow.stages.keys().filter(|name| !flow.streams[*name].ended);
        roles.extend(
            running
                .flat_map(|name| [Role::Stage, Role::Confirmation].map(|role| role(name.clone()))),
        );
        roles.push(Role::Retention);
    } else if flow.state == RunState::Running && flow.streams.values().any(|stream| !stream.ended) {
        roles.push(Role::Standby);
    }
    roles.extend((flow.spec.temporary && flow.machine == me).then_some(Role::Abandonment));
    roles
}

impl Flows {
    /// Runs until the cluster ends. `node` takes the orders.
    pub(crate) async fn run(self, node: Arc<dyn NodeApi>) -> anyhow::Result<()> {
        let (me, cluster) = (self.home().key.public(), &self.home().cluster);
        let (mut leadership, mut changes) = (cluster.watch_leadership(), self.home().watch_flows());
        let (mut tasks, mut running) = (JoinSet::new(), BTreeMap::<TaskKey, AbortHandle>::new());
        let mut following = None;
        let mut known_ids = BTreeSet::new();
        loop {
            // The machine that started a flow runs its local sources and sinks, and renews its orders.
            let (has_flow, _) =
                cluster.read_local(|work| work.flows().any(|(_, it)| it.machine == me));
            following = has_flow.then(|| following.take().unwrap_or_else(|| cluster.follow()));
            let leads = matches!(leadership.now(), Leading::Yes(_));
            let wanted = |work: &Work| {
                let of_flow = |(name, flow): (&String, &Flow)| {
                    let (name, id) = (name.clone(), flow.id);
                    roles(flow, me, leads).into_iter().map(move |role| (name.clone(), id, role))
                };
                work.flows().flat_map(of_flow).collect::<BTreeSet<TaskKey>>()
            };
            let (wanted, _) = cluster.read_local(wanted);
            let unwanted = running.extract_if(.., |key, _| !wanted.contains(key));
            // The task for orders ends by itself, so that it closes an order that it has just opened.
            unwanted
                .filter(|((.., role), _)| *role != Role::Orders)
                .for_each(|(_, task)| task.abort());
            let ids: BTreeSet<u64> = wanted.iter().map(|(_, id, _)| *id).collect();
            known_ids.difference(&ids).for_each(|id| self.forget(*id));
            known_ids = ids;
            for key in wanted {
                running.entry(key).or_insert_with_key(|(name, id, role)| {
                    tasks.spawn(self.handle(name, *id).run_role(role.clone(), node.clone()))
                });
            }
            tokio::select! {
                changed = leadership.changed() => if !changed { return Ok(()) },
                changed = changes.changed() => changed?,
                Some(ended) = tasks.join_next_with_id() => match ended {
                    // The role is not wanted now, unless a new trial has taken the name of an ended one.
                    Ok((id, ())) => running.retain(|_, task| task.id() != id),
                    Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                    Err(_aborted) => {}
                },
            }
        }
    }

    /// Removes what this machine has kept for a flow that is gone.
    pub(crate) fn forget(&self, id: u64) {
        lock(&self.shared).remove(&id);
        let directory = self.directory().join(id_text(id));
        match fs::remove_dir_all(&directory) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                tracing::warn!(%error, directory = %directory.display(), "files of a removed flow stay");
            }
            _ => {}
        }
    }
}

impl FlowHandle {
    async fn run_role(self, role: Role, node: Arc<dyn NodeApi>) {
        match &role {
            Role::Source(name) => self.keep_trying(name, || self.run_source(name)).await,
            Role::Stage(name) => self.keep_trying(name, || self.run_stage(name)).await,
            Role::Confirmation(name) => self.keep_trying(name, || self.confirm_stage(name)).await,
            Role::Sink(name) => self.run_sink(name).await,
            Role::ApiSink(name) => self.keep_trying(name, || self.close_api_sink(name)).await,
            Role::Orders => {
                self.keep_trying(ORDERS_PART, || self.renew_orders(node.as_ref())).await
            }
            Role::Retention => self.keep_trying(HISTORY_PART, || self.seal_and_trim()).await,
            Role::Standby => self.prepare_programs().await,
            Role::Abandonment => {
                self.keep_trying(HISTORY_PART, || self.remove_when_abandoned()).await
            }
        }
    }

    async fn seal_and_trim(&self) -> Result<(), Fault> {
        loop {
            let sealable =
                self.until(|flow| flow.streams.keys().find(|name| flow.can_seal(name)).cloned());
            if let Ok(stream) = tokio::time::timeout(TRIM_INTERVAL, sealable).await {
                self.seal(&stream?).await?;
            }
            if self.read(|flow| flow.can_trim(self.home().clock.now()))? {
                self.update(FlowUpdate::Trim).await?;
            }
            self.report(HISTORY_PART, None).await?;
        }
    }

    async fn remove_when_abandoned(&self) -> Result<(), Fault> {
        let last_request = || *lock(&self.shared.last_request);
        while let Some(rest) = ABANDONED.checked_sub(last_request().elapsed()) {
            tokio::time::sleep(rest).await;
        }
        self.update(FlowUpdate::Remove).await
    }
}
