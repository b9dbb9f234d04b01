//! Shows the tasks of a job: their number by state, and a table of all or the most interesting
//! ones.

use crate::{ordering::job::explain, terminal::out};
use api::{DisputeState, ReplicaState, TaskDetail, TaskState};
use client::job::runs::short_count;
use client::{job::job_progress, text};
use protocol::{NotAgreed, Time};
use std::{collections::BTreeMap, time::Duration};

/// Up to this many tasks are always listed.
const FEW: usize = 20;
/// The tasks that are listed for each heading, if there are more.
const SOME: usize = 5;
/// The width of a task's name.
const NAME: usize = 20;
/// The width of the remark about a task.
const REMARK: usize = 29;

/// The number of tasks by state, and by how their programs ended.
pub(super) fn counts(tasks: &[TaskDetail]) -> String {
    let mut counts: BTreeMap<(u8, &str), usize> = BTreeMap::new();
    for task in tasks {
        *counts.entry((rank(&task.state), state_text(&task.state))).or_default() += 1;
    }
    let parts: Vec<_> =
        counts.iter().map(|((_, state_text), n)| format!("{n} {state_text}")).collect();
    let mut ends: BTreeMap<String, usize> = BTreeMap::new();
    for task in tasks {
        if let TaskState::Agreed { end } | TaskState::Final { end, .. } = &task.state {
            *ends.entry(end.to_string()).or_default() += 1;
        }
    }
    let ends: Vec<_> = ends.iter().map(|(end, n)| format!("{n} × {end}")).collect();
    let mut summary = parts.join(", ");
    if !ends.is_empty() {
        summary.push_str(&format!("\n{}", ends.join(", ")));
    }
    summary
}

/// A table of all tasks if there are few or `all` is set. Otherwise several short tables of
/// interesting ones.
pub(super) fn show(tasks: &[TaskDetail], job: &str, now: Time, all: bool) -> String {
    if all || tasks.len() <= FEW {
        return table(&tasks.iter().collect::<Vec<_>>(), now);
    }
    let mut shown = String::new();
    let mut part = |title: &str, tasks: &[&TaskDetail]| {
        if !tasks.is_empty() {
            let more = tasks.len().saturating_sub(SOME);
            let more = if more > 0 { format!(" ({more} more)") } else { String::new() };
            let some: Vec<_> = tasks.iter().take(SOME).copied().collect();
            shown.push_str(&format!("{title}{more}:\n{}\n", table(&some, now)));
        }
    };
    let of = |is: &dyn Fn(&TaskDetail) -> bool| -> Vec<&TaskDetail> {
        tasks.iter().filter(|task| is(task)).collect()
    };
    part(
        "Not agreed",
        &of(
            &|task| matches!(&task.state, TaskState::Unsettled { why } if !matches!(why, NotAgreed::Cancelled | NotAgreed::OverBudget)),
        ),
    );
    part(
        "Failed",
        &of(&|task| match task.state {
            TaskState::Agreed { end } | TaskState::Final { end, .. } => !end.is_success(),
            _ => false,
        }),
    );
    part("With different results", &of(&|task| task.dispute.is_some()));
    part(
        "Waiting for nodes",
        &of(&|task| matches!(task.state, TaskState::Waiting { .. }) && task.began.is_some()),
    );
    let mut open = of(&|task| matches!(task.state, TaskState::Running));
    open.sort_by_key(|task| task.began);
    part("Running, the oldest first", &open);
    let mut slow = of(&|task| took_ms(task).is_some());
    slow.sort_by_key(|task| std::cmp::Reverse(took_ms(task)));
    if slow.is_empty() {
        slow = of(&|task| task.fuel.is_some());
        slow.sort_by_key(|task| std::cmp::Reverse(task.fuel));
        part("Most work", &slow);
    } else {
        part("Slowest", &slow);
    }
    shown.push_str(&format!("List all tasks with: polity job describe {job} --tasks\n"));
    shown
}

fn table(tasks: &[&TaskDetail], now: Time) -> String {
    let mut head = vec!["TASK", "STATE", "TOOK", "FUEL", "SEGMENT", ""];
    let mut rows: Vec<_> = tasks.iter().map(|task| row(task, now)).collect();
    // Columns without any value are left out.
    for column in [4, 3, 2] {
        if rows.iter().all(|row| row[column].is_empty()) {
            head.remove(column);
            rows.iter_mut().for_each(|row| drop(row.remove(column)));
        }
    }
    out::table(&head, &rows)
}

fn row(task: &TaskDetail, now: Time) -> Vec<String> {
    let running = matches!(task.state, TaskState::Running | TaskState::Disputed);
    let so_far = task.began.filter(|_| running).map(|began| now.since_ms(began));
    let took = took_ms(task).or(so_far).map(|ms| text::format_duration(Duration::from_millis(ms)));
    vec![
        text::truncate_middle(&task.name, NAME),
        state_text(&task.state).into(),
        took.unwrap_or_default(),
        task.fuel.map(short_count).unwrap_or_default(),
        task.segment.map(|number| number.to_string()).unwrap_or_default(),
        text::truncate(&remark(task), REMARK - task.segment.map_or(0, |_| "SEGMENT  ".len())),
    ]
}

/// The time from the first replica to the agreement.
fn took_ms(task: &TaskDetail) -> Option<u64> {
    Some(task.agreed?.since_ms(task.began?))
}

fn remark(task: &TaskDetail) -> String {
    if let Some(DisputeState::Decided { refuted, .. }) = &task.dispute {
        let nodes: Vec<_> = refuted.iter().map(|node| format!("…{}", node.short())).collect();
        return format!("wrong result from {}", nodes.join(" "));
    }
    let answered = |task: &TaskDetail| {
        let states = task.replicas.iter().map(|replica| replica.state);
        states.filter(|s| matches!(s, ReplicaState::Committed | ReplicaState::Revealed)).count()
    };
    match &task.state {
        TaskState::Waiting { why } => why.clone(),
        TaskState::Running => format!("{} of {} answered", answered(task), active_replicas(task)),
        TaskState::Disputed if explain::gets_no_verdict(task) => {
            "the owners of the validators run it again".into()
        }
        TaskState::Disputed => "the validators run it again".into(),
        TaskState::Agreed { end } => end.to_string(),
        TaskState::Final { end, height, decided } => {
            let how = if *decided { "verdict: " } else { "" };
            format!("{how}{end}, block {height}")
        }
        TaskState::Unsettled { why } => {
            let why = job_progress::reason_text(why);
            why.strip_prefix("not agreed: ").unwrap_or(why).into()
        }
    }
}

fn active_replicas(task: &TaskDetail) -> usize {
    let states = task.replicas.iter().map(|replica| replica.state);
    states.filter(|s| !matches!(s, ReplicaState::Lost | ReplicaState::Refuted)).count()
}

fn state_text(state: &TaskState) -> &'static str {
    match state {
        TaskState::Waiting { .. } => "waiting",
        TaskState::Running => "running",
        TaskState::Disputed => "disputed",
        TaskState::Agreed { .. } => "agreed",
        TaskState::Final { .. } => "final",
        TaskState::Unsettled { why: NotAgreed::OverBudget } => "stopped",
        TaskState::Unsettled { why: NotAgreed::Unfinished } => "unfinished",
        TaskState::Unsettled { .. } => "not agreed",
    }
}

fn rank(state: &TaskState) -> u8 {
    match state {
        TaskState::Final { .. } => 0,
        TaskState::Agreed { .. } => 1,
        TaskState::Running => 2,
        TaskState::Waiting { .. } => 3,
        TaskState::Disputed => 4,
        TaskState::Unsettled { .. } => 5,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::{End, Height, TaskIndex};

    fn task(n: u32, state: TaskState) -> TaskDetail {
        TaskDetail {
            task: TaskIndex(n),
            name: format!("{}.csv", "long name ".repeat(n as usize % 7)),
            state,
            replicas: Vec::new(),
            skipped: Vec::new(),
            segment: None,
            awaited: Vec::new(),
            retry: None,
            began: Some(Time(1_000)),
            agreed: Some(Time(1_000 + u64::from(n))),
            fuel: Some(1_234_567),
            dispute: None,
        }
    }

    fn many() -> Vec<TaskDetail> {
        let end = |n: u32| if n.is_multiple_of(50) { End::Exit(3) } else { End::Exit(0) };
        let state = |n: u32| match n % 5 {
            0 => TaskState::Final { end: end(n), height: Height(9), decided: false },
            1 => TaskState::Running,
            2 => TaskState::Waiting { why: "too few nodes of different owners".into() },
            3 => TaskState::Agreed { end: End::Exit(0) },
            _ => TaskState::Unsettled { why: NotAgreed::NoCandidates },
        };
        (0..100).map(|n| task(n, state(n))).collect()
    }

    #[test]
    fn of_many_tasks_only_interesting_ones_are_shown() {
        let (tasks, now) = (many(), Time(5_000));
        let shown = show(&tasks, "abcd1234", now, false);
        assert!(shown.lines().count() < 60, "{shown}");
        assert!(shown.contains("Not agreed (15 more):") && shown.contains("Failed"), "{shown}");
        assert!(shown.contains("Slowest") && shown.contains("--tasks"), "{shown}");
        let all = show(&tasks, "abcd1234", now, true);
        assert_eq!(all.lines().count(), 101);
        for line in shown.lines().chain(all.lines()) {
            assert!(line.chars().count() <= 80, "{line}");
        }
        assert_eq!(
            counts(&tasks),
            "20 final, 20 agreed, 20 running, 20 waiting, 20 not agreed\n38 × exit 0, 2 × exit 3"
        );
    }

    #[test]
    fn tasks_that_a_budget_stopped_are_counted_as_stopped() {
        let stopped = task(0, TaskState::Unsettled { why: NotAgreed::OverBudget });
        assert_eq!(counts(&[stopped]), "1 stopped");
    }

    #[test]
    fn large_counts_are_abbreviated() {
        let all = [999, 1_000, 1_234_567, u64::MAX].map(short_count);
        assert_eq!(all, ["999", "1.0k", "1.2M", "18446.7P"]);
    }
}
