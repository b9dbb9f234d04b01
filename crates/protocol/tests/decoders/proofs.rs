//! Specimens of the files of `polity proof`. Owner 1 has the nodes 101 to 103, and owner 2 has 104.

use identity::{Digest, NetworkId, SecretKey, Signed, canonical};
use objects::{Cid, Codec};
use protocol::{
    Certificate, Founder, Genesis, Header, Height, MembershipProof, NodeRecord, OwnerRecord,
    PROOF_RULES, Params, Roster, Time,
    catalog::{Entry, Record, RecordNumber},
    kv::{self, Consistency, Refresh},
    merkle::{self, Inclusion},
    proofs::{
        CatalogPath, CatalogStatement, ChallengeAnswer, ChallengePath, DataCommitment, Freshness,
        KeyPath, KeyProof, LogProof, LogRange, LogReply, LogRequest, LogStatement, NameProof,
        PossessionProof, ProofFile, ProvenMembers, Refreshed, TablePath, TriePath,
    },
};

pub(crate) const CHALLENGE: Digest = Digest([7; 32]);

pub(crate) fn key(n: u8) -> SecretKey {
    SecretKey::from_seed([n; 32])
}

/// Its only validator is node 101.
fn genesis() -> Genesis {
    let founder = |(owner, node): (u8, u8)| {
        let addresses = vec![format!("/ip4/127.0.0.1/udp/{node}/quic-v1")];
        let founder = Founder { node: key(node).public(), name: format!("lab{owner}"), addresses };
        Signed::new(founder, NetworkId::FOUNDING, &key(owner))
    };
    let founders = [(1, 101), (2, 104)].map(founder).into();
    Genesis::found("proofs".into(), Time(1_000), founders, 1, Params::default())
        .expect("the founders are valid")
}

pub(crate) fn network() -> NetworkId {
    genesis().network()
}

fn members() -> ProvenMembers {
    let (owner, mut roster) = (key(1).public(), Roster::default());
    let name = "lab1".into();
    roster.set_owner(
        owner,
        OwnerRecord { name, sponsor: None, seconds: Default::default(), barred: None },
    );
    let nodes = [102, 103].map(|n| key(n).public());
    nodes.iter().for_each(|node| roster.set_node(*node, NodeRecord { owner, since: Height(1) }));
    let header = Header {
        height: Height(9),
        proposer: Some(key(101).public()),
        beacon_proof: vec![5; 80],
        rules: Some(PROOF_RULES),
        members_root: Some(MembershipProof::root(&roster, Height(9))),
        ..Header::of_genesis(&genesis(), Digest([4; 32]))
    };
    let payload = header.digest();
    let mut certificate =
        Certificate { epoch: 0, view: 9, parent_view: 8, payload, signatures: Vec::new() };
    let signature = key(101).sign(&certificate.signing_bytes(network()));
    certificate.signatures.push((0, signature));
    let mut membership =
        MembershipProof::prove(&roster, &header, &nodes.into()).expect("the header lists them");
    membership.block = Some(Box::new((header, certificate)));
    ProvenMembers { genesis: genesis(), hand_overs: Vec::new(), membership: Some(membership) }
}

pub(crate) fn record() -> Record {
    let cid = Some(Cid::of(Codec::Raw, b"weather"));
    Record {
        owner: key(1).public(),
        name: "weather/2013".parse().expect("a valid name"),
        version: Some("1.2.0".parse().expect("a valid version")),
        number: RecordNumber::at(Time(2_000)),
        holder: None,
        entry: Some(Entry { cid, tags: ["raw".into()].into(), ..Entry::default() }),
    }
}

/// The proof of node 104 for a record that `writer` signs.
pub(crate) fn name_proof(record: Record, writer: u8) -> NameProof {
    let record = Signed::new(record, network(), &key(writer));
    let id = CatalogPath::record_id(&canonical::encode(&record));
    let siblings = vec![(0..15).map(|n| Digest([n; 32])).collect()];
    let path = CatalogPath { siblings, leaf: vec![id, Digest([0xff; 32])] };
    let root = path.root(&id).expect("the leaf has the record");
    let statement =
        CatalogStatement { root, record: id, time: Time(5_000), challenge: Some(CHALLENGE) };
    let statement = Signed::new(statement, network(), &key(104));
    NameProof { members: members(), record, path, statement }
}

/// A proof of the entries 4 to 6, which `signers` sign.
pub(crate) fn log_proof(voters: &[u8], signers: &[u8]) -> LogProof {
    let digests = vec![Digest([4; 32]), Digest([5; 32]), Digest([6; 32])];
    let mut voters: Vec<_> = voters.iter().map(|n| key(*n).public()).collect();
    voters.sort_unstable();
    let (head, challenge) = (LogRange::chain(&digests), Some(CHALLENGE));
    let range = LogRange { cluster: Digest([3; 32]), voters, first: 4, last: 6, head, challenge };
    let sign = |n: &u8| {
        let statement = LogStatement { range: range.clone(), time: Time(1_000 * u64::from(*n)) };
        Signed::new(statement, network(), &key(*n))
    };
    let mut statements: Vec<_> = signers.iter().map(sign).collect();
    statements.sort_by_key(|statement| statement.by);
    LogProof { members: members(), digests, statements }
}

/// A proof that `run/limit` of owner 1 is 0.7, below a prefix of this consistency.
pub(crate) fn key_proof(consistency: Consistency) -> KeyProof {
    let name: protocol::catalog::Name = "run/limit".parse().expect("a valid name");
    let leaves = [canonical::encode(&("run/", consistency))];
    let inclusion = Inclusion { index: 0, size: 1, path: Vec::new() };
    let entry = kv::Entry { key: name.clone(), version: 4, value: Some("0.7".into()), write: None };
    let mut children = [Some(Digest([1; 32])); 16];
    children[usize::from(kv::Entry::path("run/limit").0[0] >> 4)] = None;
    let table = TablePath {
        entry: Some(entry),
        entries: TriePath { branches: vec![children], neighbour: None },
        prefix: Some(("run/".into(), consistency, inclusion)),
        prefixes_root: merkle::root(leaves),
        rest: Digest([2; 32]),
    };
    let answer =
        ChallengeAnswer { node: key(101).public(), challenge: CHALLENGE, salt: Digest([3; 32]) };
    let refresh = Refresh { issued: Time(2_000), nonce: answer.nonce() };
    let refreshed = Refreshed { refresh, height: Height(9) };
    let answered = ChallengePath { answer, refreshed, refreshes: TriePath::default() };
    let path = KeyPath {
        owner: key(1).public(),
        key: name,
        table: Some(table),
        owners: TriePath::default(),
        outcomes_root: Digest([4; 32]),
        freshness: Freshness::Answered(Box::new(answered)),
        rest_root: Digest([5; 32]),
        checkpoint: Some(Digest([6; 32])),
    };
    let block = members().membership.and_then(|it| it.block).expect("the members have a block");
    let (header, mut certificate) = *block;
    let header = Header { state_root: path.state_root().expect("the parts fit"), ..header };
    certificate.payload = header.digest();
    certificate.signatures = vec![(0, key(101).sign(&certificate.signing_bytes(network())))];
    let members = ProvenMembers { genesis: genesis(), hand_overs: Vec::new(), membership: None };
    KeyProof { members, header, certificate, path }
}

/// One file of each kind. Those about possession only have the right form.
pub(crate) fn files() -> [ProofFile; 5] {
    let commitment = DataCommitment { size_bytes: 3, points: vec![8; 32] };
    let (id, response) = (commitment.id(), vec![9; 96]);
    [
        ProofFile::Name(Box::new(name_proof(record(), 102))),
        ProofFile::Log(Box::new(log_proof(&[101, 102, 103], &[101, 103]))),
        ProofFile::Commitment(commitment),
        ProofFile::Possession(PossessionProof { commitment: id, challenge: CHALLENGE, response }),
        ProofFile::Key(Box::new(key_proof(Consistency::Ledger))),
    ]
}

pub(crate) fn log_messages() -> (LogRequest, LogReply) {
    let LogProof { digests, mut statements, .. } = log_proof(&[101], &[101]);
    let reply = LogReply::Signed { statement: Box::new(statements.remove(0)), digests };
    (LogRequest { first: 4, last: 6, challenge: Some(CHALLENGE) }, reply)
}
