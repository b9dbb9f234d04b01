//! Merges the messages that wait for one peer, so that their number depends on the open replicas
//! and not on how long the peer takes.

use super::{MessageKind, NodeMessage};
use protocol::{JobId, TaskIndex, ToWorker};
use std::collections::{BTreeSet, VecDeque};
use tokio::sync::oneshot;

/// Maximum number of tasks in one merged message.
const MAX_TASKS: usize = 4096;
/// Maximum number of batches of commitments in one merged message.
const MAX_BATCHES: usize = 64;

/// A message to send, with the callers that wait for its delivery.
pub(super) struct OutgoingMessage {
    message: NodeMessage,
    waiters: DeliveryWaiters,
    /// The job and the tasks of a message to a worker.
    job: Option<JobId>,
    tasks: BTreeSet<TaskIndex>,
}

/// The callers that wait for the delivery of a message.
pub(super) struct DeliveryWaiters(Vec<oneshot::Sender<()>>);

impl DeliveryWaiters {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn notify(self) {
        for waiter in self.0 {
            let _stopped_waiting = waiter.send(());
        }
    }
}

impl OutgoingMessage {
    pub(super) fn new(message: NodeMessage, waiter: Option<oneshot::Sender<()>>) -> Self {
        let (job, tasks) = match &message {
            NodeMessage::Worker(message) => (Some(job_of(message)), tasks_of(message)),
            NodeMessage::Home(_) => (None, BTreeSet::new()),
        };
        Self { message, waiters: DeliveryWaiters(Vec::from_iter(waiter)), job, tasks }
    }

    pub(super) fn kind(&self) -> MessageKind {
        self.message.kind()
    }

    pub(super) fn split(self) -> (NodeMessage, DeliveryWaiters) {
        (self.message, self.waiters)
    }

    /// Removes closed tasks from an assignment. Returns whether anything is left to send.
    fn unassign(&mut self, closed: &BTreeSet<TaskIndex>) -> bool {
        let NodeMessage::Worker(message) = &mut self.message else { return true };
        let ToWorker::Assign { replicas, .. } = &mut **message else { return true };
        replicas.retain(|(task, _)| !closed.contains(task));
        self.tasks.retain(|task| !closed.contains(task));
        !replicas.is_empty()
    }
}

/// Merges a message into the last one that can take it, or appends it. A message moves ahead of
/// others only if those are about other tasks.
pub(super) fn enqueue(queue: &mut VecDeque<OutgoingMessage>, mut new: OutgoingMessage) {
    if new.kind() == MessageKind::Close {
        queue.retain_mut(|before| before.job != new.job || before.unassign(&new.tasks));
    }
    for before in queue.iter_mut().rev().filter(|before| before.job == new.job) {
        let is_merged = match (&mut before.message, &mut new.message) {
            (NodeMessage::Worker(message), NodeMessage::Worker(more)) => {
                before.tasks.len() + new.tasks.len() <= MAX_TASKS
                    && extend((message, &before.tasks), more)
            }
            // A worker repeats a statement in the batch in which it first made it.
            (message, more) => message == more,
        };
        if is_merged {
            before.tasks.extend(new.tasks);
            before.waiters.0.extend(new.waiters.0);
            return;
        }
        if !before.tasks.is_disjoint(&new.tasks) {
            break;
        }
    }
    queue.push_back(new);
}

/// Moves the content of `more` into a message of the same kind about the tasks in `about`; false if
/// they cannot be merged. Repeated content is dropped: a restarted home sends its messages again.
fn extend((message, about): (&mut ToWorker, &BTreeSet<TaskIndex>), more: &mut ToWorker) -> bool {
    match (message, more) {
        (
            ToWorker::Assign { order, drawn, replicas, addition },
            ToWorker::Assign {
                order: same,
                drawn: other_drawn,
                replicas: further,
                addition: other_addition,
            },
        ) if order == same && drawn == other_drawn && addition == other_addition => {
            further.retain(|replica| !(about.contains(&replica.0) && replicas.contains(replica)));
            replicas.append(further);
        }
        (
            ToWorker::Sets { sets, commits, .. },
            ToWorker::Sets { sets: further, commits: batches, .. },
        ) => {
            let is_new = |batch: &&protocol::CommitBatch| !commits.contains(batch);
            if commits.len() + batches.iter().filter(is_new).count() > MAX_BATCHES {
                return false;
            }
            further.retain(|set| !(about.contains(&set.0) && sets.contains(set)));
            for batch in batches.drain(..) {
                if !commits.contains(&batch) {
                    commits.push(batch);
                }
            }
            sets.append(further);
        }
        (ToWorker::Close { tasks, .. }, ToWorker::Close { tasks: further, .. }) => {
            further.retain(|task| !about.contains(task));
            tasks.append(further);
        }
        _ => return false,
    }
    true
}

fn job_of(message: &ToWorker) -> JobId {
    match message {
        ToWorker::Assign { order, addition, .. } => {
            let order = order.payload.id();
            addition.map_or(order, |addition| addition.id(&order))
        }
        ToWorker::Sets { job, .. } | ToWorker::Close { job, .. } => *job,
    }
}

fn tasks_of(message: &ToWorker) -> BTreeSet<TaskIndex> {
    match message {
        ToWorker::Assign { replicas, .. } => replicas.iter().map(|(task, _)| *task).collect(),
        ToWorker::Sets { sets, .. } => sets.iter().map(|(task, _)| *task).collect(),
        ToWorker::Close { tasks, .. } => tasks.iter().copied().collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Cid, Codec};

    fn merge_messages(messages: Vec<OutgoingMessage>) -> Vec<OutgoingMessage> {
        let mut queue = VecDeque::new();
        messages.into_iter().for_each(|message| enqueue(&mut queue, message));
        queue.into()
    }

    fn close(job: u8, tasks: &[u32]) -> OutgoingMessage {
        let job = JobId(Cid::of(Codec::Raw, &[job]));
        let tasks = tasks.iter().copied().map(TaskIndex).collect();
        OutgoingMessage::new(
            NodeMessage::Worker(Box::new(ToWorker::Close { job, tasks })),
            Some(oneshot::channel().0),
        )
    }

    fn sets(job: u8, tasks: &[u32]) -> OutgoingMessage {
        let job = JobId(Cid::of(Codec::Raw, &[job]));
        let sets = tasks.iter().map(|task| (TaskIndex(*task), Vec::new())).collect();
        let message = ToWorker::Sets { job, sets, commits: Vec::new() };
        OutgoingMessage::new(NodeMessage::Worker(Box::new(message)), Some(oneshot::channel().0))
    }

    fn shape(merged: &[OutgoingMessage]) -> Vec<(char, Vec<u32>)> {
        let kind = |outgoing: &OutgoingMessage| match &outgoing.message {
            NodeMessage::Worker(message) => match **message {
                ToWorker::Assign { .. } => 'a',
                ToWorker::Sets { .. } => 's',
                ToWorker::Close { .. } => 'c',
            },
            NodeMessage::Home(_) => 'h',
        };
        let tasks = |outgoing: &OutgoingMessage| outgoing.tasks.iter().map(|task| task.0).collect();
        merged.iter().map(|outgoing| (kind(outgoing), tasks(outgoing))).collect()
    }

    #[test]
    fn messages_of_one_kind_about_one_job_are_merged() {
        let merged = merge_messages(vec![
            sets(1, &[1]),
            close(1, &[2]),
            sets(1, &[3]),
            close(2, &[1]),
            close(1, &[4, 5]),
        ]);
        assert_eq!(shape(&merged), [('s', vec![1, 3]), ('c', vec![2, 4, 5]), ('c', vec![1])]);
        assert_eq!(
            merged.iter().map(|outgoing| outgoing.waiters.0.len()).collect::<Vec<_>>(),
            [2, 2, 1]
        );
    }

    #[test]
    fn repeated_content_is_sent_once() {
        let merged = merge_messages(vec![
            sets(1, &[1, 2]),
            sets(1, &[2, 3]),
            close(2, &[4]),
            close(2, &[4]),
        ]);
        let tasks_in = |outgoing: &OutgoingMessage| match &outgoing.message {
            NodeMessage::Worker(message) => match &**message {
                ToWorker::Sets { sets, .. } => sets.iter().map(|(task, _)| task.0).collect(),
                ToWorker::Close { tasks, .. } => tasks.iter().map(|task| task.0).collect(),
                ToWorker::Assign { .. } => Vec::new(),
            },
            NodeMessage::Home(_) => Vec::new(),
        };
        assert_eq!(merged.iter().map(tasks_in).collect::<Vec<_>>(), [vec![1, 2, 3], vec![4]]);
    }

    #[test]
    fn messages_about_one_task_keep_their_order() {
        let merged =
            merge_messages(vec![sets(1, &[1]), close(1, &[1]), sets(1, &[1, 2]), sets(1, &[2])]);
        assert_eq!(shape(&merged), [('s', vec![1]), ('c', vec![1]), ('s', vec![1, 2])]);
    }
}
