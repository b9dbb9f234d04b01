//! `/consensus`: signed requests, and blocks and transactions as JSON with their proofs.

use super::{Call, Content, Node, Operation, Route, answer, json, route};
use crate::handlers::{HandlerResult, malformed};
use api::{
    ApiError, Code, FinalBlock, Metadata, path,
    request::list::{Attest, GetFinalBlock, GetTx, GetValidators},
};
use axum::http::Method;
use data_encoding::{BASE64, HEXLOWER};
use identity::{Digest, PublicKey, canonical};
use protocol::{Certificate, Header, Height, JobId, Tx, merkle::Inclusion, validators_digest};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct SignedTransaction {
    /// `snapshot_create`, `snapshot_delete`, `image_create` or `job`.
    #[serde(rename = "type")]
    request_type: String,
    payload: Metadata,
    /// `0x` and hexadecimal digits, or Base64: ECDSA P-256 with SHA-256, or Ed25519, over the text
    /// `{"network":…,"payload":…,"type":…}` with sorted names and without spaces.
    signature: String,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Transaction {
    tx_hash: Digest,
    /// The type of a signed request, or else the ledger's own name for the transaction.
    #[serde(rename = "type")]
    tx_type: String,
    payload: Value,
    /// The signature of a signed request: `0x` and hexadecimal digits.
    signature: Option<String>,
    /// Its key: a `SubjectPublicKeyInfo` in Base64.
    public_key: Option<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct CommittedTransaction {
    #[serde(flatten)]
    transaction: Transaction,
    /// Always `committed`.
    status: String,
    block_height: Height,
    merkle_proof: MerkleProof,
    /// The job that the request has just ordered.
    job: Option<JobId>,
}

/// Leads from a transaction to the `tx_root` of its block, as in RFC 9162, section 2.1.3.
#[derive(Serialize, Deserialize, JsonSchema)]
struct MerkleProof {
    /// The canonical bytes of the transaction, in Base64.
    leaf: String,
    index: u64,
    size: u64,
    /// In hexadecimal, as is the root.
    hashes: Vec<String>,
    root: String,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct CommittedBlock {
    height: Height,
    hash: Digest,
    parent_hash: Digest,
    /// In UTC, as in RFC 3339.
    time: String,
    /// In hexadecimal.
    tx_root: String,
    /// The canonical bytes of the header, in Base64.
    header: String,
    transactions: Vec<Transaction>,
    /// Block 0 needs none.
    commit_proof: Option<CommitProof>,
}

/// Signatures over this block, or over a later one that descends from it.
#[derive(Serialize, Deserialize, JsonSchema)]
struct CommitProof {
    block_height: Height,
    block_hash: Digest,
    /// The headers after this block, up to the signed one, in Base64.
    headers: Vec<String>,
    /// What each validator signed with Ed25519, in Base64. It ends with the block's hash.
    message: String,
    signatures: Vec<ValidatorSignature>,
    /// How many signatures are needed. Null if the validators have changed since. Verifiers take
    /// the validators from the genesis, and never from a proof.
    threshold: Option<u32>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct ValidatorSignature {
    /// Its position among the validators.
    index: u32,
    /// Null if the validators have changed since.
    validator: Option<PublicKey>,
    /// In Base64.
    signature: String,
}

pub(super) fn routes() -> Vec<Route> {
    vec![
        route(
            Method::POST,
            "/consensus/transactions",
            Operation {
                id: "SubmitTransaction",
                about: "Checks the signature of a request, carries it out, and answers when it \
                        is final on the ledger. A repeated request gets 409.",
                request: json::<SignedTransaction>(),
                answer: json::<CommittedTransaction>(),
            },
            submit,
        ),
        route(
            Method::GET,
            "/consensus/transactions/{tx_hash}",
            Operation {
                id: "GetTransaction",
                about: "Gets a final transaction with the proof that its block has it.",
                request: Content::Nothing,
                answer: json::<CommittedTransaction>(),
            },
            |mut call: Call| async move {
                let digest = call.path::<String>().await?.parse().map_err(malformed)?;
                answer(&committed(&call.node, digest).await?)
            },
        ),
        route(
            Method::GET,
            "/consensus/blocks/{height}",
            Operation {
                id: "GetCommittedBlock",
                about: "Gets a final block with the signatures of the validators.",
                request: Content::Nothing,
                answer: json::<CommittedBlock>(),
            },
            block,
        ),
    ]
}

async fn submit(call: Call) -> HandlerResult {
    let (node, SignedTransaction { request_type, payload, signature }) =
        call.body(path::REQUEST_BYTES).await?;
    let request_type = request_type.parse().map_err(malformed)?;
    let attested = node.ask(Attest { request_type, payload, signature }).await?;
    answer(&CommittedTransaction { job: attested.job, ..committed(&node, attested.tx).await? })
}

async fn committed(node: &Node, digest: Digest) -> Result<CommittedTransaction, ApiError> {
    let placed = node.ask(GetTx { digest }).await?;
    let block = node.ask(GetFinalBlock { height: placed.height }).await?.block;
    let leaves: Vec<_> = block.txs.iter().map(Tx::encode).collect();
    let Inclusion { index, size, path } = Inclusion::of(&leaves, placed.index as usize)
        .ok_or_else(|| ApiError::new(Code::Internal, "the block lacks its transaction"))?;
    let leaf = BASE64.encode(&placed.tx.encode());
    let hashes = path.iter().map(hex).collect();
    Ok(CommittedTransaction {
        transaction: describe(&placed.tx)?,
        status: "committed".into(),
        block_height: placed.height,
        merkle_proof: MerkleProof { leaf, index, size, hashes, root: hex(&block.header.tx_root) },
        job: None,
    })
}

fn describe(tx: &Tx) -> Result<Transaction, ApiError> {
    let internal = |error: serde_json::Error| ApiError::new(Code::Internal, error.to_string());
    let tx_hash = tx.digest();
    if let Tx::Attest(signed) = tx {
        let request = &signed.payload;
        return Ok(Transaction {
            tx_hash,
            tx_type: request.request_type.to_string(),
            // Validators do not read the payload, so another owner's may not be JSON.
            payload: serde_json::from_str(&request.payload)
                .unwrap_or_else(|_| request.payload.as_str().into()),
            signature: Some(format!("0x{}", HEXLOWER.encode(&request.signature))),
            public_key: Some(BASE64.encode(&request.key)),
        });
    }
    // A transaction is an object with one field, which is named after its kind.
    let fields: Metadata =
        serde_json::to_value(tx).and_then(serde_json::from_value).map_err(internal)?;
    let (tx_type, payload) = fields.into_iter().next().unwrap_or_default();
    Ok(Transaction { tx_hash, tx_type, payload, signature: None, public_key: None })
}

async fn block(mut call: Call) -> HandlerResult {
    let height = Height(call.path().await?);
    let FinalBlock { block, finality } = call.node.ask(GetFinalBlock { height }).await?;
    let present = call.node.ask(GetValidators {}).await?.validators;
    let present: Vec<_> = present.iter().map(|validator| validator.node).collect();
    let header = &block.header;
    let encode = |it: &Header| BASE64.encode(&canonical::encode(it));
    let commit_proof = finality.map(|finality| {
        let signed = finality.above.last().unwrap_or(header);
        let certificate = &finality.certificate;
        let validators = Some(&present).filter(|all| validators_digest(all) == signed.validators);
        let signatures =
            certificate.signatures.iter().map(|(index, signature)| ValidatorSignature {
                index: *index,
                validator: validators.and_then(|all| all.get(*index as usize)).copied(),
                signature: BASE64.encode(&signature.0),
            });
        CommitProof {
            block_height: signed.height,
            block_hash: signed.digest(),
            headers: finality.above.iter().map(encode).collect(),
            message: BASE64.encode(&certificate.signing_bytes(header.network)),
            signatures: signatures.collect(),
            threshold: validators.map(|all| Certificate::quorum(all.len()) as u32),
        }
    });
    answer(&CommittedBlock {
        height,
        hash: header.digest(),
        parent_hash: header.parent,
        time: header.time.to_string(),
        tx_root: hex(&header.tx_root),
        header: encode(header),
        transactions: block.txs.iter().map(describe).collect::<Result<_, _>>()?,
        commit_proof,
    })
}

fn hex(digest: &Digest) -> String {
    HEXLOWER.encode(digest.as_bytes())
}
