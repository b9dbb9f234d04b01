//! Recognizes an order that a client sends again because it got no answer.
//!
//! The nonce of a job that was ordered with an idempotency key names the key and the request. So the
//! replicated queue is enough to find the job again, on every machine of the cluster and after a
//! restart. [`KeyedOrders`] covers the time until the queue has the job: it keeps the signed order,
//! and the same order is the same job however often it is submitted.

use api::{ApiError, Code};
use concurrency::lock;
use identity::{Digest, Signed};
use protocol::{Job, JobId};
use std::{collections::VecDeque, sync::Mutex};
use work::have_same_key;

const MAX_ORDERS: usize = 1_024;

/// The error for a key that was used with another request.
pub(crate) fn used_before(job: &JobId) -> ApiError {
    let message = format!("this idempotency key belongs to another order, that of job {job}");
    ApiError::new(Code::Duplicate, message).next("send every new order with a new key")
}

/// Signed orders that may not be in the queue yet, latest last.
#[derive(Default)]
pub(crate) struct KeyedOrders(Mutex<VecDeque<Signed<Job>>>);

impl KeyedOrders {
    /// Keeps an order, unless the same request was signed before: then it returns that order.
    ///
    /// # Errors
    /// [`Code::Duplicate`] if the key was used with another request.
    pub(crate) fn first(&self, order: Signed<Job>) -> Result<Signed<Job>, ApiError> {
        let nonce = order.payload.nonce;
        let mut orders = lock(&self.0);
        let earlier = orders.iter().find(|earlier| have_same_key(&earlier.payload.nonce, &nonce));
        if let Some(earlier) = earlier {
            return match earlier.payload.nonce == nonce {
                true => Ok(earlier.clone()),
                false => Err(used_before(&earlier.payload.id())),
            };
        }
        if orders.len() == MAX_ORDERS {
            orders.pop_front();
        }
        orders.push_back(order.clone());
        Ok(order)
    }

    /// Forgets an order that was refused, so that a corrected one can have its key.
    pub(crate) fn forget(&self, nonce: &Digest) {
        let mut orders = lock(&self.0);
        orders.retain(|order| order.payload.nonce != *nonce);
    }
}
