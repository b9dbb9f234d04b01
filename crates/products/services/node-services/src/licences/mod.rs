//! Licences: grants to call a service, within limits. The owner's nodes enforce and sell them; hosts
//! never see one.

mod counts;
mod files;
mod heads;
mod peers;
mod proxy;
mod purchase;
mod sale;
mod tokens;

pub(crate) use proxy::{Admission, Proxy};
pub(crate) use tokens::Tokens;

use crate::{
    Services,
    wire::{as_stream, counted},
};
use api::{ApiError, Code};
use counts::{Counter, Unit};
use futures::{
    FutureExt,
    future::{BoxFuture, Shared},
};
use protocol::{fleet::Grant, port::Stream};
use std::{future::pending, sync::Arc};
use tokio::sync::Mutex;
use tokio_util::task::AbortOnDropHandle;

const PIPE_BYTES: usize = 64 << 10;

#[derive(Default)]
pub(crate) struct Licences {
    reserves: counts::Reserves,
    /// Held during a sale, so that two orders cannot use the same credit.
    sales: Mutex<sale::DailySales>,
    purchase: Mutex<()>,
}

/// A grant whose holder is authenticated.
pub(crate) struct Licence {
    grant: Grant,
    calls: Option<Counter>,
    bytes: Option<Counter>,
    /// Resolves when the grant expires or is revoked.
    ended: Shared<BoxFuture<'static, ApiError>>,
}

impl Services {
    fn licence(&self, grant: Grant, ended: BoxFuture<'static, ApiError>) -> Arc<Licence> {
        let [calls, bytes] = Unit::ALL.map(|unit| Counter::of(&grant, unit, &self.me()));
        Arc::new(Licence { grant, calls, bytes, ended: ended.shared() })
    }

    /// Connects the holder of a licence. The caller closes the connection when the grant ends.
    pub async fn connect_licensed(
        &self,
        grant: Grant,
        service: String,
        slot: Option<String>,
    ) -> Result<Stream, ApiError> {
        let slot = slot.or(grant.limits.slot.clone()).unwrap_or_default();
        check_slot(&grant, &slot)?;
        if !grant.limits.is_elastic() {
            return self.connect(&service, &slot).await.map_err(hide_reason);
        }
        let following = self.home().cluster.catch_up().await;
        if self.home().cluster.read_local(|work| work.service(&service).is_none()).0 {
            self.record(&service).await?;
        }
        let licence = self.licence(grant, pending().boxed());
        self.check_not_used_up(&licence).await?;
        let proxy = Proxy::new(self.clone(), service, slot, Admission::Holder(licence));
        let (near, far) = tokio::io::duplex(PIPE_BYTES);
        let task = tokio::spawn(async move {
            if let Err(error) = proxy.serve(as_stream(far)).await {
                tracing::debug!(%error, "a licensed connection ended early");
            }
            drop(following);
        });
        Ok(counted(as_stream(near), AbortOnDropHandle::new(task)))
    }

    async fn check_not_used_up(&self, licence: &Licence) -> Result<(), ApiError> {
        for counter in licence.calls.iter().chain(&licence.bytes) {
            self.spend(counter, 0).await?;
        }
        Ok(())
    }
}

fn check_slot(grant: &Grant, slot: &str) -> Result<(), ApiError> {
    let Some(allowed) = grant.limits.slot.as_ref().filter(|it| *it != slot) else { return Ok(()) };
    Err(ApiError::new(Code::Unauthorized, format!("the licence is only for the slot {allowed}")))
}

/// The reason why a connection failed can quote the service's log.
fn hide_reason(error: ApiError) -> ApiError {
    if error.code == Code::NotFound {
        return error;
    }
    ApiError::new(Code::Unavailable, "the service is not running; no call was counted")
        .next("try again later, or tell its owner")
}
