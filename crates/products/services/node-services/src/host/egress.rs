//! Connects a box to the hosts that its order allows and the operator does not deny.

use super::life::PreparedInstance;
use crate::wire::as_stream;
use anyhow::{Context, anyhow};
use protocol::{port::Stream, printable, service::NetworkRule};
use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4, UdpSocket},
    time::Duration,
};
use tokio::{net::TcpStream, time::timeout};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a box gets no connection.
pub(super) enum DialError {
    Forbidden(String),
    Failed(anyhow::Error),
}

/// A destination that programs reach without a proxy, because the node listens at its address in the box.
pub(super) struct Direct {
    pub(super) host: String,
    pub(super) address: SocketAddrV4,
}

impl PreparedInstance {
    /// The rules with one host and one port. A name gets a loopback address.
    pub(super) fn direct_destinations(&self) -> Vec<Direct> {
        let mut names = Vec::new();
        let direct = |rule: &NetworkRule| match rule {
            NetworkRule::Host(name, Some(port)) if !name.contains('*') => {
                names.extend((!names.contains(name)).then(|| name.clone()));
                let number = u8::try_from(names.iter().position(|it| it == name)? + 1).ok()?;
                Some(Direct {
                    host: name.clone(),
                    address: SocketAddrV4::new(Ipv4Addr::new(127, 0, 1, number), *port),
                })
            }
            NetworkRule::Addresses(range, Some(port)) => match range.single()? {
                IpAddr::V4(ip) => {
                    Some(Direct { host: ip.to_string(), address: SocketAddrV4::new(ip, *port) })
                }
                IpAddr::V6(_) => None,
            },
            _ => None,
        };
        // The program could not listen at a port that the node has taken.
        let is_free =
            |it: &Direct| self.service.slots.values().all(|slot| slot.port != it.address.port());
        self.allowance.networks.iter().filter_map(direct).filter(is_free).collect()
    }

    pub(super) async fn dial(&self, host: &str, port: u16) -> Result<Stream, DialError> {
        let shown = format!("{}:{port}", printable(host, 255));
        let forbid = |reason: String| {
            self.hosted.note(None, reason.clone());
            DialError::Forbidden(reason)
        };
        // Before any lookup, which would itself carry data out.
        if !NetworkRule::destination(host, port).is_ok_and(|rule| self.allowance.allows(&rule)) {
            return Err(forbid(format!(
                "it asked for {shown}, which --allow-network does not name"
            )));
        }
        let found = timeout(
            CONNECT_TIMEOUT,
            tokio::net::lookup_host((host.trim_matches(['[', ']']), port)),
        )
        .await;
        let found = found.context("it takes too long").and_then(|it| Ok(it?));
        let found: Vec<_> = found
            .map_err(|error| DialError::Failed(anyhow!("{shown} has no address: {error}")))?
            .collect();
        let allowed: Vec<SocketAddr> =
            found.into_iter().filter(|address| !self.is_denied(address.ip())).collect();
        if allowed.is_empty() {
            return Err(forbid(format!(
                "it asked for {shown}, which the operator of its node denies"
            )));
        }
        let connect = async {
            let stream = timeout(CONNECT_TIMEOUT, TcpStream::connect(&allowed[..])).await??;
            stream.set_nodelay(true)?;
            anyhow::Ok(as_stream(stream))
        };
        connect.await.map_err(|error| DialError::Failed(anyhow!("{shown}: {error}")))
    }

    fn is_denied(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        // Only an address of this machine can be bound.
        let is_here = UdpSocket::bind((address, 0)).is_ok();
        self.services.config.denies(address, is_here, self.services.is_own(self.hosted.id.owner))
    }
}

impl From<DialError> for anyhow::Error {
    fn from(error: DialError) -> Self {
        match error {
            DialError::Forbidden(reason) => anyhow!(reason),
            DialError::Failed(error) => error,
        }
    }
}
