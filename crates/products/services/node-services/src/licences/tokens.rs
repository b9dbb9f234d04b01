//! Checks the tokens at a published address. The signatures of each are verified once.

use super::{Licence, check_slot};
use crate::Services;
use api::{ApiError, Code, GrantToken, NodeApi};
use concurrency::lock;
use futures::FutureExt;
use hyper::header::HeaderValue;
use identity::Digest;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

const MAX_REMEMBERED: usize = 1_024;

/// The accepted tokens of one address, by their digests.
pub(crate) struct Tokens {
    api: Arc<dyn NodeApi>,
    accepted: Mutex<BTreeMap<Digest, Arc<Licence>>>,
}

impl Tokens {
    pub(crate) fn new(api: Arc<dyn NodeApi>) -> Self {
        Self { api, accepted: Mutex::default() }
    }

    pub(super) fn check(
        &self,
        services: &Services,
        authorization: Option<HeaderValue>,
        service: &str,
        slot: &str,
    ) -> Result<Arc<Licence>, ApiError> {
        let missing = || {
            ApiError::new(Code::Unauthorized, "this address needs the token of a licence")
                .next("send 'Authorization: Bearer' with the output of: polity grant token GRANT")
        };
        let parts = authorization.as_ref().and_then(|it| it.to_str().ok()?.split_once(' '));
        let bearer = parts.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("Bearer"));
        let text = bearer.ok_or_else(missing)?.1.trim();
        let digest = Digest::of("polity licence token", &[text.as_bytes()]);
        let known = lock(&self.accepted).get(&digest).cloned();
        let has_ended = |it: &Licence| tokio::task::unconstrained(it.ended.clone()).now_or_never();
        if let Some(licence) = known.filter(|it| has_ended(it).is_none()) {
            return Ok(licence);
        }
        let token: GrantToken = text.parse().map_err(|_| missing())?;
        let checked = self.api.authenticate(&token).and_then(|caller| caller.check_call(service));
        checked.map_err(|error| error.next("get another licence from the service's owner"))?;
        let grant = token.0.payload.chain.last().payload.clone();
        check_slot(&grant, slot)?;
        let api = self.api.clone();
        let licence = services.licence(grant, async move { api.token_ended(token).await }.boxed());
        let mut accepted = lock(&self.accepted);
        if accepted.len() >= MAX_REMEMBERED {
            accepted.clear();
        }
        accepted.insert(digest, licence.clone());
        Ok(licence)
    }
}
