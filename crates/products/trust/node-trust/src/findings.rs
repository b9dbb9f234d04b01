//! Chooses the ledger's findings that prove a lie of the owner itself.

use ledger::Ledger;
use protocol::{Cause, Finding, Height, Sanction, Time};
use trust::Input;

/// `updated` is a height from which accusations had to show their job, if this node knows one.
pub(crate) fn standing(ledger: &Ledger, updated: Option<Height>) -> Input {
    let counts = |finding: &Finding| {
        let owned_until = ledger.ownership(&finding.node).map(|(_, until)| until);
        is_own_lie(finding, owned_until, updated)
    };
    let kept = ledger.findings().iter().filter(|it| counts(it)).cloned().collect();
    let sanctions: Vec<_> =
        ledger.sanctions().iter().filter(|it| counts(&it.finding)).cloned().collect();
    Input::Standing { findings: with_dropped(kept, &sanctions), sanctions }
}

/// Adds the findings that only their sanctions still hold. The ledger keeps only its latest
/// findings, so a liar could otherwise push out its strikes with further lies.
fn with_dropped(kept: Vec<Finding>, sanctions: &[Sanction]) -> Vec<Finding> {
    let is_dropped = |it: &&Finding| {
        kept.first().is_none_or(|first| it.height <= first.height && !kept.contains(it))
    };
    let mut all: Vec<_> =
        sanctions.iter().map(|it| &it.finding).filter(is_dropped).cloned().collect();
    all.extend(kept);
    all
}

fn is_own_lie(finding: &Finding, owned_until: Option<Time>, updated: Option<Height>) -> bool {
    // Under earlier rules, a home could make an honest node contradict itself about a box.
    let is_doubtful = matches!(
        finding.cause,
        Cause::Commits { .. } | Cause::Reveals { .. } | Cause::Opening { .. }
    ) && updated.is_none_or(|height| finding.height < height);
    // The thief of a removed machine can still sign with its key.
    !is_doubtful && owned_until >= Some(finding.time)
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::{Digest, PublicKey};
    use objects::{Cid, Codec};
    use protocol::{Attempt, JobId, Right, TaskIndex};

    #[test]
    fn a_finding_does_not_count_after_a_removal_or_if_an_honest_node_could_get_it() {
        let (job, task) = (JobId(Cid::of(Codec::Raw, b"job")), TaskIndex(0));
        let counts = |until, updated: Option<u64>| {
            [Cause::Refuted { job, task }, Cause::Commits { job, task, attempt: Attempt(0) }].map(
                |cause| {
                    let (node, owner) = (PublicKey([1; 32]), PublicKey([2; 32]));
                    let finding = Finding {
                        node,
                        owner,
                        cause,
                        tx: Digest([3; 32]),
                        height: Height(5),
                        time: Time(50),
                    };
                    is_own_lie(&finding, Some(Time(until)), updated.map(Height))
                },
            )
        };
        assert_eq!(counts(50, Some(5)), [true, true]);
        assert_eq!([counts(50, Some(6)), counts(50, None)], [[true, false]; 2]);
        assert_eq!(counts(49, Some(0)), [false, false]);
    }

    #[test]
    fn a_strike_counts_once_even_if_the_ledger_has_dropped_its_finding() {
        let all = [(1, 0), (2, 1), (2, 2), (3, 3)].map(|(height, view)| Finding {
            node: PublicKey([1; 32]),
            owner: PublicKey([2; 32]),
            cause: Cause::Votes { epoch: 0, view },
            tx: Digest([3; 32]),
            height: Height(height),
            time: Time(height),
        });
        let sanctions = all.clone().map(|finding| Sanction {
            owner: finding.owner,
            right: Right::Execute,
            finding,
            strike: 1,
            until: Time(9),
            released: None,
        });
        for dropped in 0..=all.len() {
            assert_eq!(with_dropped(all[dropped..].to_vec(), &sanctions), all, "{dropped}");
        }
    }
}
