//! The standing orders whose tasks are the steps of a flow.

use super::{Flow, FlowRefusal, ORDERS_PART, RunState};
use crate::{Effect, Work, step::StepContext};
use objects::Cid;
use protocol::{JobId, Time, Verification, flow::OrderTerms};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlowOrder {
    pub job: JobId,
    pub terms: OrderTerms,
    pub issued: Time,
    pub expires: Time,
    /// When its receipt was stored.
    pub finished: Option<Time>,
    pub receipt: Option<Cid>,
}

impl FlowOrder {
    pub fn lifetime_ms(&self) -> u64 {
        self.expires.since_ms(self.issued)
    }

    /// From this time on a step would have too little time to become final.
    pub fn last_use(&self) -> Time {
        let margin_ms = (self.lifetime_ms() / 4).min(3_600_000);
        Time(self.expires.0.saturating_sub(margin_ms))
    }
}

impl Flow {
    /// The terms of the order that runs a program for a stage, or for its early results.
    pub fn terms(&self, stage: &str, program: Cid, is_early: bool) -> OrderTerms {
        let spec = self.stage_spec(stage);
        let verification = spec.verify.filter(|_| !is_early).unwrap_or(Verification::SINGLE);
        OrderTerms {
            program,
            verification,
            limits: spec.limits,
            needs: spec.needs.clone(),
            price: spec.price,
        }
    }

    /// The terms of the orders that the flow needs now, each once.
    pub fn needed_terms(&self) -> Vec<OrderTerms> {
        let mut needed = Vec::new();
        let running = self.stages.iter().filter(|(name, _)| !self.streams[*name].ended);
        for (name, stage) in running.filter(|_| self.state != RunState::Stopped) {
            let program = stage.current.code.program;
            let has_early = self.stage_spec(name).early && stage.trial.is_none();
            // The replicas confirm an early step with the code that it ran.
            let recent = self.streams[name].recent.iter().rev();
            let unconfirmed = recent.take_while(|batch| batch.number >= stage.confirmed);
            let versions = unconfirmed.filter_map(|batch| stage.version(batch.step()?.version));
            let earlier = versions.map(|version| (version.code.program, false));
            for (program, is_early) in earlier.chain([(program, false), (program, has_early)]) {
                let terms = self.terms(name, program, is_early);
                if !needed.contains(&terms) {
                    needed.push(terms);
                }
            }
        }
        needed
    }

    pub fn order(&self, terms: &OrderTerms) -> Option<&FlowOrder> {
        self.orders.iter().find(|order| order.terms == *terms)
    }
}

impl Work {
    pub(super) fn add_order(
        &mut self,
        name: &str,
        id: u64,
        number: u64,
        order: FlowOrder,
        step: &mut StepContext<'_>,
    ) -> Result<(), FlowRefusal> {
        let flow = self.flows.by_name.get_mut(name).filter(|flow| flow.id == id);
        if flow.as_ref().is_some_and(|flow| flow.orders.iter().any(|open| open.job == order.job)) {
            return Ok(());
        }
        let Some(flow) = flow.filter(|flow| flow.order_count == number) else {
            // Several machines have renewed the order at once.
            self.jobs.entry(order.job).and_modify(|record| record.flow_period_ms = Some(0));
            self.on_close(order.job, step);
            return Err(FlowRefusal::Outdated);
        };
        flow.order_count += 1;
        flow.problems.remove(ORDERS_PART);
        let Some(record) = self.jobs.get_mut(&order.job) else { return Err(FlowRefusal::Outdated) };
        // The last period must end well before the order does.
        record.flow_period_ms = Some(flow.spec.period_ms.min(order.lifetime_ms() / 8));
        let replaced = flow.orders.iter().position(|open| open.terms == order.terms);
        let replaced = replaced.map(|at| flow.orders.remove(at));
        flow.orders.push(order);
        flow.closed_orders.extend(replaced.clone());
        replaced.into_iter().for_each(|replaced| self.on_close(replaced.job, step));
        Ok(())
    }

    pub(super) fn close_unneeded_orders(&mut self, name: &str, step: &mut StepContext<'_>) {
        let Some(flow) = self.flows.by_name.get_mut(name) else { return };
        let needed = flow.needed_terms();
        let unneeded = flow.orders.extract_if(.., |order| !needed.contains(&order.terms));
        let unneeded: Vec<_> = unneeded.collect();
        flow.closed_orders.extend(unneeded.iter().cloned());
        // No step would take the result of a task that still runs.
        unneeded.iter().for_each(|order| self.on_cancel(order.job, step));
    }

    /// Records the receipt of an order in its flow, if that is still there.
    pub(crate) fn record_flow_receipt(
        &mut self,
        job: JobId,
        receipt: Cid,
        step: &mut StepContext<'_>,
    ) {
        for flow in self.flows.by_name.values_mut() {
            // An order can expire, or its owner can cancel it.
            flow.closed_orders.extend(flow.orders.extract_if(.., |order| order.job == job));
            if let Some(order) = flow.closed_orders.iter_mut().rev().find(|order| order.job == job)
            {
                (order.finished, order.receipt) = (Some(step.now), Some(receipt));
            }
        }
        step.effect(Effect::FlowChanged);
    }
}
