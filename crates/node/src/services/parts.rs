//! Checks a service with all its children against the settings of an order.

use super::{Services, refused};
use api::{ApiError, Code};
use objects::Cid;
use protocol::service::{Allowance, Deployment, Part, Service, Settings, TREE_INSTANCES};
use std::collections::BTreeMap;

/// A service or a child of any depth.
pub(super) struct Member {
    /// As `protocol::service::InstancePath::part`.
    pub(super) name: String,
    pub(super) cid: Cid,
    pub(super) service: Service,
    pub(super) allowance: Allowance,
    count: u16,
}

/// The most instances that one instance of a service is, with all below it.
pub(crate) fn tree_size(deployment: &Deployment) -> usize {
    let count = |name: &str| deployment.parts.get(name).map_or(1, |part| usize::from(part.count));
    let of_part = |name: &String| {
        name.match_indices('/').map(|(at, _)| count(&name[..at])).product::<usize>() * count(name)
    };
    deployment.parts.keys().map(of_part).sum()
}

impl Services {
    /// A service and all below it, each parent before its children.
    pub(super) async fn members(
        &self,
        cid: Cid,
        settings: &Settings,
    ) -> Result<Vec<Member>, ApiError> {
        let (service, _) = self.read_service(cid).await?;
        let allowance = settings.allowance(&service);
        let mut waiting =
            vec![(Member { name: String::new(), cid, service, allowance, count: 1 }, 1)];
        let (mut all, mut instances) = (Vec::new(), 1);
        while let Some((parent, copies)) = waiting.pop() {
            for (name, child) in &parent.service.children {
                let copies = copies * usize::from(child.count);
                instances += copies;
                if instances > TREE_INSTANCES {
                    let message = format!(
                        "the service can have more than {TREE_INSTANCES} instances with its children"
                    );
                    return Err(ApiError::new(Code::TooLarge, message));
                }
                let (service, _) = self.read_service(child.service).await?;
                let allowance = parent.allowance.for_child(child.resources, &service);
                let name = format!("{}/{name}", parent.name).trim_start_matches('/').to_string();
                waiting.push((
                    Member { name, cid: child.service, service, allowance, count: child.count },
                    copies,
                ));
            }
            all.push(parent);
        }
        Ok(all)
    }

    /// Returns what the home must know about each part.
    pub(crate) async fn check(
        &self,
        program: Cid,
        settings: &Settings,
    ) -> Result<BTreeMap<String, Part>, ApiError> {
        for secret in settings.secrets.values() {
            if self.data.secret(secret).map_err(refused)?.is_none() {
                return Err(refused(format!("this node does not have the secret {secret}"))
                    .next(format!("store it with: polity secret set {secret}")));
            }
        }
        let part = |Member { name, service, allowance, count, .. }: Member| {
            let is_given = |variable: &String| {
                settings.env.contains_key(variable) || settings.secrets.contains_key(variable)
            };
            if let Some((variable, _)) =
                service.variables.iter().find(|(it, default)| default.is_none() && !is_given(it))
            {
                return Err(refused(format!("the service needs the variable {variable}"))
                    .next(format!("add --env {variable}=VALUE, or --secret {variable}=NAME")));
            }
            let limits = service.own_share(allowance.limits).map_err(refused)?;
            // A child gets only the variables that it names.
            let secrets = settings
                .secrets
                .keys()
                .filter(|it| name.is_empty() || service.variables.contains_key(*it))
                .cloned()
                .collect();
            let (arch, has_state) =
                (service.as_box().map(|it| it.arch.clone()), !service.state.is_empty());
            Ok((name, Part { arch, limits, count, has_state, secrets }))
        };
        self.members(program, settings).await?.into_iter().map(part).collect()
    }
}
