//! The owner's requests: enrol a node's TPM, pin its boot values, check it, and forget it.

use super::{
    ENROLLED, Enrolment, FAILED, MeasuredBoot,
    check::{WRONG_ANSWER, check_unshared},
    failures,
    wire::{self, Answer, Request},
};
use crate::own_records;
use api::{
    ApiError, BootInfo, BootValue, Code, TpmInfo,
    request::list::{CheckBoot, EnrolTpm, GetTpm, PinBoot, RemoveTpm},
};
use client::{machine, text::short_id};
use data_encoding::HEXLOWER;
use futures::FutureExt;
use identity::PublicKey;
use node_core::{
    RoutesTo,
    errors::{internal, refused},
};
use protocol::printable;
use std::time::Duration;
use tpm::{EndorsementKey, Identity, Makers, PCRS, SigningKey};

const ASK_OPERATOR: &str = "ask the node's operator for the output of: polity trust boot show";

pub(super) fn routes(routes: &mut RoutesTo<'_, MeasuredBoot>) {
    routes.on(|boot, GetTpm {}, _| boot.describe_own_tpm().boxed());
    routes.on(|boot, request: EnrolTpm, _| boot.enrol(request).boxed());
    routes.on(|boot, PinBoot { node, values }, _| boot.pin(node, values).boxed());
    routes.on(|boot, CheckBoot { node }, _| boot.check_on_request(node).boxed());
    routes.on(|boot, RemoveTpm { node }, _| boot.remove(node).boxed());
}

impl MeasuredBoot {
    async fn describe_own_tpm(&self) -> Result<TpmInfo, ApiError> {
        let node = self.context.me();
        let (identity, key) = self.identify(node).await?;
        Ok(TpmInfo {
            node,
            fingerprint: HEXLOWER.encode(&key.fingerprint()),
            has_certificate: !identity.certificate.is_empty(),
            values: self.fresh_values(node, &identity.signing_key).await?,
        })
    }

    async fn identify(&self, node: PublicKey) -> Result<(Identity, EndorsementKey), ApiError> {
        let Answer::Identity(identity) = self.ask(node, Request::Identify).await? else {
            return Err(refused(WRONG_ANSWER));
        };
        let key = EndorsementKey::parse(&identity.endorsement_key).map_err(refused)?;
        Ok((identity, key))
    }

    async fn enrol(
        &self,
        EnrolTpm { node, fingerprint, makers }: EnrolTpm,
    ) -> Result<BootInfo, ApiError> {
        let fingerprint = fingerprint.as_deref().map(parse_sha256).transpose()?;
        let makers = makers
            .as_deref()
            .map(Makers::from_pem)
            .transpose()
            .map_err(|error| refused(error).next("download it again from the TPM's maker"))?;
        if fingerprint.is_none() && makers.is_none() {
            let message = "an enrolment needs the TPM's fingerprint, or its maker's certificate";
            return Err(refused(message).next(ASK_OPERATOR));
        }
        if !self.context.home.chain.admits(&node) {
            return Err(ApiError::new(Code::NotFound, format!("{node} is not an admitted node"))
                .next("list the nodes with: polity node list"));
        }
        let enrolling = async {
            let mut new = self.prove_tpm(node, fingerprint, makers).await?;
            let _changing = self.changing.lock().await;
            let mut all = self.enrolments();
            check_unshared(node, &new.fingerprint, &all)?;
            new.pinned = all.remove(&node).map(|old| old.pinned).unwrap_or_default();
            own_records::write(&self.catalog, &format!("{ENROLLED}{node}"), &new).await
        };
        enrolling.await.map_err(|mut error| {
            error.message = format!("cannot enrol {}: {}", short_id(node), error.message);
            error
        })?;
        Ok(self.check_on_request(Some(node)).await?.remove(0))
    }

    /// Lets a node prove that the expected TPM holds its signing key.
    async fn prove_tpm(
        &self,
        node: PublicKey,
        expected: Option<String>,
        makers: Option<Makers>,
    ) -> Result<Enrolment, ApiError> {
        let (identity, endorsement) = self.identify(node).await?;
        let fingerprint = HEXLOWER.encode(&endorsement.fingerprint());
        if expected.is_some_and(|expected| expected != fingerprint) {
            return Err(refused("its TPM has another fingerprint").next(ASK_OPERATOR));
        }
        let now = Duration::from_millis(self.context.home.clock.now().0);
        let maker = makers.map(|makers| makers.check(&endorsement, &identity.certificate, now));
        let maker = maker.transpose().map_err(|error| {
            refused(printable(&error.to_string(), 400)).next(
                "give the issuer's certificate from the maker's site, or only the fingerprint",
            )
        })?;
        let holder = wire::holder(self.context.home.chain.network(), node);
        let key = SigningKey::parse(&identity.signing_key, &holder).map_err(refused)?;
        let secret = machine::entropy().map_err(internal)?;
        let credential = endorsement.credential(&key, &secret).map_err(refused)?;
        let answer = self.ask(node, Request::Activate(credential)).await?;
        if !matches!(answer, Answer::Secret(opened) if opened == secret) {
            return Err(refused("its signing key is not in the TPM that it names"));
        }
        let signing_key = HEXLOWER.encode(&identity.signing_key);
        Ok(Enrolment { fingerprint, maker, signing_key, pinned: Vec::new() })
    }

    async fn pin(&self, node: PublicKey, mut pinned: Vec<BootValue>) -> Result<BootInfo, ApiError> {
        pinned.sort_by_key(|value| value.pcr);
        let repeats = pinned.windows(2).any(|pair| pair[0].pcr == pair[1].pcr);
        if pinned.is_empty() || repeats || pinned.iter().any(|it| !PCRS.contains(&it.pcr)) {
            return Err(refused("pin one or more of the PCRs 0 to 9 and 11 to 15, each once"));
        }
        for value in &mut pinned {
            value.sha256 = parse_sha256(&value.sha256)?;
        }
        let changing = self.changing.lock().await;
        let old = self.enrolments().remove(&node).ok_or_else(|| not_enrolled(node))?;
        let new = Enrolment { pinned, ..old };
        own_records::write(&self.catalog, &format!("{ENROLLED}{node}"), &new).await?;
        drop(changing);
        Ok(self.check_on_request(Some(node)).await?.remove(0))
    }

    /// With `only`, the answer has exactly one item.
    async fn check_on_request(&self, only: Option<PublicKey>) -> Result<Vec<BootInfo>, ApiError> {
        let results = self.check(only).await?;
        self.changed.notify_one();
        match only {
            Some(node) if results.is_empty() => Err(not_enrolled(node)),
            _ => Ok(results),
        }
    }

    async fn remove(&self, node: PublicKey) -> Result<(), ApiError> {
        let _changing = self.changing.lock().await;
        if !self.enrolments().contains_key(&node) && !failures(&self.catalog).contains_key(&node) {
            return Err(not_enrolled(node));
        }
        for prefix in [ENROLLED, FAILED] {
            own_records::end(&self.catalog, &format!("{prefix}{node}")).await?;
        }
        self.changed.notify_one();
        Ok(())
    }
}

/// Also takes the spellings of `tpm2_pcrread` and OpenSSL.
fn parse_sha256(text: &str) -> Result<String, ApiError> {
    let digits = text.trim().trim_start_matches("0x").replace(':', "").to_ascii_lowercase();
    if digits.len() == 64 && digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return Ok(digits);
    }
    Err(refused(format!("'{}' is not 64 hexadecimal digits", printable(text, 100)))
        .next(ASK_OPERATOR))
}

fn not_enrolled(node: PublicKey) -> ApiError {
    ApiError::new(Code::NotFound, format!("you have not enrolled {}", short_id(node)))
        .next("see how with: polity trust boot --help")
}
