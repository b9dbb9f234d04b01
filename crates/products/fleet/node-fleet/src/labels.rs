//! Keeps the labels on the ledger equal to those in the node's settings.

use crate::resender::Resender;
use identity::{SecretKey, Signed};
use node_core::home::Home;
use protocol::fleet::{FLEET_RULES, FleetTx, Labels, NodeLabels};

pub(crate) async fn publish(home: Home, key: SecretKey, labels: Labels) -> anyhow::Result<()> {
    let (mut head, mut resender) = (home.chain.head(), Resender::new(&home));
    loop {
        head.borrow_and_update();
        let ledger = home.chain.ledger();
        let last = ledger.node_labels(&key.public()).cloned().unwrap_or_default();
        let is_due = last.labels != labels
            && ledger.rules_of_next_block() >= FLEET_RULES
            && home.chain.admits(&key.public());
        let statement = is_due.then(|| {
            let next = NodeLabels { number: last.number + 1, labels: labels.clone() };
            FleetTx::Labels(Signed::new(next, ledger.network(), &key))
        });
        resender.send(statement.into_iter().collect()).await;
        resender.wait(&mut head).await?;
    }
}
