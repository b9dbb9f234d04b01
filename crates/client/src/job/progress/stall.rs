//! Finds out why a job has no news: its node is gone, or the ledger has stopped.

use api::{ApiError, Code, NodeApi};
use protocol::Certificate;
use std::{fmt, time::Duration};
use tokio::time::{sleep, timeout};

/// The time before each check, and the time in which the node must answer it.
const INTERVAL: Duration = Duration::from_secs(3);

/// Why a job cannot continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stall {
    NoNode,
    /// This node or new validators have yet to agree to a recovery of the ledger.
    Recovery,
    NoQuorum {
        connected: usize,
        validators: usize,
    },
}

impl Stall {
    /// Resolves when the node shows another cause than the `reported` one.
    pub(super) async fn watch(node: &impl NodeApi, reported: Option<Self>) -> Self {
        loop {
            sleep(INTERVAL).await;
            if let Some(stall) = Self::find(node).await.filter(|stall| Some(*stall) != reported) {
                return stall;
            }
        }
    }

    async fn find(node: &impl NodeApi) -> Option<Self> {
        match timeout(INTERVAL, Self::of_ledger(node)).await {
            Ok(Ok(stall)) => stall,
            Ok(Err(error)) if !matches!(error.code, Code::Cut | Code::Unreachable) => None,
            Ok(Err(_)) | Err(_) => Some(Self::NoNode),
        }
    }

    async fn of_ledger(node: &impl NodeApi) -> Result<Option<Self>, ApiError> {
        let status = node.status().await?;
        // Blocks can also arrive through other nodes than the validators.
        if Duration::from_millis(status.clock.0.saturating_sub(status.head_time.0)) < INTERVAL {
            return Ok(None);
        }
        if status.ledger_recovery.is_some() || node.head().await?.recovery_id().is_some() {
            return Ok(Some(Self::Recovery));
        }
        let nodes = node.nodes().await?;
        let connected = nodes.iter().filter(|node| node.validator && node.connected).count();
        Ok(Self::of_validators(connected, status.validators as usize))
    }

    fn of_validators(connected: usize, validators: usize) -> Option<Self> {
        let has_quorum = connected >= Certificate::quorum(validators);
        (!has_quorum).then_some(Self::NoQuorum { connected, validators })
    }
}

impl fmt::Display for Stall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::NoNode => {
                f.write_str("your node does not answer; if it has stopped, type: polity up")
            }
            Self::Recovery => f.write_str(
                "the ledger waits for owners to agree to its recovery; see: polity doctor",
            ),
            Self::NoQuorum { connected, validators } => write!(
                f,
                "the ledger needs {} of {validators} validators, and your node reaches only \
                 {connected};\nsee which are missing with: polity node list",
                Certificate::quorum(validators)
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::{
        ClusterApi, Reply, StorageApi,
        request::{AnyAnswer, AnyRequest, Caller, RequestHandler},
    };

    struct FailingNode(Code);

    impl RequestHandler for FailingNode {
        fn answer(&self, _: Caller, _: AnyRequest) -> Reply<'_, AnyAnswer> {
            Box::pin(async { Err(ApiError::new(self.0, "no answer")) })
        }
    }

    impl ClusterApi for FailingNode {}
    impl StorageApi for FailingNode {}
    impl NodeApi for FailingNode {}

    #[tokio::test]
    async fn an_unreachable_node_is_a_cause_and_a_busy_one_is_not() {
        assert_eq!(Stall::find(&FailingNode(Code::Unreachable)).await, Some(Stall::NoNode));
        assert_eq!(Stall::find(&FailingNode(Code::Busy)).await, None);
    }

    #[test]
    fn a_missing_quorum_is_reported_with_its_numbers() {
        assert_eq!((Stall::of_validators(3, 4), Stall::of_validators(1, 1)), (None, None));
        let text = Stall::of_validators(2, 4).unwrap().to_string();
        assert!(text.contains("needs 3 of 4 validators, and your node reaches only 2"), "{text}");
    }
}
