//! Checks that the ledger accuses the demo's lying nodes, and no others.

use crate::local_node::connect;
use api::{EvidenceInfo, NodeApi, SanctionInfo};
use client::{data::DataDir, exit::Exit, failure::Failure};
use identity::{Digest, PublicKey};
use protocol::{Cause, Right};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long the ledger may take to accuse every lying node after the job has finished.
const FINDINGS_TIMEOUT: Duration = Duration::from_secs(30);

/// A node that was configured to lie.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Liar {
    pub(super) node: PublicKey,
    pub(super) owner: PublicKey,
    pub(super) name: String,
}

/// What the ledger recorded about the lying nodes.
#[derive(Debug)]
pub(super) struct Findings {
    pub(super) sanctions: Vec<SanctionInfo>,
    /// For each lying node, the evidence from a verdict.
    pub(super) evidence: Vec<Digest>,
}

/// Waits until the ledger has accused every lying node.
///
/// # Errors
/// The ledger accuses another node, or not all lying ones.
pub(super) async fn wait_for_findings(data: &DataDir, liars: &[Liar]) -> Result<Findings, Failure> {
    let node = connect::node(data)?;
    let until = Instant::now() + FINDINGS_TIMEOUT;
    loop {
        let (sanctions, evidence) = (node.sanctions().await?, node.evidence().await?);
        match check_findings(sanctions, &evidence, liars)? {
            Ok(findings) => return Ok(findings),
            Err(missing) if Instant::now() > until => {
                let message = format!("{missing} lied, but the ledger does not name it");
                return Err(Failure::new(Exit::Unverified, message)
                    .next("give --each more files, so that every liar gets a task"));
            }
            Err(_) => sleep(POLL_INTERVAL).await,
        }
    }
}

/// Compares the ledger's findings with the lying nodes. The inner error is the name of one that is
/// not accused yet.
fn check_findings(
    mut sanctions: Vec<SanctionInfo>,
    evidence: &[EvidenceInfo],
    liars: &[Liar],
) -> Result<Result<Findings, String>, Failure> {
    let innocent = |name: &str| {
        let message = format!("{name} did not lie, but the ledger says that it did");
        Err(Failure::new(Exit::Unverified, message)
            .next("keep the logs of the nodes with 'polity demo --keep', and read them"))
    };
    if let Some(found) = evidence.iter().find(|e| liars.iter().all(|l| l.node != e.finding.node)) {
        return innocent(&found.owner_name);
    }
    if let Some(found) =
        sanctions.iter().find(|s| liars.iter().all(|l| l.owner != s.sanction.owner))
    {
        return innocent(&found.owner_name);
    }
    sanctions.retain(|info| info.sanction.right == Right::Execute);
    let mut files = Vec::new();
    for liar in liars {
        let lost = |s: &&SanctionInfo| s.sanction.owner == liar.owner;
        let by_verdict = |e: &&EvidenceInfo| {
            e.finding.node == liar.node && matches!(e.finding.cause, Cause::Refuted { .. })
        };
        match (sanctions.iter().find(lost), evidence.iter().find(by_verdict)) {
            (Some(_), Some(found)) => files.push(found.id),
            _ => return Ok(Err(liar.name.clone())),
        }
    }
    Ok(Ok(Findings { sanctions, evidence: files }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Cid, Codec};
    use protocol::{Finding, Height, JobId, Sanction, TaskIndex, Time};

    fn liar(n: u8) -> Liar {
        let (node, owner) = (PublicKey([n; 32]), PublicKey([n + 100; 32]));
        Liar { node, owner, name: format!("owner {n}") }
    }

    fn finding(liar: &Liar) -> Finding {
        let job = JobId(Cid::of(Codec::DagCbor, b"job"));
        let cause = Cause::Refuted { job, task: TaskIndex(u32::from(liar.node.0[0])) };
        let tx = Digest([1; 32]);
        let (node, owner) = (liar.node, liar.owner);
        Finding { node, owner, cause, tx, height: Height(1), time: Time(1) }
    }

    fn sanction(liar: &Liar) -> SanctionInfo {
        let finding = finding(liar);
        let (owner, right) = (liar.owner, finding.cause.right());
        let until = Time(9);
        let sanction = Sanction { owner, right, finding, strike: 1, until, released: None };
        SanctionInfo::of(sanction, liar.name.clone())
    }

    fn evidence(liar: &Liar) -> EvidenceInfo {
        EvidenceInfo::of(finding(liar), liar.name.clone()).unwrap()
    }

    #[test]
    fn exactly_the_lying_nodes_must_be_accused() {
        let (one, two) = (liar(1), liar(2));
        let both = [one.clone(), two.clone()];
        let all = vec![evidence(&one), evidence(&two)];
        let findings =
            check_findings(vec![sanction(&one), sanction(&two)], &all, &both).unwrap().unwrap();
        assert_eq!(findings.evidence, [all[0].id, all[1].id]);
        let less = check_findings(vec![sanction(&one)], &all[..1], &both).unwrap();
        assert_eq!(less.unwrap_err(), "owner 2");
        let unsanctioned = check_findings(vec![sanction(&one)], &all, &both).unwrap();
        assert_eq!(unsanctioned.unwrap_err(), "owner 2");
        for liars in [&both[..1], &[]] {
            let failure = check_findings(vec![sanction(&two)], &[], liars).unwrap_err();
            assert_eq!(failure.exit, Exit::Unverified, "somebody honest is sanctioned");
            assert!(
                check_findings(Vec::new(), &all[1..], liars).is_err(),
                "somebody honest is accused"
            );
        }
        assert!(check_findings(Vec::new(), &[], &[]).unwrap().is_ok());
    }
}
