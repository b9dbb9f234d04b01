//! Whose services a node runs, and what they may reach.

use protocol::service::AddressRange;
use serde::{Deserialize, Serialize};
use std::net::{IpAddr, Ipv4Addr};

/// `config.example.toml` explains each field.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    pub(crate) accept: Owners,
    pub accept_boxes: Owners,
    pub(crate) deny: Vec<AddressRange>,
    pub(crate) deny_to_others: Vec<AddressRange>,
    pub(crate) disk_bytes_of_others: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Owners {
    All,
    Own,
    None,
}

impl Owners {
    pub fn includes(self, is_own: bool) -> bool {
        self == Self::All || (self == Self::Own && is_own)
    }
}

impl Config {
    /// Whether a box must not reach an address. This machine's addresses count as loopback.
    pub(crate) fn denies(&self, address: IpAddr, is_here: bool, is_own: bool) -> bool {
        let mut ranges = self.deny.iter().chain(self.deny_to_others.iter().filter(|_| !is_own));
        ranges.any(|range| {
            range.contains(address) || (is_here && range.contains(Ipv4Addr::LOCALHOST.into()))
        })
    }
}

impl Default for Config {
    fn default() -> Self {
        let ranges =
            |text: &str| text.split(' ').map(|it| it.parse().expect("it is a range")).collect();
        Self {
            accept: Owners::All,
            accept_boxes: Owners::Own,
            // Blocks loopback, and link-local cloud metadata endpoints.
            deny: ranges("127.0.0.0/8 ::1 169.254.0.0/16 fe80::/10 fd00:ec2::254"),
            deny_to_others: ranges(
                "10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 100.64.0.0/10 fc00::/7",
            ),
            disk_bytes_of_others: 16 << 30,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn by_default_no_box_reaches_this_machine_and_only_own_ones_reach_private_networks() {
        for (address, is_here, to_own, to_others) in [
            ("127.0.0.9", false, true, true),
            ("::1", false, true, true),
            ("169.254.1.1", false, true, true),
            ("192.0.2.1", true, true, true),
            ("192.168.1.1", false, false, true),
            ("fd12::1", false, false, true),
            ("192.0.2.1", false, false, false),
        ] {
            let denies =
                |is_own| Config::default().denies(address.parse().unwrap(), is_here, is_own);
            assert_eq!((denies(true), denies(false)), (to_own, to_others), "{address}");
        }
    }
}
