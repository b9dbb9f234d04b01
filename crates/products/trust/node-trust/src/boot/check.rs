//! Asks nodes for fresh quotes, compares them with the pinned values, and records failures.

use super::{
    Enrolment, FAILED, FailedBootCheck, MeasuredBoot, failures,
    wire::{self, ANSWER_BYTES, Answer, BOOT, Request},
};
use crate::own_records;
use api::{ApiError, BootInfo, BootState, BootValue, Code};
use client::{machine, text::short_id};
use cluster::Leading;
use data_encoding::HEXLOWER;
use futures::StreamExt;
use identity::{PublicKey, canonical};
use node_core::errors::{internal, refused};
use protocol::{
    port::{StreamError, read_frame, write_frame},
    printable,
};
use std::{collections::BTreeMap, fmt::Display, sync::Arc, time::Duration};
use tpm::SigningKey;

const QUOTE_TIMEOUT: Duration = Duration::from_secs(20);
/// The TPM may have to derive an RSA key.
const ENROLMENT_TIMEOUT: Duration = Duration::from_secs(150);
const RECHECK_FAILURES_MS: u64 = 3_600_000;
const CHECKS_AT_ONCE: usize = 64;
pub(super) const WRONG_ANSWER: &str = "its answer does not fit the request";

impl MeasuredBoot {
    /// Checks one enrolled node, or all.
    pub(super) async fn check(&self, only: Option<PublicKey>) -> Result<Vec<BootInfo>, ApiError> {
        let all = self.enrolments();
        let nodes = all.keys().filter(|node| only.is_none_or(|only| only == **node));
        let checks: Vec<_> = nodes.map(|node| self.check_node(*node, &all)).collect();
        let checks = futures::stream::iter(checks).buffer_unordered(CHECKS_AT_ONCE);
        let mut results: Vec<_> = checks.collect().await;
        results.sort_by_key(|info| info.node);
        let _changing = self.changing.lock().await;
        let (current, failed) = (self.enrolments(), failures(&self.catalog));
        for info in &mut results {
            if current.get(&info.node) != all.get(&info.node) {
                info.state = BootState::Unavailable;
                info.reason = Some("its enrolment changed during the check; try again".into());
            }
            self.record(info, failed.contains_key(&info.node)).await?;
        }
        Ok(results)
    }

    /// Checks failed nodes again, so that the observation after a temporary fault ends by itself.
    pub(super) async fn recheck_failures(self: Arc<Self>) -> anyhow::Result<()> {
        let (home, mut records) = (&self.context.home, self.catalog.watch_trust());
        loop {
            while failures(&self.catalog).is_empty() {
                records.changed().await?;
            }
            home.clock.pause(RECHECK_FAILURES_MS).await;
            if !matches!(home.cluster.watch_leadership().now(), Leading::Yes(_)) {
                continue;
            }
            for node in failures(&self.catalog).into_keys() {
                if let Err(error) = self.check(Some(node)).await {
                    tracing::warn!(%error, "a boot check cannot be recorded");
                }
            }
        }
    }

    async fn check_node(&self, node: PublicKey, all: &BTreeMap<PublicKey, Enrolment>) -> BootInfo {
        let Enrolment { fingerprint, maker, signing_key, pinned } = all[&node].clone();
        let values = async {
            // Two machines of the owner may have enrolled one TPM at the same time.
            check_unshared(node, &fingerprint, all)?;
            self.fresh_values(node, &HEXLOWER.decode(signing_key.as_bytes()).map_err(internal)?)
                .await
        };
        let values = values.await;
        let (state, reason) = match &values {
            Ok(values) => compare(node, &pinned, values),
            Err(error) if error.code == Code::Refused => {
                (BootState::Failed, Some(error.message.clone()))
            }
            Err(error) => (BootState::Unavailable, Some(error.message.clone())),
        };
        BootInfo {
            node,
            fingerprint,
            maker,
            state,
            reason,
            pinned,
            values: values.unwrap_or_default(),
        }
    }

    async fn record(&self, info: &BootInfo, had_failed: bool) -> Result<(), ApiError> {
        let name = format!("{FAILED}{}", info.node);
        match (info.state, had_failed) {
            (BootState::Changed | BootState::Failed, false) => {
                let reason = info.reason.clone().unwrap_or_default();
                tracing::warn!(node = %info.node.short(), reason, "a node failed its boot check");
                let failure = FailedBootCheck { time: self.context.home.clock.now(), reason };
                own_records::write(&self.catalog, &name, &failure).await
            }
            (BootState::Verified | BootState::Unpinned, true) => {
                own_records::end(&self.catalog, &name).await
            }
            _ => Ok(()),
        }
    }

    pub(super) async fn fresh_values(
        &self,
        node: PublicKey,
        signing_key: &[u8],
    ) -> Result<Vec<BootValue>, ApiError> {
        let network = self.context.home.chain.network();
        let key = SigningKey::parse(signing_key, &wire::holder(network, node)).map_err(refused)?;
        let nonce = machine::nonce().map_err(internal)?;
        let Answer::Proof(quote) = self.ask(node, Request::Prove { nonce }).await? else {
            return Err(refused(WRONG_ANSWER));
        };
        let challenge = wire::challenge(network, self.context.me(), node, nonce);
        let values = key.verify(&quote, &challenge).map_err(|error| match error {
            tpm::Error::Signature => {
                refused(format!("{error}; if it was replaced, enrol the node again"))
            }
            _ => refused(error),
        })?;
        Ok(values
            .into_iter()
            .map(|(pcr, it)| BootValue { pcr, sha256: HEXLOWER.encode(&it) })
            .collect())
    }

    /// # Errors
    /// [`Code::Refused`] if the node is at fault, and [`Code::Unavailable`] if it does not answer.
    pub(super) async fn ask(&self, node: PublicKey, request: Request) -> Result<Answer, ApiError> {
        let is_quote = matches!(request, Request::Prove { .. });
        let asking = async {
            match node == self.context.me() {
                true => Ok(self.prover.answer(node, request).await),
                false => self.ask_peer(node, request).await,
            }
        };
        let answer =
            tokio::time::timeout(if is_quote { QUOTE_TIMEOUT } else { ENROLMENT_TIMEOUT }, asking);
        match answer.await.map_err(|_| unavailable("it did not answer in time"))?? {
            Answer::Busy => Err(unavailable("its TPM is busy")),
            Answer::Failed(reason) => {
                Err(refused(format!("the node says: {}", printable(&reason, 300))))
            }
            answer => Ok(answer),
        }
    }

    async fn ask_peer(&self, node: PublicKey, request: Request) -> Result<Answer, ApiError> {
        let streams = &self.context.objects.streams;
        if self.context.home.is_local(&node) {
            return Err(refused(
                "it is a further executor of this node, and has no TPM of its own",
            ));
        }
        if !streams.connect(node).await {
            return Err(unavailable("it is offline"));
        }
        let mut stream = streams.open(node, BOOT).await.map_err(|error| match error {
            StreamError::Unsupported(..) => ApiError::new(
                Code::Unavailable,
                "it runs a version without measured boot, or is still starting",
            )
            .next("ask its operator to update it"),
            other => unavailable(other),
        })?;
        write_frame(&mut stream, &canonical::encode(&request)).await.map_err(unavailable)?;
        let frame = read_frame(&mut stream, ANSWER_BYTES).await.map_err(unavailable)?;
        let frame = frame.ok_or_else(|| unavailable("it did not answer"))?;
        canonical::decode(&frame, ANSWER_BYTES).map_err(|_| refused(WRONG_ANSWER))
    }
}

/// Checks that no other node is enrolled with this TPM.
pub(super) fn check_unshared(
    node: PublicKey,
    fingerprint: &str,
    all: &BTreeMap<PublicKey, Enrolment>,
) -> Result<(), ApiError> {
    let other = all.iter().find(|(other, it)| **other != node && it.fingerprint == fingerprint);
    let Some(other) = other.map(|(other, _)| short_id(other)) else { return Ok(()) };
    Err(refused(format!(
        "its TPM is already enrolled for {other}; to move it, first run: polity trust boot remove {other}"
    )))
}

fn compare(
    node: PublicKey,
    pinned: &[BootValue],
    values: &[BootValue],
) -> (BootState, Option<String>) {
    let pin = format!("polity trust boot pin {}", short_id(node));
    if pinned.is_empty() {
        return (BootState::Unpinned, Some(format!("no boot values are pinned yet; run: {pin}")));
    }
    let changed = pinned.iter().filter(|value| !values.contains(value));
    let changed: Vec<_> = changed.map(|it| format!("PCR {} ({})", it.pcr, it.meaning())).collect();
    if changed.is_empty() {
        return (BootState::Verified, None);
    }
    let changed = changed.join(", ");
    let reason =
        format!("{changed} changed; if its operator confirms an update, accept it with: {pin}");
    (BootState::Changed, Some(reason))
}

fn unavailable(reason: impl Display) -> ApiError {
    ApiError::new(Code::Unavailable, reason.to_string()).next("try again later")
}
