//! Explains tasks that are running, or that ended with agreement.

use super::{Explanation, JobFacts, capitalized};
use crate::ordering::job::limit_options::{self, ENDLESS_LOOP_ADVICE};
use api::{CoreWait, ReplicaDetail, ReplicaState, TaskDetail, TaskState};
use client::text;
use identity::PublicKey;
use protocol::{End, Height};

impl JobFacts<'_> {
    pub(crate) fn task(&self, task: &TaskDetail) -> Explanation {
        self.tasks(&[task])
    }

    /// Explains a group of tasks with the same explanation.
    pub(super) fn tasks(&self, tasks: &[&TaskDetail]) -> Explanation {
        // Of the running tasks, the one whose replica is due first.
        let due =
            |task: &&&TaskDetail| task.replicas.iter().filter_map(|replica| replica.due).min();
        let task = *tasks.iter().min_by_key(|task| (due(task).is_none(), due(task))).expect("one");
        match &task.state {
            TaskState::Waiting { .. } if !self.detail.after.is_empty() => self.held(),
            TaskState::Waiting { .. } if self.detail.drawn.is_none() => self.waiting_for_draw(),
            TaskState::Waiting { .. } if task.began.is_none() && task.replicas.is_empty() => {
                self.no_node_asked()
            }
            TaskState::Waiting { .. } => self.waiting_for_nodes(task),
            TaskState::Running => self.running_task(task),
            TaskState::Disputed if super::gets_no_verdict(task) => self.waiting_for_majority(task),
            TaskState::Disputed => self.dispute(
                task,
                tasks.len() == 1,
                Explanation::new("Nodes gave different results."),
            ),
            TaskState::Agreed { end } => self.waiting_for_ledger(&end.to_string()),
            TaskState::Final { end, decided, .. } => {
                let explanation = self.settled(tasks, *end, *decided);
                match task.dispute {
                    Some(_) if super::gets_no_verdict(task) => {
                        let sides = format!("polity job get {}", self.id());
                        self.dispute(task, tasks.len() == 1, explanation.or_next(sides))
                    }
                    Some(_) => self.dispute(task, tasks.len() == 1, explanation),
                    None => explanation,
                }
            }
            TaskState::Unsettled { why } => self.unsettled(task, why),
        }
    }

    /// No node has been asked to run the task yet.
    fn no_node_asked(&self) -> Explanation {
        let explanation = Explanation::new("No node was asked yet.");
        if self.detail.summary.paused {
            return explanation.and(Some(self.paused()));
        }
        let begun = self.detail.tasks.iter().any(|task| task.began.is_some());
        match self.why_queued().filter(|_| !begun) {
            Some(place) => explanation.and(Some(place)),
            None => Explanation::new("No node was asked yet: other tasks of this job come first."),
        }
    }

    /// Too few nodes can be asked now.
    fn waiting_for_nodes(&self, task: &TaskDetail) -> Explanation {
        let why = self.impossible_draw().unwrap_or_else(|| self.candidates());
        let mut explanation = Explanation::new("It waits for nodes.").and(Some(why));
        let passed = self.passed_over(task);
        // What nodes answered explains more than which nodes are disconnected.
        if let Some(advice) = passed.as_ref().and_then(|explanation| explanation.next.clone()) {
            explanation.next = Some(advice);
        }
        let after = self.progress_of(task);
        let again = task.retry.map(|at| {
            Explanation::new(format!("The remaining nodes are asked again at {}.", self.until(at)))
        });
        let expires = self.until(self.detail.order.payload.expires);
        let end = Explanation::new(format!("The job expires at {expires}."));
        let explanation =
            explanation.and(after).and(passed).and(self.lost_content()).and(again).and(Some(end));
        match self.admitted_later(task) {
            Some(late) => explanation.and(Some(late)),
            None => explanation,
        }
    }

    /// Nodes that were admitted after the draw cannot be asked.
    fn admitted_later(&self, task: &TaskDetail) -> Option<Explanation> {
        let known = |node: &PublicKey| {
            task.replicas.iter().any(|replica| replica.node == *node)
                || task.skipped.iter().any(|skip| skip.node == *node)
                || task.awaited.contains(node)
        };
        let parties: Vec<_> =
            self.nodes.iter().filter(|node| known(&node.node)).map(|node| node.party).collect();
        let (needs, submitter) =
            (&self.detail.order.payload.terms.needs, &self.detail.summary.submitter);
        let late = self.nodes.iter().filter(|node| {
            needs.excludes_owner(submitter, &node.owner).is_none()
                && node.connected
                && node.barred_until.is_none()
                && !parties.contains(&node.party)
        });
        let is_wanted = |node: &_| !self.is_outsider(node) && self.offer_problem(node).is_none();
        let late: Vec<_> = late.map(|node| node.node).filter(is_wanted).collect();
        (!late.is_empty() && !parties.is_empty()).then(|| {
            let list = self.list(&late);
            Explanation::new(format!("These nodes joined too late to be chosen for it: {list}."))
                .next("submit it again: repeat your command")
        })
    }

    /// Replicas of the task are running, or waiting for their turn.
    fn running_task(&self, task: &TaskDetail) -> Explanation {
        let verification = self.detail.order.payload.verification;
        let assigned = in_state(task, ReplicaState::Assigned);
        let waits = self.detail.placing.core_waits.iter();
        let waits = waits.filter(|wait| assigned.iter().any(|replica| replica.node == wait.node));
        let state = if waits.clone().count() == task.replicas.len().max(1) {
            "is assigned"
        } else {
            "runs"
        };
        let explanation = Explanation::new(format!(
            "It {state} ({verification}): {}.",
            self.required_agreement()
        ));
        let explanation = waits
            .fold(explanation.and(self.progress_of(task)), |explanation, wait| {
                explanation.and(Some(self.core_wait(wait)))
            });
        explanation.and(self.passed_over(task)).and(self.lost_content())
    }

    /// What is ahead of the job's tasks on one node.
    fn core_wait(&self, wait: &CoreWait) -> Explanation {
        let tasks = |count: u32, noun| text::plural(count as usize, noun);
        let verb = if wait.waiting == 1 { "waits" } else { "wait" };
        let node = self.names.node(&wait.node);
        let mut text =
            format!("On {node}, {} of this job {verb} for a core", tasks(wait.waiting, "task"));
        let ahead = [
            (wait.running, "running task", ""),
            (wait.more_urgent, "more urgent task", ""),
            (wait.owner_tasks, "task", " of the machine's owner"),
        ];
        let ahead = ahead.into_iter().filter(|(count, ..)| *count > 0);
        let ahead: Vec<_> = ahead.map(|(count, noun, whose)| tasks(count, noun) + whose).collect();
        if !ahead.is_empty() {
            text += &format!(", behind {}", text::join_with_and(ahead));
        }
        if wait.other_tasks > 0 {
            text += &format!("; other owners have {} there", tasks(wait.other_tasks, "task"));
        }
        Explanation::new(text + ".")
    }

    /// The state of each replica.
    fn progress_of(&self, task: &TaskDetail) -> Option<Explanation> {
        let mut parts = Vec::new();
        let silent = in_state(task, ReplicaState::Assigned);
        if let Some(first) = silent.iter().min_by_key(|replica| replica.due) {
            let since = first.since.map(|at| format!(", asked {} ago", self.ago(at)));
            let due = first.due.map(|at| {
                format!(" (a node without an answer at {} counts as lost)", self.until(at))
            });
            parts.push(format!(
                "no answer yet from {}{}{}",
                self.replica_nodes(&silent),
                since.unwrap_or_default(),
                due.unwrap_or_default(),
            ));
        }
        let committed = in_state(task, ReplicaState::Committed);
        if !committed.is_empty() {
            parts.push(format!(
                "finished, with a result that stays secret until others have theirs: {}",
                self.replica_nodes(&committed)
            ));
        }
        let revealed = in_state(task, ReplicaState::Revealed);
        if !revealed.is_empty() {
            parts.push(format!("results received from {}", self.replica_nodes(&revealed)));
        }
        let (busy, disconnected): (Vec<_>, Vec<_>) =
            task.awaited.iter().copied().partition(|node| self.is_connected(node));
        if !busy.is_empty() {
            let busy = self.list(&busy);
            parts.push(format!("next, when other tasks there have ended: {busy}"));
        }
        if !disconnected.is_empty() {
            parts.push(format!(
                "disconnected a moment ago, and expected back: {}",
                self.list(&disconnected)
            ));
        }
        (!parts.is_empty())
            .then(|| Explanation::new(format!("{}.", capitalized(&parts.join("; ")))))
    }

    /// Formats the nodes of replicas, and marks disconnected ones.
    fn replica_nodes(&self, replicas: &[&ReplicaDetail]) -> String {
        let name = |replica: &&ReplicaDetail| {
            let gone = if self.is_connected(&replica.node) { "" } else { ", not connected now" };
            format!("{}{gone}", self.names.node(&replica.node))
        };
        let names: Vec<_> = replicas.iter().map(name).collect();
        names.join(" and ")
    }

    fn is_connected(&self, node: &PublicKey) -> bool {
        self.info(node).is_some_and(|info| info.connected)
    }

    /// The ledger has accepted the tasks.
    fn settled(&self, tasks: &[&TaskDetail], end: End, decided: bool) -> Explanation {
        let heights = || {
            tasks.iter().filter_map(|task| match task.state {
                TaskState::Final { height, .. } => Some(height),
                _ => None,
            })
        };
        let first = heights().min();
        let last = heights().max();
        let at = match (first, last) {
            (Some(first), Some(last)) if first < last => format!("blocks {first} to {last}"),
            (Some(first), _) => format!("block {first}"),
            _ => format!("block {}", Height(0)),
        };
        let how = if decided { " by decision of the validators" } else { "" };
        let explanation = Explanation::new(format!("Final{how} in {at} ({end})."));
        if end.is_success() {
            return explanation;
        }
        let id = self.id();
        explanation.next(match limit_options::raised(end, &self.detail.order.payload.limits) {
            Some(option) => {
                let command = match self.detail.order.payload.kind.is_private() {
                    true => {
                        format!("raise the limit: repeat your command with {option}")
                    }
                    false => format!("raise the limit: polity rerun {id} --failed {option}"),
                };
                match end {
                    End::OutOfFuel => format!("{ENDLESS_LOOP_ADVICE}; then {command}"),
                    _ => command,
                }
            }
            None => {
                let name = text::shell_args(&[&tasks[0].name]);
                format!("see what it printed with: polity job logs {id}{name}")
            }
        })
    }
}

/// The replicas in a given state.
fn in_state(task: &TaskDetail, state: ReplicaState) -> Vec<&ReplicaDetail> {
    task.replicas.iter().filter(|replica| replica.state == state).collect()
}
