//! Linux tasks that the owners of validators have repeated: when they are confirmed, and when not.

use super::{
    lent::{expect_words, run},
    project::{Project, WITNESSES},
};
use crate::fixture::{
    self,
    lent::{Lent, OTHER_RESULT, RESULT},
    witnessed,
};
use offline::verify::Verdict;
use protocol::{Genesis, Kind, Params, Receipt, Time, Witnesses};

const LABS: &str = "o/.polity/labs.polity";

/// The author's own run, and a receipt of each node with its `fit.csv`.
fn repeated_by(answers: &[(u8, &'static str)]) -> Project {
    let mut own = Lent::by(Kind::Linux, &[101]);
    own.job.terms.borrows = false;
    let project = run(own);
    let checked = project.check_step();
    let signed = &checked.valid_receipts()[0].receipt.body;
    let receipt = |(node, content): &(u8, &str)| {
        let mut lent = Lent::by(Kind::Linux, &[*node]);
        lent.table = signed.table.clone();
        (lent.job.program, lent.job.seed) =
            (signed.order.payload.program, signed.order.payload.seed);
        lent.change_outcome = match *content {
            RESULT => |outcome| outcome.outputs[1].cid = super::project::cid("another log"),
            _ => |outcome| outcome.outputs[0].cid = super::project::cid(OTHER_RESULT),
        };
        Receipt::seal(lent.body(), fixture::network(), &fixture::key(101))
    };
    let receipts = answers.iter().map(receipt).collect();
    project.write(LABS, Witnesses { receipts, ..witnessed::confirmed_by(&[]) }.encode());
    project
}

#[test]
fn most_labs_confirm_a_task_whatever_its_logs_are() {
    let project = repeated_by(&[(102, RESULT), (103, RESULT)]);
    let words = ["CONFIRMED by labs", "at least once", "hash must not come from the author"];
    assert_eq!(project.expect(0, &words).verdict, Verdict::Confirmed);
    assert_eq!(repeated_by(&[(102, RESULT)]).expect(0, &[]).verdict, Verdict::Agreed);
    assert_eq!(repeated_by(&[]).expect(0, &[]).verdict, Verdict::AuthorOnly);
    let lent = run(Lent::by(Kind::Linux, WITNESSES));
    assert_eq!(lent.expect(0, &["CONFIRMED by labs"]).verdict, Verdict::Confirmed);
}

#[test]
fn labs_confirm_only_under_the_conditions_of_witnesses() {
    type Change = fn(&mut Project);
    let cases: [(Change, u8, &str); 4] = [
        (|it| it.is_pinned = false, 1, "anybody may have founded this network"),
        (|it| it.review.has_genesis_file = true, 0, "anybody may have founded this network"),
        (|it| it.review.min_epoch = 1, 0, "do not show the validators of epoch 1"),
        (
            |it| {
                it.trust(super::confirmations::public(1));
                it.is_pinned = true;
            },
            0,
            "add --trust-labs",
        ),
    ];
    for (change, exit, words) in cases {
        let mut project = repeated_by(&[(102, RESULT), (103, RESULT)]);
        change(&mut project);
        assert_eq!(project.expect(exit, &[words]).verdict, Verdict::Agreed, "{words}");
    }
    let mut project = repeated_by(&[(102, RESULT), (103, RESULT)]);
    project.is_pinned = false;
    project.review.owners = [1, 2, 3].map(|owner| fixture::key(owner).public()).into();
    assert_eq!(project.expect(0, &["whose keys you gave"]).verdict, Verdict::Confirmed);
}

#[test]
fn a_difference_is_shown_and_fails_nothing() {
    let outvoted = repeated_by(&[(102, RESULT), (103, RESULT), (104, OTHER_RESULT)]);
    let shown = "owner 4 got a different result for a: it differs in fit.csv.";
    expect_words(&outvoted.details(), &["CONFIRMED by labs", shown], &["did not repeat"]);
    let denied = repeated_by(&[(102, OTHER_RESULT), (103, OTHER_RESULT), (104, OTHER_RESULT)]);
    let words = ["ONLY ITS AUTHOR", "tasks did not repeat", "refutes nobody"];
    assert_eq!(denied.expect(0, &words).verdict, Verdict::AuthorOnly);
}

#[test]
fn the_signers_of_another_network_have_no_seats_among_the_labs() {
    let mut project = run(Lent::by(Kind::Linux, WITNESSES));
    let founders = fixture::genesis().founders;
    let mut labs = witnessed::confirmed_by(&[]);
    labs.members.genesis =
        Genesis::found("labs".into(), Time(1_000), founders, 4, Params::default()).unwrap();
    project.write(LABS, labs.encode());
    project.is_pinned = false;
    project.review.owners = [2, 3, 4].map(|owner| fixture::key(owner).public()).into();
    assert_eq!(project.expect(0, &[]).verdict, Verdict::AuthorOnly);
}

#[test]
fn a_file_of_labs_must_be_valid_and_have_only_linux_jobs() {
    let project = repeated_by(&[]);
    project.write(LABS, witnessed::confirmed_by(&[102]).encode());
    project.expect(123, &["labs.polity", "not a Linux job"]);
    project.write(LABS, "damaged");
    project.expect(123, &["labs.polity"]);
}
