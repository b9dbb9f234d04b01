//! Opens the standing orders of a flow, and renews them before they are full or expire.

use crate::{Fault, FlowHandle, id_text};
use api::{
    Code, FlowOrderInfo, JobOrder, LimitsOrder, NodeApi,
    request::{call, list::OrderJob},
};
use objects::Cid;
use protocol::{Kind, flow::OrderTerms};
use std::time::Duration;
use work::{
    Work,
    flow::{Flow, FlowOrder, FlowUpdate, RunState},
};

/// Tasks after which an order is renewed, because the home has them all in memory until its end. While
/// no machine has the owner's key it goes on, up to [`protocol::limits::ADDITIONS`] steps.
pub(crate) const ORDER_TASKS: u32 = 4_096;
/// The pause between two checks of the age of the orders.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl FlowHandle {
    /// Keeps orders open for as long as the flow exists, whenever this machine has the owner's key.
    pub(crate) async fn renew_orders(&self, node: &dyn NodeApi) -> Result<(), Fault> {
        let mut changes = self.home().watch_flows();
        loop {
            let due = self.read_with_jobs(|flow, work| self.due_terms(flow, work))?;
            // A machine without the key leaves the orders to others. If none has it, the notices say so.
            match due.filter(|_| !matches!(self.flows.context.data.owner_key(), Ok(None))) {
                // Another machine has probably renewed the order.
                Some(_) if self.home().cluster.is_detached() => self.catch_up().await?,
                Some(terms) => {
                    self.flows.stop_revoked().await?;
                    if self.read(|flow| flow.state != RunState::Stopped)? {
                        self.open_order(node, terms).await?;
                    }
                }
                None => drop(tokio::time::timeout(CHECK_INTERVAL, changes.changed()).await),
            }
        }
    }

    /// Terms for which the flow needs a new order.
    fn due_terms(&self, flow: &Flow, work: &Work) -> Option<OrderTerms> {
        let (now, ledger) = (self.home().clock.now(), self.home().chain.ledger());
        let is_fresh = |order: &FlowOrder| {
            let Some(record) = work.job(&order.job) else { return false };
            let drawn = record.drawn().filter(|drawn| !ledger.keeps_draw(*drawn));
            let draw_age = drawn.map_or(0, |at| ledger.tip().height.0.saturating_sub(at.0));
            record.is_open()
                && record.task_count() < ORDER_TASKS
                && now.since_ms(order.issued) < order.lifetime_ms() / 2
                && draw_age < ledger.params().draw_age_blocks / 4
        };
        flow.needed_terms().into_iter().find(|terms| !flow.order(terms).is_some_and(is_fresh))
    }

    async fn open_order(&self, node: &dyn NodeApi, terms: OrderTerms) -> Result<(), Fault> {
        let (number, order_ms) = self.read(|flow| (flow.order_count, flow.spec.order_ms))?;
        self.flows.fetch(terms.program).await?;
        let lifetime_ms = order_ms.unwrap_or(self.home().chain.ledger().params().job_lifetime_ms);
        let limits = terms.limits;
        // A node that dies before the flow has the order finds it again by this key.
        let key =
            format!("flow {} {number} {}", id_text(self.id), Cid::of_value(&(&terms, lifetime_ms)));
        let order = JobOrder {
            kind: Kind::Standing,
            verify: Some(terms.verification),
            limits: LimitsOrder {
                fuel: Some(limits.fuel),
                memory_bytes: Some(limits.memory_bytes),
                output_bytes: Some(limits.output_bytes),
                wall_ms: Some(limits.wall_ms),
            },
            timeout_ms: Some(lifetime_ms),
            needs: terms.needs.clone(),
            price: terms.price,
            idempotency_key: Some(key),
            ..JobOrder::of(terms.program)
        };
        let ordered = call(node, OrderJob { order }).await.map_err(|mut error| {
            if error.code != Code::NotAdmitted {
                error.message = format!("no standing order can be opened: {}", error.message);
            }
            error
        })?;
        // The key may have been revoked meanwhile. A stopped flow cancels the order.
        self.flows.stop_revoked().await?;
        let (job, expires) = (ordered.job, ordered.expires);
        let issued = protocol::Time(expires.0.saturating_sub(lifetime_ms));
        let order = FlowOrder { job, terms, issued, expires, finished: None, receipt: None };
        self.update(FlowUpdate::Order { number, order: Box::new(order) }).await
    }

    pub(crate) fn orders(&self) -> Result<Vec<FlowOrderInfo>, api::ApiError> {
        let info = |order: &FlowOrder| FlowOrderInfo {
            job: order.job,
            program: order.terms.program,
            verification: order.terms.verification,
            issued: order.issued,
            expires: order.expires,
            receipt: order.receipt,
        };
        let all = |flow: &Flow| flow.closed_orders.iter().chain(&flow.orders).map(info).collect();
        let mut orders: Vec<FlowOrderInfo> = self.read(all)?;
        orders.sort_by_key(|order| order.issued);
        Ok(orders)
    }
}
