//! The reports on proofs that nodes sign: a key, a name, and a range of a cluster's log.

use super::{ProofReport, escaped_row};
use crate::{
    text,
    verify::{
        NetworkPins,
        breaks::{self, Break},
        network_lines,
        owners::OwnerNames,
        row,
    },
};
use identity::Digest;
use protocol::{
    Time, Warning,
    kv::Consistency,
    proofs::{CheckedMembers, InvalidProof, KeyProof, LogProof, NameProof, ProvenMembers},
};
use serde_json::{Value, json};

const MEMBERSHIP: &str = "that a node was still a member when it signed";
const SIGNERS_CLOCK: &str = "the signer's clock";

pub(super) fn check_key(
    proof: &KeyProof,
    challenge: Option<Digest>,
    pins: &NetworkPins,
) -> Result<ProofReport, InvalidProof> {
    let (pin, pinned_by) = pins.choose(proof.members.genesis.network());
    let (members, consistency) = proof.verify(pin, challenge)?;
    let KeyProof { header, certificate, path, .. } = proof;
    let names = names_in(&proof.members);
    let version = path.entry().map_or(0, |entry| entry.version);
    let bytes = path.entry().and_then(|entry| entry.value.as_deref());
    let value = bytes.and_then(|bytes| std::str::from_utf8(bytes).ok());
    let base64 = bytes.filter(|_| value.is_none()).map(|bytes| data_encoding::BASE64.encode(bytes));
    let mut rows =
        vec![escaped_row("Key", &format!("{} of {}", path.key, names.owner(&path.owner)))];
    rows.extend(value.map(|value| escaped_row("Value", value)));
    rows.extend(base64.as_deref().map(|value| row("Base64", value)));
    let state = if bytes.is_some() { "had this value" } else { "was absent" };
    let signers = text::plural(certificate.signatures.len(), "validator");
    rows.extend([
        row("Version", &version.to_string()),
        // A proof of absence holds for any bytes as the owner, also for some with the same short
        // form.
        row("Owner", &path.owner.to_string()),
        row("Proven", &format!("this {consistency} key {state} after block {}", header.height.0)),
        row("Word of", &format!("a quorum: {signers} signed that block")),
    ]);
    let json = json!({
        "kind": "key", "owner": path.owner, "owner_name": names.name(&path.owner), "key": path.key,
        "present": bytes.is_some(), "value": value, "base64": base64, "version": version,
        "consistency": consistency, "height": header.height, "block": header.digest(),
    });
    let mut not_proven = vec![
        "what the key held before that block, or holds now",
        "that a value is true: the owner can write anything",
        "anything, if a quorum of the signers lies, also after others have replaced them",
    ];
    if consistency == Consistency::Hybrid {
        not_proven.push("that no node has a provisional write of this key");
    }
    let signing =
        Signing { file: &proof.members, members, pinned_by, time: header.time, challenge };
    Ok(signing.report("the validators' clocks", rows, json, not_proven))
}

pub(super) fn check_name(
    proof: &NameProof,
    challenge: Option<Digest>,
    pins: &NetworkPins,
) -> Result<ProofReport, InvalidProof> {
    let (pin, pinned_by) = pins.choose(proof.members.genesis.network());
    let (members, signer_owner) = proof.verify(pin, challenge)?;
    let (record, statement) = (&proof.record.payload, &proof.statement.payload);
    let (names, entry) = (names_in(&proof.members), record.entry.clone().unwrap_or_default());
    let version = record.version.as_ref().map(|it| format!("@{it}")).unwrap_or_default();
    let content = entry.cid.map_or_else(|| "no content".into(), |cid| cid.to_string());
    let (writer, signer, written) = (proof.record.by, proof.statement.by, record.number.time());
    let mut rows = vec![
        escaped_row("Name", &format!("{}{version} of {}", record.name, names.owner(&record.owner))),
        row("Content", &content),
        row("Type", entry.entry_type.as_str()),
    ];
    let tags = entry.tags.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
    for (label, value) in [("Tags", &tags), ("Metadata", &entry.metadata)] {
        rows.extend((!value.is_empty()).then(|| escaped_row(label, value)));
    }
    let (set, by) = (text::format_time(written), names.node(&signer, &signer_owner));
    rows.extend([
        row("Set", &format!("{set}, by the clock of the owner's node …{}", writer.short())),
        row(
            "Proven",
            "a node of the owner signed this entry, and one node had it as the current one",
        ),
        escaped_row("Word of", &format!("that node alone: {by}")),
    ]);
    let json = json!({
        "kind": "name", "owner": record.owner, "owner_name": names.name(&record.owner),
        "name": record.name, "version": record.version, "cid": entry.cid, "type": entry.entry_type,
        "tags": entry.tags, "metadata": serde_json::from_str::<Value>(&entry.metadata).ok(),
        "writer": writer, "written": written,
        "signer": signer, "signer_owner": signer_owner, "root": statement.root,
    });
    let not_proven = vec![
        "that other nodes had the same entry, or that it has not changed since: names are not on \
         the ledger",
        "that this is the highest version of the name",
        "that anybody has the content",
        MEMBERSHIP,
    ];
    let signing =
        Signing { file: &proof.members, members, pinned_by, time: statement.time, challenge };
    Ok(signing.report(SIGNERS_CLOCK, rows, json, not_proven))
}

pub(super) fn check_log(
    proof: &LogProof,
    challenge: Option<Digest>,
    pins: &NetworkPins,
) -> Result<ProofReport, InvalidProof> {
    let (pin, pinned_by) = pins.choose(proof.members.genesis.network());
    let (members, range, owner) = proof.verify(pin, challenge)?;
    let names = names_in(&proof.members);
    let signers: Vec<_> = proof.statements.iter().map(|statement| statement.by).collect();
    let short: Vec<_> = signers.iter().map(|node| format!("…{}", node.short())).collect();
    let by = format!(
        "{} alone, through {} of {}: {}",
        names.owner(&owner),
        signers.len(),
        text::plural(range.voters.len(), "voter"),
        short.join(", ")
    );
    let rows = vec![
        row("Cluster", &range.cluster.to_string()),
        row("Entries", &format!("{}..{}; --json lists their digests", range.first, range.last)),
        row("Chain", &range.head.to_string()),
        row("Proven", "a majority of the voters each found these digests in its own confirmed log"),
        escaped_row("Word of", &by),
    ];
    let json = json!({
        "kind": "log", "cluster": range.cluster, "owner": owner, "owner_name": names.name(&owner),
        "first": range.first, "last": range.last, "head": range.head, "digests": proof.digests,
        "voters": range.voters, "signers": signers,
    });
    let not_proven = vec![
        "what the entries say: the file has only their digests",
        "that the owner is honest: its machines can sign any log and any list of voters, but two \
         proofs of one cluster with different digests for an entry show the lie",
        MEMBERSHIP,
    ];
    let time = proof.statements.iter().map(|it| it.payload.time).min().unwrap_or_default();
    let signing = Signing { file: &proof.members, members, pinned_by, time, challenge };
    Ok(signing.report(SIGNERS_CLOCK, rows, json, not_proven))
}

fn names_in(members: &ProvenMembers) -> OwnerNames {
    OwnerNames::of(&members.genesis, members.membership.as_ref(), &[])
}

/// In which network and when a valid proof was signed.
struct Signing<'a> {
    file: &'a ProvenMembers,
    members: CheckedMembers,
    pinned_by: Option<String>,
    time: Time,
    /// The verifier's challenge, which the proof answers.
    challenge: Option<Digest>,
}

impl Signing<'_> {
    /// Completes the parts of a report that depend on the kind of proof.
    fn report(
        self,
        clock: &str,
        mut rows: Vec<String>,
        mut json: Value,
        mut not_proven: Vec<&'static str>,
    ) -> ProofReport {
        let Self { file, members, pinned_by, time, challenge } = self;
        let breaks = breaks::of(&file.genesis, &file.hand_overs);
        let fresh = if challenge.is_some() { ", and after you chose your challenge" } else { "" };
        let when = text::format_time(time);
        rows.push(row("As of", &format!("{when} by {clock}{fresh}")));
        rows.extend(network_lines("Made in", members.network, pinned_by.as_deref()));
        rows.extend(breaks.iter().map(Break::row));
        let warns = |warning| members.warnings.contains(&warning);
        let limits = [
            (challenge.is_none(), "that the proof is recent: for that, use --challenge"),
            (
                file.membership.is_some() && warns(Warning::NoFaultTolerance),
                "whose nodes these are, if a validator lies: the validators were too few to outvote it",
            ),
            (warns(Warning::Recovered), breaks::NOT_PROVEN),
        ];
        not_proven.extend(limits.into_iter().filter(|limit| limit.0).map(|limit| limit.1));
        json["network"] = json!(members.network);
        json["pinned_by"] = json!(pinned_by);
        json["time"] = json!(time);
        json["challenge"] = json!(challenge);
        json["warnings"] = json!(members.warnings);
        json["recoveries"] = json!(breaks);
        let caveats = breaks.iter().map(Break::caveat).collect();
        ProofReport { rows, json, not_proven, caveats, is_unpinned: pinned_by.is_none() }
    }
}
