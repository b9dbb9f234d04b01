//! Puts a judgement into the types of the API, for a real node and for a simulated one.

use api::{ApiError, Code, OwnerTrust, TrustChange, TrustInfo};
use identity::PublicKey;
use protocol::{
    DAY_MS, OwnerRecord, Roster,
    trust::{Level, Opinion, OwnerAssessment, Subject},
};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};
use trust::Judge;

/// Ten years. A longer block is one without an end.
const MAX_BLOCK_MS: u64 = 3_650 * DAY_MS;

/// `opinions` are those of `me`.
pub fn summary(judge: &Judge, roster: &Roster, me: PublicKey, opinions: Vec<Opinion>) -> TrustInfo {
    let row = |(&owner, record): (&PublicKey, &OwnerRecord)| {
        let assessment = judge.assess(&owner).filter(|_| !roster.is_expelled(&owner))?;
        let suspicion = assessment.points();
        let OwnerAssessment { status, strikes, reputation, .. } = assessment;
        Some(OwnerTrust {
            owner,
            name: record.name.clone(),
            is_own: owner == me,
            status,
            suspicion,
            strikes,
            reputation,
        })
    };
    let mut owners: Vec<_> = roster.owners().filter_map(row).collect();
    owners.sort_by_cached_key(|it| (Reverse(it.status.level), it.name.clone()));
    let levels = roster.nodes().map(|(node, _)| (*node, judge.judgement(node).level));
    let mut nodes: BTreeMap<_, _> = levels.collect();
    let count_parties = |highest: Level| {
        let usable = nodes.iter().filter(|(_, level)| **level <= highest);
        let parties: BTreeSet<_> = usable.map(|(node, _)| roster.party_of_node(node)).collect();
        u32::try_from(parties.len()).unwrap_or(u32::MAX)
    };
    let (parties, usable_parties) = (count_parties(Level::Banned), count_parties(Level::Observed));
    nodes.retain(|_, level| *level != Level::Normal);
    let warnings = shortage(parties, usable_parties).into_iter().collect();
    TrustInfo { owners, nodes, boot: BTreeMap::new(), opinions, parties, usable_parties, warnings }
}

fn shortage(parties: u32, usable: u32) -> Option<String> {
    let consequence = match usable {
        _ if usable == parties => return None,
        0 | 1 => "Jobs that compare results wait until you unblock an owner",
        2 => "Jobs that compare results wait whenever one of them is away",
        _ => return None,
    };
    Some(format!("Only {usable} of {parties} parties can run your tasks. {consequence}."))
}

/// # Errors
/// If the network has no such owner.
pub fn assess(judge: &Judge, owner: &PublicKey) -> Result<OwnerAssessment, ApiError> {
    judge.assess(owner).ok_or_else(|| unknown("owner", owner))
}

/// # Errors
/// Why `me` cannot make this change.
pub fn check_change(change: &TrustChange, roster: &Roster, me: PublicKey) -> Result<(), ApiError> {
    use TrustChange::{Block, Set, Unblock};
    match *change {
        Set { grade: None, .. } | Set { subject: Subject::Service(_), .. } => Ok(()),
        Set { subject: Subject::Node(node), .. } => {
            roster.node(&node).map(drop).ok_or_else(|| unknown("node", &node))
        }
        Set { subject: Subject::Owner(owner), .. } | Block { owner, .. } if owner == me => {
            Err(ApiError::new(Code::Refused, "you cannot grade or block yourself")
                .next("to keep tasks off one of your machines: polity node cordon NODE"))
        }
        Block { for_ms: Some(ms), .. } if !(1..=MAX_BLOCK_MS).contains(&ms) => {
            Err(ApiError::new(Code::Refused, "a block lasts from 1 ms to ten years")
                .next("leave the duration out for a block without an end"))
        }
        Set { subject: Subject::Owner(owner), .. } | Block { owner, .. } | Unblock { owner } => {
            roster.owner(&owner).map(drop).ok_or_else(|| unknown("owner", &owner))
        }
    }
}

fn unknown(kind: &str, key: &PublicKey) -> ApiError {
    ApiError::new(Code::NotFound, format!("the network has no {kind} {key}"))
        .next("see its members with: polity node list")
}
