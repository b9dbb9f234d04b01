//! Turns a connection to the API into one to a service (RFC 9110, section 7.8).

use crate::{
    access::Lease,
    handlers::{ApiState, HandlerResult, malformed},
};
use api::{ApiError, Code, path, request::Caller};
use axum::{
    Extension,
    extract::{
        Path, Query, Request, State,
        rejection::{PathRejection, QueryRejection},
    },
    http::{StatusCode, header},
    response::IntoResponse,
};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use tokio_util::compat::FuturesAsyncReadCompatExt;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Options {
    slot: Option<String>,
}

pub(crate) async fn connect(
    State(state): State<ApiState>,
    Extension(caller): Extension<Caller>,
    service: Result<Path<String>, PathRejection>,
    options: Result<Query<Options>, QueryRejection>,
    request: Request,
) -> HandlerResult {
    let Path(service) = service.map_err(|rejection| malformed(rejection.body_text()))?;
    let Query(Options { slot }) = options.map_err(|rejection| malformed(rejection.body_text()))?;
    caller.check_call(&service)?;
    if request.headers().get(header::UPGRADE).is_none_or(|it| it != path::TUNNEL) {
        return Err(malformed(format!("this needs the header 'Upgrade: {}'", path::TUNNEL)).into());
    }
    let busy = |_| ApiError::new(Code::Busy, "too many connections to services are open");
    let permit = state.tunnels.try_acquire_owned().map_err(busy)?;
    let connecting = match caller.licence() {
        Some(licence) => state.api.connect_licensed(licence.clone(), service, slot),
        None => state.api.connect_service(service, slot),
    };
    let mut slot = connecting.await?.compat();
    let lease = request.extensions().get::<Lease>().cloned();
    let upgrade = hyper::upgrade::on(request);
    // The task ends with the caller's grant or either connection. The node closes its own when it
    // stops.
    tokio::spawn(async move {
        let carry = async {
            let mut client = TokioIo::new(upgrade.await.map_err(std::io::Error::other)?);
            tokio::io::copy_bidirectional(&mut client, &mut slot).await
        };
        let carried = match lease {
            Some(lease) => lease.run(carry).await.map_err(std::io::Error::other).flatten(),
            None => carry.await,
        };
        if let Err(error) = carried {
            tracing::debug!(%error, "a connection to a service ended early");
        }
        drop(permit);
    });
    let headers = [(header::CONNECTION, "upgrade"), (header::UPGRADE, path::TUNNEL)];
    Ok((StatusCode::SWITCHING_PROTOCOLS, headers).into_response())
}
