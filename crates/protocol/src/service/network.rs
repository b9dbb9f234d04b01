//! What a service may reach beyond its node, its parent and its children.

use crate::{Error, encoding::as_text, printable};
use core::net::IpAddr;
use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// Without a port a rule allows all ports.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum NetworkRule {
    /// `example.org`, `*.example.org:443`, or `*` for every name and address.
    Host(String, Option<u16>),
    /// `192.0.2.7:5432`, `10.0.0.0/8` or `[2001:db8::/32]:443`.
    Addresses(AddressRange, Option<u16>),
    /// A name without a dot and a port: the services that offer this network.
    Offered(String),
}

/// A CIDR range. An IPv4 address counts as its IPv4-mapped IPv6 form.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct AddressRange {
    first: IpAddr,
    bits: u32,
}

fn number_of(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_ipv6_mapped().to_bits(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

impl AddressRange {
    pub fn contains(&self, address: IpAddr) -> bool {
        (number_of(self.first) ^ number_of(address)).leading_zeros() >= self.bits
    }

    /// The address, if the range has only one.
    pub fn single(&self) -> Option<IpAddr> {
        (self.bits == 128).then_some(self.first)
    }
}

impl FromStr for AddressRange {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let parse = || {
            let (first, bits) =
                text.split_once('/').map_or((text, None), |(it, bits)| (it, Some(bits)));
            let first: IpAddr = first.parse().ok()?;
            let skipped = if first.is_ipv4() { 96 } else { 0 };
            let bits =
                bits.map_or(Some(128), |bits| Some(skipped + u32::from(bits.parse::<u8>().ok()?)))?;
            (bits <= 128).then_some(Self { first, bits })
        };
        parse().ok_or_else(|| {
            Error::invalid(
                "network",
                format!("'{}' is not a range such as 10.0.0.0/8", printable(text, 80)),
            )
        })
    }
}

impl fmt::Display for AddressRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.bits {
            128 => write!(f, "{}", self.first),
            bits => {
                write!(f, "{}/{}", self.first, bits - if self.first.is_ipv4() { 96 } else { 0 })
            }
        }
    }
}

impl NetworkRule {
    /// The rule for exactly this destination, whose host is a name or an address.
    ///
    /// # Errors
    /// If the host is neither.
    pub fn destination(host: &str, port: u16) -> Result<Self, Error> {
        match format!("{host}:{port}").parse()? {
            _ if host.contains(['*', '/']) => Err(invalid(host)),
            rule => Ok(rule),
        }
    }

    /// Whether this rule allows all that another one does.
    pub fn covers(&self, other: &Self) -> bool {
        let has_port = |own: &Option<u16>, other| own.is_none() || own == other;
        match (self, other) {
            (Self::Host(own, port), Self::Host(name, other)) => {
                let has_name = own.strip_prefix('*').map_or(own == name, |end| name.ends_with(end));
                has_name && has_port(port, other)
            }
            (Self::Host(own, port), Self::Addresses(_, other)) => {
                own == "*" && has_port(port, other)
            }
            (Self::Addresses(own, port), Self::Addresses(range, other)) => {
                own.bits <= range.bits && own.contains(range.first) && has_port(port, other)
            }
            (Self::Offered(own), Self::Offered(name)) => own == name,
            _ => false,
        }
    }
}

fn invalid(text: &str) -> Error {
    let reason = format!(
        "'{}' is not one of HOST, HOST:PORT, *.DOMAIN, 10.0.0.0/8, or the name of an offered \
         network",
        printable(text, 80)
    );
    Error::invalid("network", reason)
}

impl FromStr for NetworkRule {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        if let Ok(range) = text.parse() {
            return Ok(Self::Addresses(range, None));
        }
        let (host, port) = match text.rsplit_once(':') {
            Some((host, port)) => {
                (host, Some(port.parse().ok().filter(|it| *it > 0).ok_or_else(|| invalid(text))?))
            }
            None => (text, None),
        };
        if let Ok(range) =
            host.strip_prefix('[').and_then(|it| it.strip_suffix(']')).unwrap_or(host).parse()
        {
            return Ok(Self::Addresses(range, port));
        }
        if port.is_none() && super::check_name(host).is_ok() {
            return Ok(Self::Offered(host.into()));
        }
        let is_label = |label: &str| {
            (1..64).contains(&label.len())
                && label.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_".contains(&it))
        };
        let is_name =
            host.len() < 254 && host.strip_prefix("*.").unwrap_or(host).split('.').all(is_label);
        (is_name || host == "*")
            .then(|| Self::Host(host.to_ascii_lowercase(), port))
            .ok_or_else(|| invalid(text))
    }
}

impl fmt::Display for NetworkRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Host(name, None) | Self::Offered(name) => f.write_str(name),
            Self::Host(name, Some(port)) => write!(f, "{name}:{port}"),
            Self::Addresses(range, None) => write!(f, "{range}"),
            Self::Addresses(range, Some(port)) if range.first.is_ipv4() => {
                write!(f, "{range}:{port}")
            }
            Self::Addresses(range, Some(port)) => write!(f, "[{range}]:{port}"),
        }
    }
}

as_text!(NetworkRule, AddressRange);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_covers_only_what_it_names() {
        for (rule, inside, outside) in [
            ("example.org:443", "example.org:443", "example.org:80"),
            ("example.org", "EXAMPLE.org:1", "www.example.org:1"),
            ("*.example.org", "*.a.example.org:1", "badexample.org:1"),
            ("*:443", "192.0.2.1:443", "*"),
            ("*", "[2001:db8::1]:1", "bitcoin"),
            ("10.0.0.0/8", "[::ffff:10.1.2.3]:80", "10.0.0.0/7"),
            ("[2001:db8::/32]:53", "[2001:db8::1]:53", "[2001:db9::1]:53"),
            ("bitcoin", "bitcoin", "bitcoin:80"),
        ] {
            let [parsed, inside, outside] =
                [rule, inside, outside].map(|it| it.parse::<NetworkRule>().unwrap());
            assert!(parsed.covers(&inside) && !parsed.covers(&outside), "{rule}");
            assert_eq!(parsed.to_string(), rule);
        }
        for text in ["", "a..b", "a.b:0", "http://a.b", "a.*.b", "10.0.0.0/33", "a b"] {
            assert!(text.parse::<NetworkRule>().is_err(), "{text}");
        }
        assert!(NetworkRule::destination("*.example.org", 1).is_err());
    }
}
