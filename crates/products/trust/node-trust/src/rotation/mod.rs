//! Replaces the owner's key on a schedule, and brings the new key to the machines that had the old one.

mod handover;
mod schedule;

use api::{
    NodeApi, Reply,
    request::list::{EndKeySchedule, GetKeySchedule, SetKeySchedule},
};
use futures::FutureExt;
use node_catalog::CatalogReplica;
use node_core::{Capability, NodeContext, Routes, TaskSet, metrics::MetricsText};
use objects::Cid;
use std::sync::{Arc, Mutex};
use tokio::sync::Notify;

/// The pause after a failed attempt doubles from this value.
const FIRST_RETRY_MS: u64 = 1_000;

/// Rotates and distributes the owner's key.
pub struct KeyRotation {
    context: NodeContext,
    catalog: CatalogReplica,
    /// Signals that the owner has set the schedule on this machine.
    scheduled: Notify,
    /// Why the last scheduled rotation failed.
    last_error: Mutex<Option<String>>,
}

impl KeyRotation {
    pub fn new(context: NodeContext, catalog: CatalogReplica) -> Self {
        Self { context, catalog, scheduled: Notify::new(), last_error: Mutex::default() }
    }
}

impl Capability for KeyRotation {
    fn routes(self: Arc<Self>, routes: &mut Routes) {
        let mut routes = routes.to(self);
        routes.on_sync(|keys, GetKeySchedule {}, _| {
            keys.schedule().map(|it| keys.describe(it)).transpose()
        });
        routes.on(|keys, SetKeySchedule { every_ms }, _| keys.set_schedule(every_ms).boxed());
        routes.on(|keys, EndKeySchedule {}, _| keys.end_schedule().boxed());
    }

    fn spawn(self: Arc<Self>, api: &Arc<dyn NodeApi>, tasks: &mut TaskSet) -> anyhow::Result<()> {
        tasks.spawn("the owner's key for its other machines", self.clone().serve()?);
        tasks.spawn("the update of this machine's owner key", self.clone().follow_rotations());
        tasks.spawn("the scheduled key rotation", self.follow_schedule(api.clone()));
        Ok(())
    }

    fn gc_roots(&self) -> Reply<'_, Vec<Cid>> {
        async { Ok(Vec::new()) }.boxed()
    }

    fn is_busy(&self) -> Reply<'_, bool> {
        async { Ok(self.own_schedule().is_some()) }.boxed()
    }

    fn metrics(&self) -> String {
        let Some(schedule) = self.schedule() else { return String::new() };
        let (schedule, mut text) = (self.describe(schedule).ok(), MetricsText::default());
        let is_failing = schedule.as_ref().is_none_or(|it| it.problem.is_some());
        let help = "1 if the owner's key cannot be replaced on schedule";
        text.gauge("polity_key_rotation_failing", help, u8::from(is_failing));
        if let Some(due) = schedule.and_then(|it| it.next) {
            let help = "When this machine replaces the key next";
            text.gauge("polity_key_rotation_due_timestamp_seconds", help, due.0 / 1_000);
        }
        text.into_string()
    }
}
