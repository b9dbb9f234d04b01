//! Finds out why a job or a request waits: its node is gone, or the ledger has stalled.

use api::{
    ApiError, Code, NodeApi, Status,
    request::{call_if_supported, list::GetValidators},
};
use protocol::Certificate;
use std::{fmt, time::Duration};
use tokio::time::{sleep, timeout};

/// The time before each check, and the time in which the node must answer it.
const INTERVAL: Duration = Duration::from_secs(3);

/// Why a job or a request cannot continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stall {
    NoNode,
    /// This node or new validators have yet to agree to a recovery of the ledger.
    Recovery,
    NoQuorum {
        connected: usize,
        validators: usize,
    },
    /// Enough validators seem to be connected, but a block is overdue.
    NoBlock,
}

impl Stall {
    /// Resolves when the node shows a cause other than the `reported` one.
    #[doc(hidden)]
    pub async fn watch(node: &impl NodeApi, reported: Option<Self>) -> Self {
        loop {
            sleep(INTERVAL).await;
            if let Some(stall) = Self::find(node).await.filter(|stall| Some(*stall) != reported) {
                return stall;
            }
        }
    }

    async fn find(node: &impl NodeApi) -> Option<Self> {
        let asking = async { Self::of_ledger(node, &node.status().await?).await };
        match timeout(INTERVAL, asking).await {
            Ok(Ok(stall)) => stall,
            Ok(Err(error)) if !matches!(error.code, Code::Cut | Code::Unreachable) => None,
            Ok(Err(_)) | Err(_) => Some(Self::NoNode),
        }
    }

    /// Why the ledger of a node with this status has stalled, if it has.
    pub async fn of_ledger(node: &impl NodeApi, status: &Status) -> Result<Option<Self>, ApiError> {
        let is_overdue = status.sync.block_is_overdue()
            || (status.ledger_is_stalled() && status.blocks_behind() == 0);
        // Blocks can also arrive through nodes other than the validators.
        if !is_overdue && Duration::from_millis(status.head_age_ms()) < INTERVAL {
            return Ok(None);
        }
        if status.ledger_recovery.is_some() || node.head().await?.recovery_id().is_some() {
            return Ok(Some(Self::Recovery));
        }
        let connected = match call_if_supported(node, GetValidators {}).await? {
            Some(info) => info.validators.iter().filter(|validator| validator.connected).count(),
            // Nodes of earlier versions have only the long list.
            None => {
                node.nodes().await?.iter().filter(|peer| peer.validator && peer.connected).count()
            }
        };
        let no_quorum = Self::of_validators(connected, status.validators as usize);
        Ok(no_quorum.or(is_overdue.then_some(Self::NoBlock)))
    }

    /// `None` if this many connected validators are a quorum.
    pub fn of_validators(connected: usize, validators: usize) -> Option<Self> {
        let has_quorum = connected >= Certificate::quorum(validators);
        (!has_quorum).then_some(Self::NoQuorum { connected, validators })
    }

    /// What is wrong, without advice.
    pub fn cause(self) -> String {
        match self {
            Self::NoNode => "your node does not answer".into(),
            Self::Recovery => "the ledger waits for owners to agree to its recovery".into(),
            Self::NoQuorum { connected, validators } => format!(
                "the ledger needs {} of {validators} validators, and your node reaches only \
                 {connected}",
                Certificate::quorum(validators)
            ),
            Self::NoBlock => "the ledger has stalled: the next block is overdue".into(),
        }
    }
}

impl fmt::Display for Stall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let advice = match self {
            Self::NoNode => " if it has stopped, run: polity up",
            Self::Recovery | Self::NoBlock => " see: polity doctor",
            Self::NoQuorum { .. } => "\nsee which are missing with: polity node list",
        };
        write!(f, "{};{advice}", self.cause())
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
