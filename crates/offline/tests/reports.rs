//! What the reports say about files that prove less than a reader expects.

#[path = "../../protocol/tests/decoders/command.rs"]
mod command;

use crate::fixture;
use fixture::{
    disputed, key, network, proven, segments,
    witnessed::{self, TRUE_FUEL, computed, confirmed_by},
};
use identity::NetworkId;
use offline::verify::{self, Checked, NetworkPins, Review, Summary, Verdict};
use protocol::{
    Body, Evidence, Receipt, Witnesses,
    draw::{Skip, SkipReason},
};

fn check_file(bytes: &[u8], network: NetworkId) -> Checked {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("file.polity");
    std::fs::write(&path, bytes).unwrap();
    verify::check_at(&path, None, &NetworkPins::one(network, "the test")).unwrap()
}

fn check(body: Body) -> Checked {
    check_file(&Receipt::seal(body, network(), &key(101)).encode(), network())
}

/// The report without its line breaks and indents.
fn words(checked: &Checked) -> String {
    checked.text().split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn steps_that_nothing_final_covers_fail() {
    for (reason, body) in proven::without_finality() {
        let checked = check(body);
        let text = words(&checked);
        assert_eq!(checked.exit().code(), 123, "{text}");
        assert_eq!(checked.json()["holds"], false);
        assert_eq!(Summary::of(&checked, &Review::default()).unwrap().verdict, Verdict::Failed);
        assert!(text.contains(&format!("FAIL {reason}")) && !text.contains("OK agreed"), "{text}");
    }
}

#[test]
fn an_unfinished_task_counts_as_one_without_a_result() {
    let none = check(segments::body(&segments::GENUINE[..1]));
    assert_eq!(none.exit().code(), 123);
    assert_eq!(none.json()["holds"], false);
    assert_eq!(Summary::of(&none, &Review::default()).unwrap().verdict, Verdict::Failed);
    assert!(words(&none).contains("FAIL no task has finished"), "{}", none.text());

    let one = check(segments::body(&segments::GENUINE[..2]));
    assert_eq!(one.exit().code(), 0);
    assert!(one.unsuccessful_tasks().unwrap().contains("unfinished"));
}

#[test]
fn the_older_form_verifies_and_says_what_it_cannot_prove() {
    let (old, new) = (check(fixture::body()), check(proven::body()));
    for checked in [&old, &new] {
        assert_eq!((checked.exit().code(), checked.caveats().len()), (0, 0));
        assert!(words(checked).contains("owner 5 ("));
    }
    for limit in ["that the invited owners are members", "any member could do that"] {
        assert!(words(&old).contains(limit) && !words(&new).contains(limit), "{limit}");
    }
    let steps = check(proven::vouched_steps());
    assert_eq!((steps.exit().code(), steps.caveats().len()), (0, 1));
    assert!(words(&steps).contains("?? agreed: 2 more tasks"), "{}", steps.text());
}

#[test]
fn every_kind_of_file_names_a_break_also_in_the_headline() {
    let job = Body { hand_overs: vec![proven::recovery()], ..proven::body() };
    let evidence = Evidence {
        hand_overs: vec![proven::recovery()],
        vouchers: Vec::new(),
        membership: Some(proven::membership()),
        ..disputed::evidence_of_verdict()
    };
    let mut command = command::receipt();
    let of_command =
        proven::recovery_with(command::block(9, &[]).header, &command.genesis.validators);
    command.hand_overs.push(of_command.clone());
    for (checked, hand_over) in [
        (check(job), proven::recovery()),
        (check_file(&evidence.encode(), network()), proven::recovery()),
        (check_file(&command.encode(), command::network()), of_command),
    ] {
        let (id, text) = (hand_over.recovery().unwrap().id().to_string(), words(&checked));
        assert!(text.contains("BREAK") && text.contains(&id), "{text}");
        assert_eq!(checked.json()["recoveries"][0]["id"], id);
        assert!(checked.caveats()[0].contains(&id));
    }
}

#[test]
fn a_genesis_file_keeps_the_exit_code_but_pins_nothing() {
    let checked = check(proven::body());
    for has_genesis_file in [false, true] {
        let summary =
            Summary::of(&checked, &Review { has_genesis_file, ..Review::default() }).unwrap();
        assert_eq!((summary.verdict, summary.exit.code()), (Verdict::Agreed, 0));
        let headline = summary.overview(false).headline;
        assert_eq!(headline.contains("anybody may have founded"), has_genesis_file);
    }
}

/// For a reviewer who gives these keys, and perhaps the network's hash.
fn summary_of(receipt: &Receipt, witnesses: &Witnesses, has_hash: bool, keys: &[u8]) -> Summary {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("file.polity");
    std::fs::write(&path, receipt.encode()).unwrap();
    std::fs::write(dir.path().join(Witnesses::FILE_NAME), witnesses.encode()).unwrap();
    let pins =
        if has_hash { NetworkPins::one(network(), "the test") } else { NetworkPins::default() };
    let checked = verify::check_at(&path, None, &pins).unwrap();
    let owners = keys.iter().map(|pin| key(*pin).public()).collect();
    Summary::of(&checked, &Review { owners, ..Review::default() }).unwrap()
}

fn of_author() -> Receipt {
    computed(101, TRUE_FUEL, |_| {})
}

fn doubts(summary: &Summary) -> String {
    summary.overview(true).doubts.join(" ")
}

#[test]
fn neither_an_unknown_network_nor_a_temporary_node_speaks_for_a_pinned_owner() {
    // Only the ledger gives node 106 to owner 1.
    let invited = computed(106, TRUE_FUEL, |_| {});
    let body = Body { membership: Some(proven::temporary_membership()), ..invited.body.clone() };
    let temporary = Receipt::seal(body, network(), &key(101));
    for (receipt, has_hash, pin, expected) in [
        (&of_author(), false, 1, (0, false)),
        (&invited, false, 1, (1, true)),
        (&invited, false, 106, (0, false)),
        (&invited, true, 1, (0, false)),
        (&temporary, true, 1, (0, true)),
        (&Receipt::seal(proven::body(), network(), &key(101)), false, 3, (1, true)),
    ] {
        let summary = summary_of(receipt, &confirmed_by(&[]), has_hash, &[pin]);
        assert_eq!((summary.exit.code(), doubts(&summary).contains("Nothing proves")), expected);
    }
}

#[test]
fn one_pinned_liar_does_not_vouch_for_an_invented_network() {
    let with = |keys: &[u8]| {
        let summary = summary_of(&of_author(), &confirmed_by(&[102, 103]), false, keys);
        (summary.verdict, summary.exit.code())
    };
    assert_eq!(with(&[2, 7, 8]), (Verdict::Agreed, 1));
    assert_eq!(with(&[2]), (Verdict::Agreed, 0));
    assert_eq!(with(&[1, 2, 3, 7, 8]), (Verdict::Witnessed, 0));
}

#[test]
fn dissent_is_a_doubt_until_a_majority_has_witnessed_the_result() {
    let with = |confirming: &[u8], keys: &[u8]| {
        let mut file = confirmed_by(confirming);
        file.receipts.push(computed(104, 7, |_| {}));
        let summary = summary_of(&of_author(), &file, true, keys);
        (summary.overview(false).headline, doubts(&summary).contains("4\" got different results"))
    };
    let (headline, is_doubt) = with(&[102], &[]);
    assert!(headline.starts_with("AGREED") && is_doubt, "{headline}");
    let (headline, is_doubt) = with(&[102, 103], &[]);
    let expected = r#"WITNESSED by "owner 1" (the author), "owner 2" and "owner 3""#;
    assert!(headline.starts_with(expected) && !is_doubt, "{headline}");
    assert!(with(&[102, 103], &[4]).1, "the reviewer trusts the dissenter");
}

#[test]
fn refuting_and_forged_witnesses_fail() {
    for (reason, file) in witnessed::failing_witnesses() {
        let summary = summary_of(&of_author(), &file, true, &[]);
        assert_eq!((summary.verdict, summary.exit.code()), (Verdict::Failed, 123), "{reason}");
        assert!(doubts(&summary).contains(reason), "{reason} in {}", summary.text());
    }
}

#[test]
fn the_keys_of_nodes_clear_the_doubt_about_a_network_that_one_owner_controlled() {
    let mut file = confirmed_by(&[102]);
    file.members.hand_overs = vec![witnessed::hand_over_to(&[101, 102, 106])];
    file.members.membership = Some(proven::membership());
    let with = |keys: &[u8]| summary_of(&computed(106, TRUE_FUEL, |_| {}), &file, true, keys);
    assert!(doubts(&with(&[1, 2])).contains("its node's key"));
    assert!(with(&[]).overview(true).text().contains(&key(106).public().to_string()));
    assert_eq!(with(&[106, 102]).verdict, Verdict::Witnessed);
}

#[test]
fn a_majority_and_a_contested_task_name_both_sides() {
    for (body, line, verdict) in [
        (witnessed::majority(&[101, 102, 103]), "MAJORITY 2.csv: the owners", Verdict::Witnessed),
        (witnessed::contested(), "CONTESTED 2.csv: no result has a majority", Verdict::Agreed),
    ] {
        let checked = check(body);
        let text = words(&checked);
        assert!(text.contains(line) && text.matches("result …").count() == 2, "{text}");
        assert!(text.contains("a receipt cannot show whether audits took place"), "{text}");
        let overview = Summary::of(&checked, &Review::default()).unwrap().overview(true);
        assert_eq!(overview.verdict, verdict);
        assert!(overview.text().contains("Some results were disputed by"));
    }
}

#[test]
fn a_sealed_job_with_skipped_candidates_is_not_called_drawn() {
    let mut body = computed(102, TRUE_FUEL, |job| job.placement = protocol::Placement::Sealed).body;
    let mut agreements = body.parts.remove(0).agreements;
    agreements.tasks[0].skipped.push(Skip { node: key(103).public(), reason: SkipReason::Offline });
    let text = words(&check(Body { parts: vec![fixture::part_with(agreements)], ..body }));
    assert!(text.contains("passed over 1 candidate, so it could choose them"), "{text}");
}

#[test]
fn witnesses_of_other_tasks_are_reported() {
    let mut file = confirmed_by(&[]);
    file.receipts.push(computed(102, TRUE_FUEL, |job| job.seed = identity::Digest([77; 32])));
    for (file, is_unused) in [(file, true), (confirmed_by(&[102]), false)] {
        let summary = summary_of(&of_author(), &file, true, &[]);
        assert_eq!(doubts(&summary).contains("adds no witness"), is_unused);
    }
}

#[test]
fn a_shared_address_is_a_doubt_that_changes_no_verdict_and_cannot_be_removed() {
    let sealed = |body| Receipt::seal(body, network(), &key(101));
    let summary = |body| summary_of(&sealed(body), &confirmed_by(&[]), true, &[]);
    let apart = summary(witnessed::majority(&[101, 102, 103]));
    let shared = summary(witnessed::colocated([102, 103]));
    assert_eq!((shared.verdict, shared.exit.code()), (apart.verdict, apart.exit.code()));
    assert!(doubts(&shared).contains("shared an address"), "{}", shared.text());
    assert!(!doubts(&apart).contains("shared an address"));

    let mut stripped = sealed(witnessed::colocated([102, 103]));
    stripped.body.colocated.clear();
    assert!(stripped.verify(Some(network())).is_err());
    for pair in [[102, 102], [102, 9]] {
        assert!(sealed(witnessed::colocated(pair)).verify(Some(network())).is_err(), "{pair:?}");
    }
}
