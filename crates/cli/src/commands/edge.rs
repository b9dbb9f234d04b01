//! `polity edge …`: manages the small devices that reach the user's node through an MQTT broker.

use crate::{
    context::Context,
    fleet::{label_text, presence},
    local_node::connect,
    lookup::device_names::DeviceNames,
    ordering::scheduling_options::{distinct_labels, label},
    terminal::out,
};
use api::{
    NodeApi, path,
    request::{
        call,
        list::{AddEdgeDevices, ListDevices, RemoveEdgeDevice},
    },
};
use client::{exit::Exit, failure::Failure, text};
use identity::PublicKey;
use protocol::fleet::DeviceInfo;
use serde_json::json;

const AFTER: &str = "\
An edge device runs no node. It has a key, and gets commands from your node
through a broker: polity up --mqtt mqtt://HOST

Examples:
  polity edge add z6Mk… --label site=lab1 --label name=pump-7
  polity edge list
  polity edge remove abcd1234";

/// `polity edge`
#[derive(Debug, clap::Subcommand)]
#[command(after_help = AFTER)]
pub(super) enum Command {
    /// Vouch for edge devices of this node, or replace their labels
    Add {
        /// The public keys of the devices
        #[arg(value_name = "KEY", required = true)]
        keys: Vec<PublicKey>,
        /// A label that commands can select the devices by. Tables show the label 'name'
        #[arg(long, value_name = "NAME=VALUE", value_parser = label)]
        label: Vec<(String, String)>,
    },
    /// List the edge devices of the network
    List,
    /// Remove an edge device of yours
    Remove {
        /// Its name, its key, or either end of the key
        #[arg(value_name = "KEY")]
        key: String,
    },
}

pub(super) async fn run(command: Command, context: &Context<'_>) -> Result<Exit, Failure> {
    let (node, out) = (connect::node(&context.data()?)?, context.out);
    match command {
        Command::Add { keys, label } => {
            let labels = distinct_labels(&label)?;
            for devices in keys.chunks(path::FLEET_ITEMS) {
                call(&node, AddEdgeDevices { devices: devices.to_vec(), labels: labels.clone() })
                    .await?;
            }
            let status = node.status().await?;
            let whole = json!({ "devices": keys, "node": status.node, "network": status.network });
            let fields =
                [("node", status.node.to_string()), ("network", status.network.to_string())];
            out.data(&whole, || out::fields(&fields))?;
            let devices = text::plural(keys.len(), "edge device");
            out.print_message(format!(
                "Added {devices}. A device needs the node and the network above."
            ));
        }
        Command::List => {
            let devices = edge_devices(&node).await?;
            let row = |it: &DeviceInfo| {
                let via = it.via.map(|node| node.short()).unwrap_or_default();
                vec![it.device.short(), via, presence(it.online).into(), label_text(&it.labels)]
            };
            let rows: Vec<_> = devices.iter().map(row).collect();
            out.data(&devices, || out::table(&["DEVICE", "NODE", "STATE", "LABELS"], &rows))?;
        }
        Command::Remove { key } => {
            let devices = edge_devices(&node).await?;
            let device =
                DeviceNames::new(&devices).find(&key, devices.iter().map(|it| it.device))?;
            call(&node, RemoveEdgeDevice { device }).await?;
            out.data(&json!({ "device": device }), String::new)?;
            out.print_message(format!("The edge device {} is removed.", device.short()));
        }
    }
    Ok(Exit::Success)
}

async fn edge_devices(node: &impl NodeApi) -> Result<Vec<DeviceInfo>, Failure> {
    Ok(call(node, ListDevices {}).await?.into_iter().filter(|it| it.via.is_some()).collect())
}
