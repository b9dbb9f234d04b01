//! The background tasks of a node, each with a name for error messages.

use anyhow::anyhow;
use std::collections::HashMap;
use tokio::task::{Id, JoinSet};

/// Background tasks that run as long as the node does. If one ends, the node cannot go on.
#[derive(Default)]
pub struct TaskSet {
    tasks: JoinSet<anyhow::Result<()>>,
    names: HashMap<Id, &'static str>,
}

impl TaskSet {
    /// Starts a task under a name.
    pub fn spawn(
        &mut self,
        name: &'static str,
        part: impl Future<Output = anyhow::Result<()>> + Send + 'static,
    ) {
        let id = self.tasks.spawn(part).id();
        self.names.insert(id, name);
    }

    /// Waits until a task ends. The error names the task and gives the reason, if there is one.
    pub async fn ended(&mut self) -> anyhow::Error {
        let Some(ended) = self.tasks.join_next_with_id().await else {
            return std::future::pending().await;
        };
        let id = ended.as_ref().map_or_else(|join_error| join_error.id(), |(id, _)| *id);
        let name = self.names.get(&id).copied().unwrap_or("a part of the node");
        match ended {
            Ok((_, Ok(()))) => anyhow!("{name}: stopped unexpectedly"),
            Ok((_, Err(error))) => error.context(name),
            Err(join_error) => anyhow::Error::from(join_error).context(format!("{name}: crashed")),
        }
    }

    /// Aborts all tasks and waits for their end.
    pub async fn shutdown(&mut self) {
        self.tasks.shutdown().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future;

    async fn end(part: impl Future<Output = anyhow::Result<()>> + Send + 'static) -> String {
        let mut tasks = TaskSet::default();
        tasks.spawn("the one that goes on", future::pending());
        tasks.spawn("the one that ends", part);
        format!("{:#}", tasks.ended().await)
    }

    #[tokio::test]
    async fn error_names_the_task_that_ended() {
        assert_eq!(end(async { Ok(()) }).await, "the one that ends: stopped unexpectedly");
        assert_eq!(end(async { Err(anyhow!("no disk")) }).await, "the one that ends: no disk");
        let panicked = end(async { panic!("a test panics here") }).await;
        assert!(panicked.starts_with("the one that ends: crashed: "), "{panicked}");
    }
}
