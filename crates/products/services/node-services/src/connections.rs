//! Connects the owner's callers to a running instance.

use crate::{Services, info::no_slot};
use api::{ApiError, Code};
use identity::PublicKey;
use protocol::{
    port::{Stream, StreamError},
    service::{
        InstanceId, Phase,
        cgi::Caller,
        message::{HostRequest, Origin},
    },
};
use std::{sync::atomic::Ordering, time::Duration};
use tokio::time::{Instant, sleep, timeout_at};

/// How long a caller waits while a service starts, or moves to another node.
pub(crate) const CONNECT_WAIT: Duration = Duration::from_secs(30);
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(100);

impl Services {
    /// An empty `slot` is `http`, or the first.
    pub async fn connect(&self, name: &str, slot: &str) -> Result<Stream, ApiError> {
        if let Some(licence) = name.strip_prefix(api::LICENCE_PREFIX) {
            return self.connect_to_issuer(licence, slot).await;
        }
        let _following = self.home().cluster.catch_up().await;
        self.connect_caller(name, slot, None).await
    }

    pub(crate) async fn connect_caller(
        &self,
        name: &str,
        slot: &str,
        caller: Option<Caller>,
    ) -> Result<Stream, ApiError> {
        let deadline = Instant::now() + CONNECT_WAIT;
        let mut changes = self.home().watch_services();
        loop {
            let running = self.running_instances(name);
            let turn = self.connections.fetch_add(1, Ordering::Relaxed);
            let mut problem = None;
            if let Some((node, instance)) = running.get(turn % running.len().max(1)).copied() {
                let opening = self.open_slot(node, instance, slot, caller);
                // The home may notice a dead host before the network does.
                let moved = async {
                    while changes.changed().await.is_ok()
                        && self.running_instances(name).contains(&(node, instance))
                    {
                    }
                };
                tokio::select! {
                    opened = timeout_at(deadline, opening) => match opened {
                        Ok(Ok(stream)) => return Ok(stream),
                        failed => problem = failed.ok().and_then(Result::err),
                    },
                    () = moved => continue,
                }
            }
            self.check_worth_waiting(name, slot, Instant::now() < deadline, problem).await?;
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn open_slot(
        &self,
        node: PublicKey,
        instance: InstanceId,
        slot: &str,
        caller: Option<Caller>,
    ) -> anyhow::Result<Stream> {
        if let Some(caller) = caller {
            let request = HostRequest::ConnectPublished { instance, slot: slot.into(), caller };
            match self.open(node, request).await {
                Err(error)
                    if matches!(error.downcast_ref(), Some(StreamError::Unsupported(..))) => {}
                opened => return opened,
            }
        }
        self.open(node, HostRequest::Connect { instance, slot: slot.into(), from: Origin::Owner })
            .await
    }

    /// By this machine's copy of the record, so that calls go on while the cluster has no leader.
    fn running_instances(&self, name: &str) -> Vec<(PublicKey, InstanceId)> {
        let running = |work: &work::Work| {
            let (_, record) = work.service(name)?;
            let roots = record
                .current
                .instances
                .values()
                .filter(|it| it.parent_run.is_none() && !it.is_stopping);
            let hosts =
                roots.filter(|it| it.status.phase == Phase::Running).filter_map(|it| it.host);
            Some(hosts.map(|it| (it.node, record.instance_id(it.epoch))).collect())
        };
        self.home().cluster.read_local(running).0.unwrap_or_default()
    }

    async fn check_worth_waiting(
        &self,
        name: &str,
        slot: &str,
        has_time: bool,
        problem: Option<anyhow::Error>,
    ) -> Result<(), ApiError> {
        let service = match self.describe(name).await {
            // The cluster elects a leader.
            Err(error) if error.code == Code::Unavailable && has_time => return Ok(()),
            described => described?,
        };
        service.slot(Some(slot).filter(|it| !it.is_empty())).ok_or_else(|| no_slot(&service))?;
        let unavailable = |message| ApiError::new(Code::Unavailable, message);
        if service.wanted == 0 {
            return Err(unavailable(format!("{name} is stopped"))
                .next(format!("start it with: polity service resume {name}")));
        }
        if has_time {
            return Ok(());
        }
        let reason = problem.map(|it| it.to_string()).or(service
            .instances
            .into_iter()
            .map(|it| it.reason)
            .find(|it| !it.is_empty()));
        Err(unavailable(format!(
            "{name} does not answer: {}",
            reason.as_deref().unwrap_or("it has not started yet")
        ))
        .next(format!("see why with: polity service explain {name}")))
    }
}
