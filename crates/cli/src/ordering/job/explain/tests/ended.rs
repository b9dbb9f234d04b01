//! Tests of explanations of tasks and jobs that have ended.

use super::*;

#[test]
fn an_ended_task_says_why_it_was_accepted_or_not() {
    let outcome = OutcomeDigest(Digest([1; 32]));
    let decided = DisputeState::Decided { outcome, height: Some(Height(8)), refuted: vec![key(2)] };
    let end = TaskState::Final { end: End::Exit(0), height: Height(9), decided: true };
    let facts = [
        "Final by decision of the validators in block 9 (exit 0).",
        "The validators found in block 8 wrong results from …",
    ];
    check(
        &explain_task(&detail(end, Some(decided)), &nodes()),
        &facts,
        Some("polity ledger evidence"),
    );
    let failed = TaskState::Final { end: End::Exit(3), height: Height(9), decided: false };
    check(&explain_task(&detail(failed, None), &nodes()), &["exit 3"], Some("polity job logs"));
    let undecided = DisputeState::Undecided { height: None };
    let ends = [
        (NotAgreed::Undecided, Some(undecided), "could not decide", Some("polity job get")),
        (NotAgreed::Expired, None, "It expired at 1970-01-02T00:00:00Z.", Some("--timeout")),
        (NotAgreed::NoCandidates, None, "of 4 owners 3 are connected", Some("polity up")),
        (NotAgreed::Cancelled, None, "Cancelled.", None),
        (
            NotAgreed::After(JobId(Cid::of(Codec::Raw, b""))),
            None,
            "It waited for job",
            Some("explain"),
        ),
    ];
    for (why, dispute, expected, next) in ends {
        let detail = detail(TaskState::Unsettled { why }, dispute);
        check(&explain_task(&detail, &nodes()), &[expected], next);
    }
}

#[test]
fn an_option_that_raises_the_limit_is_suggested() {
    for (end, next) in [
        (End::OutOfFuel, "--failed --time 30m"),
        (End::OutOfMemory, "--failed --memory 2G"),
        (End::OutputLimit, "--failed --output-limit 256M"),
    ] {
        let state = TaskState::Final { end, height: Height(9), decided: false };
        check(&explain_task(&detail(state, None), &nodes()), &["Final in block 9"], Some(next));
    }
    // The program is to blame, not the nodes.
    let mut detail = detail(TaskState::Unsettled { why: NotAgreed::Poison }, None);
    detail.summary.unsettled = 1;
    let lost =
        |n| ReplicaDetail { no_result: Some(NoResult::WallTime), ..replica(n, ReplicaState::Lost) };
    detail.tasks[0].replicas = vec![lost(1), lost(2)];
    let skip = |n| Skip { node: key(n), reason: SkipReason::NoResult };
    detail.tasks[0].skipped = vec![skip(1), skip(2)];
    let facts = ["Not agreed: it ran longer than its time limit of 10 min."];
    check(&explain_task(&detail, &nodes()), &facts, Some("--failed --time 30m"));
}

#[test]
fn a_result_that_came_too_late_for_the_ledger_is_explained_by_the_time() {
    let mut detail = detail(TaskState::Unsettled { why: NotAgreed::RefusedByLedger }, None);
    detail.times.finished = Some(Time(86_400_001));
    let facts = ["the job ran out of time", "It expired at 1970-01-02T00:00:00Z."];
    check(&explain_task(&detail, &nodes()), &facts, Some("--timeout"));
    // Until the ledger has refused it, the task counts as agreed.
    let mut late = super::detail(TaskState::Agreed { end: End::Exit(0) }, None);
    let order = Job { expires: Time(NOW - 1), ..late.order.payload.clone() };
    late.order = Signed::new(order, NetworkId(Digest([2; 32])), &SecretKey::from_seed([1; 32]));
    let facts = ["but the job expired at 1970-01-01T00:16:39Z, before the ledger"];
    check(&explain_task(&late, &nodes()), &facts, Some("--timeout"));
    detail.times.finished = Some(Time(5));
    check(&explain_task(&detail, &nodes()), &["the ledger refused the result"], None);
}

#[test]
fn task_names_are_quoted_in_suggested_commands() {
    let failed = TaskState::Final { end: End::Exit(3), height: Height(9), decided: false };
    let mut detail = detail(failed, None);
    detail.tasks[0].name = "it's b.csv".into();
    let explanation = explain_task(&detail, &nodes());
    assert!(explanation.next.unwrap().ends_with(r" 'it'\''s b.csv'"));
}

#[test]
fn a_finished_job_is_summarised_with_the_command_for_its_results() {
    let ended = |state: TaskState, settled| {
        let mut detail = detail(state, None);
        detail.summary.state = JobState::Finished;
        (detail.summary.settled, detail.summary.unsettled) = (settled, 1 - settled);
        JobFacts::new(&detail, &nodes(), &status()).job()
    };
    let end = |end| TaskState::Final { end, height: Height(9), decided: false };
    let get = Some("polity job get");
    check(&ended(end(End::Exit(0)), 1), &["1 of 1 task final, and all succeeded"], get);
    check(&ended(end(End::Exit(3)), 1), &["1 of them failed"], get);
    let unsettled = |why| TaskState::Unsettled { why };
    check(&ended(unsettled(NotAgreed::Cancelled), 0), &["Cancelled: 0 of 1 task"], get);
    check(&ended(unsettled(NotAgreed::OverBudget), 0), &["1 stopped by the budget"], get);
    check(&ended(unsettled(NotAgreed::Expired), 0), &["0 of 1 task final, 1 not agreed"], get);
}

#[test]
fn a_contested_task_names_the_option_that_kept_the_majority_out() {
    let mut detail = detail(TaskState::Unsettled { why: NotAgreed::Undecided }, None);
    detail.order.payload.terms.needs.owners.extend([key(11), key(12)]);
    let facts = ["the owners of 2 of 4 validators", "not named by --owner"];
    check(&explain_task(&detail, &nodes()), &facts, Some("allow more owners"));
}
