//! Encodes the lines of text with which people found or join a network, recover their key, or pass
//! on a right.
//!
//! A line consists of a word for its kind, `1` for the version, and base32 text (RFC 4648, lower
//! case, no padding). The text encodes canonical DAG-CBOR and the first four bytes of its SHA-256,
//! which distinguish an incompletely copied line from an invalid one. Upper case is accepted, too.

use data_encoding::BASE32_NOPAD;
use identity::{Digest, NetworkId, PublicKey, SecretKey, Signed, canonical};
use protocol::{
    Founder, Genesis, Invitation,
    fleet::{GrantChain, HolderProof},
    limits,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::DeserializeOwned};
use std::{fmt, str::FromStr};
use zeroize::{Zeroize, Zeroizing};

const CHECK_BYTES: usize = 4;

/// Why a line is not accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LineError {
    /// The text does not begin with the prefix of the line.
    #[error("this is not a {noun}: it should begin with {prefix}")]
    Prefix {
        /// The name of the expected line.
        noun: &'static str,
        /// The prefix of the expected line.
        prefix: &'static str,
    },
    /// Characters are missing or changed.
    #[error("the {0} was not copied completely; copy it again, as one line")]
    Damaged(&'static str),
    /// The line is complete, but its content is invalid.
    #[error("the {noun} is invalid: {reason}")]
    Wrong {
        /// The name of the expected line.
        noun: &'static str,
        reason: String,
    },
}

/// The name and the prefix of a kind of line.
struct LineKind {
    noun: &'static str,
    prefix: &'static str,
}

const FOUNDING: LineKind = LineKind { noun: "founding line", prefix: "polityfound1" };
const JOIN: LineKind = LineKind { noun: "join line", prefix: "polityjoin1" };
const RECOVERY: LineKind = LineKind { noun: "recovery line", prefix: "polityrecover1" };
const GRANT: LineKind = LineKind { noun: "grant", prefix: "politygrant1" };
const TOKEN: LineKind = LineKind { noun: "token of a grant", prefix: "politytoken1" };

impl LineKind {
    fn write<T: Serialize>(&self, value: &T) -> String {
        let mut bytes = Zeroizing::new(canonical::encode(value));
        let check = Digest::plain(&bytes);
        bytes.extend(&check.as_bytes()[..CHECK_BYTES]);
        format!("{}{}", self.prefix, BASE32_NOPAD.encode(&bytes).to_ascii_lowercase())
    }

    fn read<T: Serialize + DeserializeOwned>(&self, text: &str) -> Result<T, LineError> {
        let damaged = || LineError::Damaged(self.noun);
        let rest = text
            .trim()
            .split_at_checked(self.prefix.len())
            .filter(|(prefix, _)| prefix.eq_ignore_ascii_case(self.prefix))
            .map(|(_, rest)| rest)
            .ok_or(LineError::Prefix { noun: self.noun, prefix: self.prefix })?;
        if rest.len() > 2 * limits::GENESIS_BYTES {
            return Err(damaged());
        }
        let bytes = BASE32_NOPAD
            .decode(rest.to_ascii_uppercase().as_bytes())
            .map(Zeroizing::new)
            .map_err(|_| damaged())?;
        let at = bytes.len().checked_sub(CHECK_BYTES).ok_or_else(damaged)?;
        let (content, check) = bytes.split_at(at);
        if Digest::plain(content).as_bytes()[..CHECK_BYTES] != *check {
            return Err(damaged());
        }
        canonical::decode(content, 2 * limits::GENESIS_BYTES).map_err(|e| self.wrong(e))
    }

    fn wrong(&self, reason: impl ToString) -> LineError {
        LineError::Wrong { noun: self.noun, reason: reason.to_string() }
    }
}

/// The line that a founding owner gives to the person who writes the genesis. It contains no
/// secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundingLine(pub Signed<Founder>);

impl fmt::Display for FoundingLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&FOUNDING.write(&self.0))
    }
}

impl FromStr for FoundingLine {
    type Err = LineError;
    fn from_str(text: &str) -> Result<Self, LineError> {
        let founder: Signed<Founder> = FOUNDING.read(text)?;
        founder.check(NetworkId::FOUNDING).map_err(|e| FOUNDING.wrong(e))?;
        Ok(Self(founder))
    }
}

/// The secret half of an owner's recovery key. Any person who has the line can take over the owner.
#[derive(Clone)]
pub struct RecoveryLine(pub SecretKey);

impl fmt::Display for RecoveryLine {
    /// Writes the whole line, including its secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut seed = Digest(*self.0.seed());
        let text = Zeroizing::new(RECOVERY.write(&seed));
        seed.0.zeroize();
        f.write_str(&text)
    }
}

impl FromStr for RecoveryLine {
    type Err = LineError;
    fn from_str(text: &str) -> Result<Self, LineError> {
        let mut seed: Digest = RECOVERY.read(text)?;
        let key = SecretKey::from_seed(seed.0);
        seed.0.zeroize();
        Ok(Self(key))
    }
}

/// A grant as its holder receives it. It contains no secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GrantLine {
    /// For a holder without a node.
    pub genesis: Genesis,
    pub chain: GrantChain,
}

impl fmt::Display for GrantLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&GRANT.write(self))
    }
}

impl FromStr for GrantLine {
    type Err = LineError;

    fn from_str(text: &str) -> Result<Self, LineError> {
        let line: Self = GRANT.read(text)?;
        let genesis = Genesis::decode(&line.genesis.encode()).map_err(|e| GRANT.wrong(e))?;
        line.chain.check(genesis.network()).map_err(|e| GRANT.wrong(e))?;
        Ok(line)
    }
}

/// The token with which the holder of a grant calls a node's API. It is a secret.
#[derive(Clone)]
pub struct GrantToken(pub Signed<HolderProof>);

impl fmt::Display for GrantToken {
    /// Writes the whole token.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Zeroizing::new(TOKEN.write(&self.0)))
    }
}

impl FromStr for GrantToken {
    type Err = LineError;

    fn from_str(text: &str) -> Result<Self, LineError> {
        TOKEN.read(text).map(Self)
    }
}

/// A node that a new node can contact first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KnownPeer {
    pub node: PublicKey,
    /// Its addresses as multiaddr texts.
    pub addresses: Vec<String>,
}

/// The line with which a new node joins a network. It contains a secret: any person who has the
/// line can join, once.
#[derive(Clone)]
pub struct JoinLine {
    pub genesis: Genesis,
    /// The sponsor's invitation of the key below.
    pub invitation: Signed<Invitation>,
    /// The secret key that the invitation names. It can be used once.
    pub key: SecretKey,
    /// Some nodes that are online now.
    pub peers: Vec<KnownPeer>,
    /// The ids of the recoveries that the inviter's ledger has gone through. The new node follows
    /// them.
    pub recoveries: Vec<Digest>,
}

/// The encoded form of a [`JoinLine`].
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct JoinBytes {
    genesis: Genesis,
    invitation: Signed<Invitation>,
    seed: Digest,
    peers: Vec<KnownPeer>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    recoveries: Vec<Digest>,
}

impl fmt::Display for JoinLine {
    /// Writes the whole line, including its secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = JoinBytes {
            genesis: self.genesis.clone(),
            invitation: self.invitation.clone(),
            seed: Digest(*self.key.seed()),
            peers: self.peers.clone(),
            recoveries: self.recoveries.clone(),
        };
        let text = Zeroizing::new(JOIN.write(&bytes));
        bytes.seed.0.zeroize();
        f.write_str(&text)
    }
}

impl fmt::Debug for JoinLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JoinLine")
            .field("network", &self.genesis.network())
            .field("invitation", &self.invitation.payload)
            .finish_non_exhaustive()
    }
}

impl FromStr for JoinLine {
    type Err = LineError;
    fn from_str(text: &str) -> Result<Self, LineError> {
        let mut bytes: JoinBytes = JOIN.read(text)?;
        let key = SecretKey::from_seed(bytes.seed.0);
        bytes.seed.0.zeroize();
        // Decoding the genesis again checks its content.
        let genesis = Genesis::decode(&bytes.genesis.encode()).map_err(|e| JOIN.wrong(e))?;
        bytes.invitation.check(genesis.network()).map_err(|e| JOIN.wrong(e))?;
        if bytes.invitation.payload.key != key.public() {
            return Err(JOIN.wrong("the one-time key belongs to another invitation"));
        }
        let many = |peer: &KnownPeer| {
            peer.addresses.len() > 8 || peer.addresses.iter().any(|a| a.len() > 256)
        };
        if bytes.peers.len() > 16 || bytes.peers.iter().any(many) {
            return Err(JOIN.wrong("it names too many peers or addresses"));
        }
        let JoinBytes { invitation, peers, recoveries, .. } = bytes;
        Ok(Self { genesis, invitation, key, peers, recoveries })
    }
}

impl Serialize for JoinLine {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for JoinLine {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        Zeroizing::new(String::deserialize(d)?).parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(feature = "schema")]
impl schemars::JsonSchema for JoinLine {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "JoinLine".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({
            "type": "string",
            "description": "A line with which a node joins: the input of polity up --join.",
            "pattern": r"^polityjoin1",
        })
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use objects::{Cid, Codec};
    use protocol::{InvitationKind, Job, Limits, Params, Placement, Time, Verification};

    pub(crate) fn order() -> Signed<Job> {
        let key = SecretKey::from_seed([1; 32]);
        let network = NetworkId(Digest([2; 32]));
        let job = Job {
            network,
            home: key.public(),
            program: Cid::of(Codec::Raw, b"program"),
            table: Cid::of(Codec::DagCbor, b"table"),
            tasks: 1,
            engine: Digest([5; 32]),
            seed: Digest([3; 32]),
            limits: Limits { fuel: 100_000_000_000, ..Limits::default() },
            placement: Placement::Fast,
            verification: Verification::SINGLE,
            issued: Time(1),
            expires: Time(2),
            nonce: Digest([4; 32]),
            terms: protocol::Scheduling::default(),
            kind: protocol::Kind::Sweep,
            owner: None,
            command: None,
        };
        Signed::new(job, network, &key)
    }

    fn founder() -> Signed<Founder> {
        let founder = Founder {
            node: SecretKey::from_seed([9; 32]).public(),
            name: "lab".into(),
            addresses: vec!["/ip4/192.0.2.1/udp/4001/quic-v1".into()],
        };
        Signed::new(founder, NetworkId::FOUNDING, &SecretKey::from_seed([8; 32]))
    }

    fn join() -> JoinLine {
        let genesis =
            Genesis::found("net".into(), Time(5), vec![founder()], 1, Params::default()).unwrap();
        let key = SecretKey::from_seed([7; 32]);
        let invitation = Invitation {
            kind: InvitationKind::Owner,
            key: key.public(),
            expires: Time(9),
            owner: None,
        };
        let sponsor = SecretKey::from_seed([8; 32]);
        let invitation = Signed::new(invitation, genesis.network(), &sponsor);
        let peers =
            vec![KnownPeer { node: key.public(), addresses: vec!["/ip4/192.0.2.1".into()] }];
        JoinLine { genesis, invitation, key, peers, recoveries: Vec::new() }
    }

    #[test]
    fn a_founding_line_survives_encoding() {
        let line = FoundingLine(founder()).to_string();
        assert!(line.starts_with("polityfound1"), "{line}");
        assert_eq!(format!(" {line}\n").parse::<FoundingLine>(), Ok(FoundingLine(founder())));
    }

    #[test]
    fn a_join_line_survives_encoding_and_hides_its_secret_from_debug() {
        let line = join();
        let back: JoinLine = line.to_string().parse().unwrap();
        assert_eq!(back.genesis, line.genesis);
        assert_eq!(back.invitation, line.invitation);
        assert_eq!(back.key.seed(), line.key.seed());
        assert_eq!(back.peers, line.peers);
        let json = serde_json::to_string(&line).unwrap();
        assert_eq!(serde_json::from_str::<JoinLine>(&json).unwrap().key.seed(), line.key.seed());
        assert!(!format!("{line:?}").contains(&Digest(*line.key.seed()).to_string()));
    }

    #[test]
    fn lines_are_read_in_upper_and_lower_case() {
        let line = FoundingLine(founder()).to_string();
        let first = format!("P{}", &line[1..]);
        for text in [first, line.to_ascii_uppercase()] {
            assert_eq!(text.parse::<FoundingLine>(), Ok(FoundingLine(founder())), "{text}");
        }
        let line = join().to_string().to_ascii_uppercase();
        assert_eq!(line.parse::<JoinLine>().unwrap().invitation, join().invitation);
        // A text with a multi-byte letter at the end of the prefix must not cause a panic.
        assert!(matches!("polityfoundé".parse::<FoundingLine>(), Err(LineError::Prefix { .. })));
    }

    #[test]
    fn every_changed_missing_or_added_character_is_detected() {
        let line = FoundingLine(founder()).to_string();
        for at in 0..line.len() {
            let mut changed = line.clone().into_bytes();
            changed[at] = if changed[at] == b'b' { b'c' } else { b'b' };
            let changed = String::from_utf8(changed).unwrap();
            assert!(changed.parse::<FoundingLine>().is_err(), "changed at {at}");
            assert!(line[..at].parse::<FoundingLine>().is_err(), "cut at {at}");
        }
        assert!(format!("{line}b").parse::<FoundingLine>().is_err());
    }

    #[test]
    fn a_line_of_another_kind_or_with_a_foreign_key_is_refused() {
        let founding = FoundingLine(founder()).to_string();
        assert!(matches!(founding.parse::<JoinLine>(), Err(LineError::Prefix { .. })));
        let mut strange = join();
        strange.key = SecretKey::from_seed([6; 32]);
        assert!(matches!(strange.to_string().parse::<JoinLine>(), Err(LineError::Wrong { .. })));
    }

    #[test]
    fn the_encoding_of_lines_never_changes() {
        let digest = |text: String| Digest::plain(text.as_bytes()).to_string();
        assert_eq!(
            digest(FoundingLine(founder()).to_string()),
            "z4tzbnjpb2qesjwdchyy6hnz6mbegt34wq7w4racekpcjsqsqeta"
        );
        assert_eq!(
            digest(join().to_string()),
            "xn4o5hefzpumyosmmk4pro3pr2b2ddbmdsog543jyadez73y3wha"
        );
    }
}
