//! Where transactions go: to the consensus engine of this node while it votes, else to validators.

use node_core::chain::Submit;
use protocol::HashedTx;
use std::{sync::Arc, time::Duration};
use tokio::{sync::watch, time::timeout};

/// How long a transaction waits for the next route.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone)]
struct Routes {
    /// For transactions of this node.
    own: Submit,
    /// For transactions that peers submit to this node.
    of_peers: Submit<HashedTx>,
}

/// The present routes, which change when this node begins to vote or to follow.
#[derive(Clone, Default)]
pub(super) struct TxRoutes(watch::Sender<Option<Routes>>);

impl TxRoutes {
    pub(super) fn set(&self, own: Submit, of_peers: Submit<HashedTx>) {
        self.0.send_replace(Some(Routes { own, of_peers }));
    }

    /// Lets transactions wait for the next routes, also those that the present ones fail from now on.
    pub(super) fn suspend(&self) {
        self.0.send_replace(None);
    }

    /// Submits transactions of this node.
    pub(super) fn own(&self) -> Submit {
        self.by(|routes| routes.own)
    }

    /// Submits transactions of peers.
    pub(super) fn of_peers(&self) -> Submit<HashedTx> {
        self.by(|routes| routes.of_peers)
    }

    fn by<T: Clone + Send + Sync + 'static>(&self, choose: fn(Routes) -> Submit<T>) -> Submit<T> {
        let routes = self.clone();
        Arc::new(move |tx| {
            let mut routes = routes.0.subscribe();
            Box::pin(async move {
                let submitted = choose(next_routes(&mut routes).await?)(tx.clone()).await;
                if submitted.is_ok() || !routes.has_changed().is_ok_and(|changed| changed) {
                    return submitted;
                }
                choose(next_routes(&mut routes).await?)(tx).await
            })
        })
    }
}

async fn next_routes(routes: &mut watch::Receiver<Option<Routes>>) -> Result<Routes, String> {
    let found = timeout(CHANGE_TIMEOUT, routes.wait_for(Option::is_some)).await;
    let found = found.ok().and_then(|routes| routes.ok()?.clone());
    found.ok_or_else(|| "the node is still starting".into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use protocol::Tx;

    #[tokio::test]
    async fn a_transaction_that_meets_the_end_of_an_engine_goes_to_the_next() {
        let routes = TxRoutes::default();
        let suspended = routes.clone();
        let ending: Submit = Arc::new(move |_| {
            suspended.suspend();
            Box::pin(async { Err("consensus has stopped".into()) })
        });
        let of_peers: Submit<HashedTx> = Arc::new(|_| Box::pin(async { Err("no".into()) }));
        routes.set(ending, of_peers.clone());
        let mut submitted = routes.own()(Tx::Recover(Vec::new()));
        assert_eq!((&mut submitted).now_or_never(), None);
        let next: Submit = Arc::new(|_| Box::pin(async { Ok(()) }));
        routes.set(next, of_peers);
        assert_eq!(submitted.await, Ok(()));
    }
}
