//! What the reports say about files that prove less than a reader expects.

#![allow(clippy::unwrap_used)]

#[path = "../../protocol/tests/decoders/command.rs"]
mod command;
#[path = "../../protocol/tests/fixture/mod.rs"]
mod fixture;

use fixture::{disputed, key, network, proven};
use identity::NetworkId;
use offline::verify::{self, Checked, NetworkPins};
use protocol::{Body, Evidence, Receipt};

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
        assert!(text.contains(&format!("FAIL {reason}")) && !text.contains("OK agreed"), "{text}");
    }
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
    assert!(words(&steps).contains("?? agreed: 2 further tasks"), "{}", steps.text());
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
