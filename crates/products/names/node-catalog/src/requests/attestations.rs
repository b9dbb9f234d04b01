//! Checks a request that a program has signed, puts it on the ledger, and carries it out.
//!
//! The ledger knows a request for an hour, and the entry `.attested/ID` of the catalog forever.
//! That entry comes last, so a client that got no answer can repeat its request. A request about a
//! snapshot first changes its record, by a commit in two phases.

use super::names::metadata_text;
use crate::{CatalogReplica, PendingWrite};
use api::{
    ApiError, AttestedRequest, Code, JobOrder, Metadata,
    request::{
        Caller, Request, Scope, call,
        list::{Attest, CommitKeys, OrderJob},
    },
    snapshot_record::SnapshotRecord,
};
use catalog::EntryKey;
use data_encoding::{BASE64, HEXLOWER_PERMISSIVE};
use futures::FutureExt;
use identity::{Digest, Signed};
use ledger::{Attested, Ledger};
use node_core::{Call, RoutesTo, errors::internal};
use protocol::{
    Tx,
    catalog::{Attestation, AttestationType, CATALOG_RULES, Entry, EntryType},
    kv::KV_RULES,
    limits, printable,
};
use serde_json::{Value, json};

/// What a request asks for.
enum Action {
    Create(EntryKey, EntryType, Metadata),
    Delete(EntryKey),
    Order(Box<JobOrder>),
}

pub(super) fn routes(routes: &mut RoutesTo<'_, CatalogReplica>) {
    routes.on(|catalog, request: Attest, call| catalog.attest(call, request).boxed());
}

impl CatalogReplica {
    async fn attest(
        &self,
        Call { caller, node }: Call<'_>,
        request: Attest,
    ) -> Result<AttestedRequest, ApiError> {
        let (attestation, signer) = self.check_signature(&request)?;
        let id = attestation.request_id(self.home().chain.network());
        let name = format!(".attested/{id}").parse().expect("a digest has only letters and digits");
        let marker = EntryKey { owner: self.owner()?, name, version: None };
        if let Some(done) = self.lock().entry(&marker).and_then(|it| it.decode().entry) {
            return Err(ApiError::new(
                Code::Duplicate,
                format!("this request was carried out before: {}", done.metadata),
            )
            .next("to do it again, add a field \"nonce\" with a new value to the payload"));
        }
        let action = self.action_of(&caller, request, id)?;
        self.home().require_rules(CATALOG_RULES).await?;
        // The ledger must not show a job that the node has refused.
        let job = match &action {
            Action::Order(order) => {
                Some(call(node, OrderJob { order: (**order).clone() }).await?.job)
            }
            Action::Create(..) | Action::Delete(_) => None,
        };
        if let Some(commit) = self.record_change(&action, id) {
            match call(node, commit).await {
                // Clients of earlier versions can create any number of snapshots.
                Err(error) if error.code == Code::TooLarge => {
                    tracing::warn!(%error, "the ledger gets only the attestation of a snapshot");
                }
                committed => drop(committed?),
            }
        }
        let Attested { tx, height, .. } = self.make_final(attestation, id).await?;
        let place = json!({ "tx_hash": tx, "block_height": height });
        let change = match action {
            Action::Create(key, entry_type, mut metadata) => {
                metadata.insert("transaction".into(), place.clone());
                let entry = self.extended_entry(&key, entry_type, metadata);
                Some(PendingWrite::new(key, Some(entry)))
            }
            Action::Delete(key) => Some(PendingWrite::new(key, None)),
            Action::Order(_) => None,
        };
        if let Some(change) = change {
            self.write_name(node, PendingWrite { holder: caller.holder(), ..change }).await?;
        }
        let entry = Entry { metadata: place.to_string(), ..Entry::default() };
        self.write_name(node, PendingWrite::new(marker, Some(entry))).await?;
        Ok(AttestedRequest { tx, height, key: signer, job })
    }

    /// The commit that writes or removes the record of a snapshot. Under older rules, and with a name
    /// that is too long for a key, the ledger has only the attestation.
    fn record_change(&self, action: &Action, id: Digest) -> Option<CommitKeys> {
        let (key, details) = match action {
            Action::Create(key, EntryType::Snapshot, more) => (key, Some(more)),
            Action::Delete(key) => (key, None),
            Action::Create(..) | Action::Order(_) => return None,
        };
        let present = self.lock().entry(key).and_then(|it| it.decode().entry).unwrap_or_default();
        let version = key.version.as_ref().map(ToString::to_string);
        let mut record = SnapshotRecord::new(key.name.as_str(), version.as_deref(), present.cid);
        record.request = Some(id);
        let ledger = self.home().chain.ledger();
        if ledger.rules() < KV_RULES || !record.has_valid_keys() {
            return None;
        }
        let Some(more) = details else {
            let table = ledger.kv_table(&key.owner);
            let is_recorded = table.view().get(&record.key()).is_some();
            return is_recorded.then(|| record.removal());
        };
        let mut details: Metadata = serde_json::from_str(&present.metadata).unwrap_or_default();
        details.extend(more.clone());
        Some(record.commit(details))
    }

    /// The attestation of a request, and the name of the key that signed it.
    fn check_signature(&self, request: &Attest) -> Result<(Attestation, String), ApiError> {
        let payload = Value::Object(request.payload.clone());
        if has_fraction(&payload) {
            let message = "the payload has a number with a fraction, which has no canonical form";
            return Err(ApiError::new(Code::Malformed, message).next("write it as a string"));
        }
        // The names of every object are sorted, because serde_json keeps them in a B-tree.
        let payload = payload.to_string();
        if payload.len() > limits::ATTESTED_BYTES {
            let message = format!("a payload has at most {} bytes", limits::ATTESTED_BYTES);
            return Err(ApiError::new(Code::TooLarge, message));
        }
        let signature = match request.signature.strip_prefix("0x") {
            Some(digits) => HEXLOWER_PERMISSIVE.decode(digits.as_bytes()),
            None => BASE64.decode(request.signature.as_bytes()),
        };
        let ledger = self.home().chain.ledger();
        let attestation = Attestation {
            request_type: request.request_type,
            payload,
            key: Default::default(),
            signature: signature.as_ref().cloned().unwrap_or_default().into(),
            issued: ledger.next_time(self.home().clock.now()),
        };
        let text = attestation.signed_text(ledger.network());
        let mut signers = self.signers()?.into_iter();
        let Some(signer) =
            signers.find(|it| it.has_signed(text.as_bytes(), &attestation.signature))
        else {
            let message = match signature {
                Ok(_) => "no key for which the owner vouches has made this signature",
                Err(_) => "the signature is neither 0x with hexadecimal digits, nor Base64",
            };
            let shown = printable(&text, 1_000);
            return Err(ApiError::new(Code::BadSignature, message).next(format!(
                "run 'polity key signer NAME PUBLIC.pem', and sign this text: {shown}"
            )));
        };
        Ok((Attestation { key: signer.key.into(), ..attestation }, signer.name))
    }

    fn action_of(&self, caller: &Caller, request: Attest, id: Digest) -> Result<Action, ApiError> {
        let mut payload = request.payload;
        payload.remove("nonce");
        let (entry_type, id_field) = match request.request_type {
            AttestationType::SnapshotCreate | AttestationType::SnapshotDelete => {
                (EntryType::Snapshot, "snapshot_id")
            }
            AttestationType::ImageCreate => (EntryType::Image, "image_id"),
            AttestationType::Job => return order_of(caller, payload, id),
        };
        let Some(Value::String(name)) = payload.remove(id_field) else {
            return Err(malformed(format!("it needs the text \"{id_field}\"")));
        };
        let key = self.writable_key(caller, &name)?;
        let present = self.lock().entry(&key).and_then(|it| it.decode().entry);
        if let Some(other) = present.as_ref().filter(|it| it.entry_type != entry_type) {
            let message = format!("{name} is an entry of the type {}", other.entry_type);
            return Err(ApiError::new(Code::Duplicate, message));
        }
        if request.request_type == AttestationType::SnapshotDelete {
            let is_repeated = self.home().chain.ledger().attested(&self.owner()?, &id).is_some();
            return match present.is_some() || is_repeated {
                true => Ok(Action::Delete(key)),
                false => Err(ApiError::new(Code::NotFound, format!("there is no snapshot {name}"))),
            };
        }
        self.check_hides_no_snapshots(&key)?;
        let metadata = metadata_of(payload)?;
        // The ledger must not show an entry that the catalog refuses afterwards.
        let mut largest = metadata.clone();
        largest.insert("transaction".into(), json!({ "tx_hash": id, "block_height": u64::MAX }));
        let entry = self.extended_entry(&key, entry_type, largest);
        self.check(PendingWrite {
            holder: caller.holder(),
            ..PendingWrite::new(key.clone(), Some(entry))
        })?;
        Ok(Action::Create(key, entry_type, metadata))
    }

    /// The present entry of a key with further metadata, or a new one.
    fn extended_entry(&self, key: &EntryKey, entry_type: EntryType, more: Metadata) -> Entry {
        let present = self.lock().entry(key).and_then(|it| it.decode().entry).unwrap_or_default();
        let mut metadata: Metadata = serde_json::from_str(&present.metadata).unwrap_or_default();
        metadata.extend(more);
        Entry { entry_type, metadata: metadata_text(metadata), ..present }
    }

    async fn make_final(&self, attestation: Attestation, id: Digest) -> Result<Attested, ApiError> {
        let owner = self.owner()?;
        let chain = &self.home().chain;
        let tx = Tx::Attest(Box::new(Signed::new(attestation, chain.network(), &self.home().key)));
        let find = |ledger: &Ledger| ledger.attested(&owner, &id);
        self.context.submit_until_final(&tx, |ledger| find(ledger).is_some()).await?;
        find(&chain.ledger()).ok_or_else(|| internal("the request has left the ledger"))
    }
}

fn order_of(caller: &Caller, payload: Metadata, id: Digest) -> Result<Action, ApiError> {
    caller.check(Scope::Submit)?;
    let order: JobOrder = serde_json::from_value(payload.into()).map_err(malformed)?;
    let request = OrderJob { order: JobOrder { idempotency_key: Some(id.to_string()), ..order } };
    request.check().map(|()| Action::Order(Box::new(request.order)))
}

/// The field `metadata` of a payload, with all further fields.
fn metadata_of(mut payload: Metadata) -> Result<Metadata, ApiError> {
    let mut metadata = match payload.remove("metadata") {
        Some(Value::Object(metadata)) => metadata,
        Some(_) => return Err(malformed("\"metadata\" is not an object")),
        None => Metadata::new(),
    };
    metadata.extend(payload.remove("cluster_id").map(|cluster| ("cluster".into(), cluster)));
    metadata.extend(payload);
    Ok(metadata)
}

fn has_fraction(value: &Value) -> bool {
    match value {
        Value::Number(number) => number.is_f64(),
        Value::Array(items) => items.iter().any(has_fraction),
        Value::Object(fields) => fields.values().any(has_fraction),
        Value::Null | Value::Bool(_) | Value::String(_) => false,
    }
}

fn malformed(reason: impl std::fmt::Display) -> ApiError {
    ApiError::new(Code::Malformed, format!("the payload is wrong: {reason}"))
}
