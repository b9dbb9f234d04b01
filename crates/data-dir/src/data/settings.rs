//! The file `settings.json`: the owner's name and the network addresses of the node.

use serde::{Deserialize, Serialize};

/// The content of `settings.json`. Every field has a default; unknown fields are refused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Settings {
    /// The owner's display name, 1 to 64 characters. Default: the name of the user.
    pub name: Option<String>,
    /// Where to listen: multiaddr texts. Default: QUIC and TCP on port 4870 of every interface.
    pub listen: Vec<String>,
    /// Further addresses under which others reach this node: multiaddr texts. Default: none.
    pub announce: Vec<String>,
    /// Peers to dial at the start: multiaddr texts that end in `/p2p/…`. Default: none.
    pub bootstrap: Vec<String>,
    /// The URL of the MQTT broker of the node's edge devices. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mqtt: Option<String>,
}

impl Settings {
    /// The owner's display name.
    pub fn owner_name(&self) -> String {
        let user = || std::env::var("USER").ok().filter(|user| !user.is_empty());
        self.name.clone().or_else(user).unwrap_or_else(|| "owner".into())
    }
}
