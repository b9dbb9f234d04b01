//! The configuration file that a box gets, with the variables and addresses that go with it.

use super::{
    box_ports::{Target, node_address},
    egress::Direct,
    life::PreparedInstance,
};
use containers::BoxSpec;
use identity::Digest;
use protocol::service::NetworkRule;
use serde_json::{Map, Value, json};

const CONFIG_PATH: &str = "/run/polity/config.json";

/// The values and addresses that the configuration promises to the box.
pub(super) struct Setup {
    pub(super) token: Digest,
    pub(super) config: Value,
    /// Where the node's first ports in the box lead.
    pub(super) targets: Vec<Target>,
    pub(super) direct: Vec<Direct>,
}

pub(super) fn configure_box(
    prepared: &PreparedInstance,
    spec: &mut BoxSpec,
) -> anyhow::Result<Setup> {
    let assignment = prepared.hosted.assignment();
    let token = Digest(client::machine::entropy()?);
    let api = format!("http://{}", node_address(0));
    let mut targets = vec![Target::Api];
    let parent = assignment.path.parent().map(|path| {
        let mut slots = Map::new();
        for slot in &prepared.parent_slots {
            slots.insert(slot.clone(), node_address(targets.len()).to_string().into());
            targets.push(Target::Relative(path.clone(), slot.clone()));
        }
        json!({ "slots": slots })
    });
    let expects = &prepared.service.expects;
    let api_version = prepared.services.features().negotiate(expects);
    let api_version = api_version.map_err(|lack| anyhow::anyhow!("its node {lack}"))?;
    let config = json!({
        "api": api,
        "api_version": api_version,
        "token": token,
        "service": assignment.name,
        "instance": assignment.path,
        "limits": prepared.limits,
        "networks": prepared.allowance.networks,
        "children": prepared.service.children.keys().collect::<Vec<_>>(),
        "parent": parent,
        "restored": prepared.hosted.restored.map(|time| time.to_string()),
    });
    if let Some(imported) = &prepared.service.imported {
        spec.files.push((
            imported.config_path.clone(),
            client::service::celaut::configuration(&spec.env, prepared.limits),
        ));
    }
    for path in expects
        .config
        .as_deref()
        .filter(|path| *path != CONFIG_PATH)
        .into_iter()
        .chain([CONFIG_PATH])
    {
        spec.files.push((path.into(), format!("{config:#}\n").into()));
    }
    spec.env
        .extend([("POLITY_API".into(), api.clone()), ("POLITY_TOKEN".into(), token.to_string())]);
    if prepared.allowance.networks.iter().any(|rule| !matches!(rule, NetworkRule::Offered(_))) {
        let proxies = [
            ("http_proxy", &*api),
            ("https_proxy", &api),
            ("HTTPS_PROXY", &api),
            ("no_proxy", "localhost,127.0.0.1"),
        ];
        for (name, value) in proxies {
            spec.env.entry(name.into()).or_insert_with(|| value.into());
        }
    }
    let direct = prepared.direct_destinations();
    let mut hosts = "127.0.0.1 localhost box\n::1 localhost\n".to_string();
    for Direct { host, address } in &direct {
        hosts += &format!("{} {host}\n", address.ip());
        spec.addresses.push(*address.ip());
    }
    spec.files.push(("/etc/hosts".into(), hosts.into()));
    Ok(Setup { token, config, targets, direct })
}
