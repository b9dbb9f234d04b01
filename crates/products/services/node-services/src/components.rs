//! Checks a service with all its children against the settings of an order.

use crate::Services;
use api::{ApiError, Code};
use node_core::errors::refused;
use objects::Cid;
use protocol::service::{Allowance, Component, Deployment, Service, Settings, TREE_INSTANCES};
use std::collections::BTreeMap;

/// A service or a child of any depth.
pub(crate) struct ResolvedComponent {
    /// As `protocol::service::InstancePath::component`.
    pub(crate) name: String,
    pub(crate) cid: Cid,
    pub(crate) service: Service,
    pub(crate) allowance: Allowance,
    count: u16,
}

/// The maximum number of instances in one instance's tree, including itself.
pub(crate) fn tree_size(deployment: &Deployment) -> usize {
    let count = |name: &str| {
        deployment.components.get(name).map_or(1, |component| usize::from(component.count))
    };
    let of_component = |name: &String| {
        name.match_indices('/').map(|(at, _)| count(&name[..at])).product::<usize>() * count(name)
    };
    deployment.components.keys().map(of_component).sum()
}

impl Services {
    /// A service and all its descendants, each parent before its children.
    pub(crate) async fn resolve(
        &self,
        cid: Cid,
        settings: &Settings,
    ) -> Result<Vec<ResolvedComponent>, ApiError> {
        let (service, _) = self.read_service(cid).await?;
        let allowance = settings.allowance(&service);
        let mut waiting =
            vec![(ResolvedComponent { name: String::new(), cid, service, allowance, count: 1 }, 1)];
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
                    ResolvedComponent {
                        name,
                        cid: child.service,
                        service,
                        allowance,
                        count: child.count,
                    },
                    copies,
                ));
            }
            all.push(parent);
        }
        Ok(all)
    }

    /// Returns what the home must know about each component.
    pub(crate) async fn check(
        &self,
        program: Cid,
        settings: &Settings,
    ) -> Result<BTreeMap<String, Component>, ApiError> {
        for secret in settings.secrets.values() {
            if self.context.data.secret(secret).map_err(refused)?.is_none() {
                return Err(refused(format!("this node does not have the secret {secret}"))
                    .next(format!("store it with: polity secret set {secret}")));
            }
        }
        let component =
            |ResolvedComponent { name, service, allowance, count, .. }: ResolvedComponent| {
                let is_given = |variable: &String| {
                    settings.env.contains_key(variable) || settings.secrets.contains_key(variable)
                };
                if let Some((variable, _)) = service
                    .variables
                    .iter()
                    .find(|(it, default)| default.is_none() && !is_given(it))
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
                let arch = service.as_box().map(|it| it.arch.clone());
                let has_state = !service.state.is_empty();
                let expects = service.expectations();
                Ok((name, Component { arch, limits, count, has_state, secrets, expects }))
            };
        self.resolve(program, settings).await?.into_iter().map(component).collect()
    }
}
