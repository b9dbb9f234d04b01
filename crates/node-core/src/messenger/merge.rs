//! Merges queued messages to one peer: several messages of a home about one job become one message.

use super::{NodeMessage, QueuedMessage};
use protocol::{TaskIndex, ToWorker};
use std::collections::BTreeSet;
use tokio::sync::oneshot;

/// Tasks in one merged message, at most.
const MAX_TASKS: usize = 4096;
/// Batches of commitments in one merged message, at most.
const MAX_BATCHES: usize = 64;

/// A message to send, with the callers that wait for its delivery.
pub(super) struct OutgoingMessage {
    message: NodeMessage,
    waiters: DeliveryWaiters,
    tasks: BTreeSet<TaskIndex>,
}

/// The callers that wait for the delivery of a message.
pub(super) struct DeliveryWaiters(Vec<oneshot::Sender<bool>>);

impl DeliveryWaiters {
    pub(super) fn notify(self, delivered: bool) {
        for waiters in self.0 {
            // For most messages no caller waits.
            let _no_caller = waiters.send(delivered);
        }
    }
}

impl OutgoingMessage {
    fn new(QueuedMessage { message, delivered }: QueuedMessage) -> Self {
        let tasks = match &message {
            NodeMessage::Worker(message) => tasks_of(message),
            NodeMessage::Home(_) => BTreeSet::new(),
        };
        Self { message, waiters: DeliveryWaiters(vec![delivered]), tasks }
    }

    pub(super) fn split(self) -> (NodeMessage, DeliveryWaiters) {
        (self.message, self.waiters)
    }
}

/// Merges messages. A message moves ahead of others only if those are about other tasks.
pub(super) fn merge_messages(queued: Vec<QueuedMessage>) -> Vec<OutgoingMessage> {
    let mut merged: Vec<OutgoingMessage> = Vec::with_capacity(queued.len());
    for queued in queued {
        let outgoing = OutgoingMessage::new(queued);
        if let Some(outgoing) = merge_into(&mut merged, outgoing) {
            merged.push(outgoing);
        }
    }
    merged
}

/// Merges a message into the last one that can take it; returns it if there is none.
fn merge_into(
    merged: &mut [OutgoingMessage],
    outgoing: OutgoingMessage,
) -> Option<OutgoingMessage> {
    let OutgoingMessage { message: NodeMessage::Worker(mut message), mut waiters, mut tasks } =
        outgoing
    else {
        return Some(outgoing);
    };
    for before in merged.iter_mut().rev() {
        let NodeMessage::Worker(other) = &mut before.message else { continue };
        if job_of(other) != job_of(&message) {
            continue;
        }
        let fits = before.tasks.len() + tasks.len() <= MAX_TASKS;
        if fits && extend((other, &before.tasks), &mut message) {
            before.tasks.append(&mut tasks);
            before.waiters.0.append(&mut waiters.0);
            return None;
        }
        if !before.tasks.is_disjoint(&tasks) {
            break;
        }
    }
    Some(OutgoingMessage { message: NodeMessage::Worker(message), waiters, tasks })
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

fn job_of(message: &ToWorker) -> protocol::JobId {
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
    use protocol::JobId;

    fn close(job: u8, tasks: &[u32]) -> QueuedMessage {
        let job = JobId(Cid::of(Codec::Raw, &[job]));
        let tasks = tasks.iter().copied().map(TaskIndex).collect();
        QueuedMessage {
            message: NodeMessage::Worker(Box::new(ToWorker::Close { job, tasks })),
            delivered: oneshot::channel().0,
        }
    }

    fn sets(job: u8, tasks: &[u32]) -> QueuedMessage {
        let job = JobId(Cid::of(Codec::Raw, &[job]));
        let sets = tasks.iter().map(|task| (TaskIndex(*task), Vec::new())).collect();
        let message = ToWorker::Sets { job, sets, commits: Vec::new() };
        QueuedMessage {
            message: NodeMessage::Worker(Box::new(message)),
            delivered: oneshot::channel().0,
        }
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
