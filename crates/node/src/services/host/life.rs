//! The life of an instance on its host: it is prepared, runs, and leaves its last snapshot.

use super::hosted::Hosted;
use crate::services::Services;
use anyhow::{Context, anyhow, ensure};
use containers::UnpackedImage;
use objects::Cid;
use protocol::service::{Allowance, InstancePath, Phase, Program, Resources, Service};
use snapshot::Node;
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// The pause before a last snapshot that has failed is tried again.
const SAVE_RETRY: Duration = Duration::from_secs(5);

/// An instance with all that it needs to start.
pub(super) struct Prepared {
    pub(super) services: Services,
    pub(super) node: Node,
    pub(super) hosted: Arc<Hosted>,
    pub(super) cid: Cid,
    pub(super) service: Service,
    pub(super) allowance: Allowance,
    /// Without its children.
    pub(super) limits: Resources,
    /// The slots of its parent under the name of none, and those of each child under its name.
    pub(super) slots_of_relatives: BTreeMap<Option<String>, Vec<String>>,
    pub(super) image: Option<UnpackedImage>,
}

impl Services {
    pub(super) async fn live(self, hosted: Arc<Hosted>, node: Node) {
        let prepared = tokio::select! {
            biased;
            () = hosted.until_ending() => None,
            prepared = self.prepare(&hosted, &node) => Some(prepared),
        };
        match prepared {
            Some(Ok(prepared)) if prepared.service.slots.is_empty() => {
                Arc::new(prepared).serve_calls().await
            }
            Some(Ok(prepared)) => Arc::new(prepared).keep_box_running().await,
            Some(Err(error)) => {
                hosted.note(Some(Phase::Refused), format!("{error:#}"));
                hosted.until_ending().await;
            }
            None => {}
        }
        hosted.reserve(0);
        tokio::select! {
            biased;
            () = hosted.until(|_, holds| (!holds).then_some(())) => {}
            () = hosted.until_forgotten() => {}
            () = self.leave_last_snapshot(&hosted, &node) => {}
        }
    }

    /// Does not return: the home drops the instance once it has the snapshot.
    async fn leave_last_snapshot(&self, hosted: &Hosted, node: &Node) {
        hosted.update(|status| status.phase = Phase::Stopping);
        while let Err(error) = self.save_state(hosted, node).await {
            hosted.note(None, format!("its last snapshot failed: {error:#}"));
            tokio::time::sleep(SAVE_RETRY).await;
        }
        hosted.update(|status| status.phase = Phase::Stopped);
        std::future::pending().await
    }

    async fn prepare(&self, hosted: &Arc<Hosted>, node: &Node) -> anyhow::Result<Prepared> {
        let assignment = hosted.assignment();
        self.check_order(&assignment)?;
        let mut members =
            self.members(assignment.order.payload.program, &assignment.settings).await?;
        let at = members.iter().position(|member| member.name == assignment.path.part());
        let member = members.swap_remove(at.context("the service has no such child")?);
        let slots_of = |path: &InstancePath| {
            let relative = members.iter().find(|member| member.name == path.part());
            relative.into_iter().flat_map(|it| it.service.slot_names()).map(String::from).collect()
        };
        let children = member
            .service
            .children
            .keys()
            .map(|name| (Some(name.clone()), slots_of(&assignment.path.child(name))));
        let slots_of_relatives = assignment
            .path
            .parent()
            .map(|parent| (None, slots_of(&parent)))
            .into_iter()
            .chain(children)
            .collect();
        let (limits, is_own) =
            (member.service.own_share(member.allowance.limits)?, self.is_own(hosted.id.owner));
        let image = match &member.service.program {
            Program::Wasm(program) => {
                (self.parts.fetch)(member.cid).await.map_err(|reason| anyhow!(reason))?;
                drop(
                    self.parts
                        .executor
                        .program(program.module, &[])
                        .await
                        .map_err(|reason| anyhow!("{reason}"))?,
                );
                None
            }
            Program::Box(program) => {
                self.check_boxes(is_own)
                    .await
                    .map_err(|reason| anyhow!("the node runs no boxes: {reason}"))?;
                let most = self.config.disk_bytes_of_others;
                ensure!(
                    is_own || limits.disk_bytes <= most,
                    "the node gives an instance of another owner {most} bytes of disk at most"
                );
                self.reserve_memory(hosted, limits.memory_bytes)?;
                let image = self.parts.boxes.unpack(program).await?;
                self.restore_state(hosted, node, (&member.service, limits))
                    .await
                    .context("its state cannot be restored")?;
                Some(image)
            }
        };
        let (services, node, hosted) = (self.clone(), node.clone(), hosted.clone());
        Ok(Prepared {
            services,
            node,
            hosted,
            cid: member.cid,
            service: member.service,
            allowance: member.allowance,
            limits,
            slots_of_relatives,
            image,
        })
    }

    fn reserve_memory(&self, hosted: &Hosted, memory_bytes: u64) -> anyhow::Result<()> {
        let all = self.memory_bytes()?;
        let table = crate::services::lock(&self.host.table);
        let reserved =
            table.instances.values().filter(|it| it.is_assigned()).map(|it| it.reserved_bytes());
        ensure!(
            reserved.fold(memory_bytes, u64::saturating_add) <= all,
            "the node has too little free memory"
        );
        hosted.reserve(memory_bytes);
        Ok(())
    }
}

impl Prepared {
    /// The variables of the program, once the home has sent every secret among them.
    pub(super) fn environment(&self) -> anyhow::Result<BTreeMap<String, String>> {
        let (assignment, declared) = (self.hosted.assignment(), &self.service.variables);
        let gets =
            |name: &String| assignment.path.parent().is_none() || declared.contains_key(name);
        let mut secrets = assignment.settings.secrets.iter();
        if let Some((_, secret)) =
            secrets.find(|(name, _)| gets(name) && !assignment.secrets.contains_key(*name))
        {
            return Err(anyhow!(
                "the leader of its cluster lacks a secret; type on each machine: polity secret set {secret}"
            ));
        }
        let defaults = declared.iter().filter_map(|(name, value)| Some((name, value.as_ref()?)));
        let given = assignment
            .settings
            .env
            .iter()
            .chain(&assignment.secrets)
            .filter(|(name, _)| gets(name));
        Ok(defaults.chain(given).map(|(name, value)| (name.clone(), value.clone())).collect())
    }
}
