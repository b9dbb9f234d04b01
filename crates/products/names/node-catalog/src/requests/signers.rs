//! The keys of programs for which the owner vouches. They are entries of the catalog, so that all of
//! the owner's nodes know them.

use super::names::metadata_text;
use crate::{CatalogReplica, PendingWrite};
use api::{
    ApiError, Code, Metadata, NodeApi, SIGNER_PREFIX,
    request::list::{AddSigner, RemoveSigner},
};
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_ASN1, ECDSA_P256_SHA256_FIXED, ED25519, UnparsedPublicKey,
};
use catalog::EntryKey;
use data_encoding::{BASE64, HEXLOWER};
use futures::FutureExt;
use node_core::RoutesTo;
use protocol::{catalog::Entry, flow::check_name};
use rustls::pki_types::{SubjectPublicKeyInfoDer, pem::PemObject};

/// A request does not name its key, so the node tries every one.
const MAX_SIGNERS: usize = 256;
/// The name under which the owner's own key signs.
const OWNER: &str = "owner";
/// The bytes before an uncompressed P-256 point in a `SubjectPublicKeyInfo` (RFC 5480), in
/// hexadecimal.
const P256_START: &str = "3059301306072a8648ce3d020106082a8648ce3d030107034200";
/// The same for an Ed25519 key (RFC 8410).
const ED25519_START: &str = "302a300506032b6570032100";

/// A key that may sign requests.
pub(super) struct Signer {
    pub(super) name: String,
    /// A `SubjectPublicKeyInfo` in DER.
    pub(super) key: Vec<u8>,
}

enum Algorithm {
    P256,
    Ed25519,
}

/// The algorithm of a key, and its bytes without the envelope.
fn unwrap_key(key: &[u8]) -> Option<(Algorithm, &[u8])> {
    let after = |start: &str, length| {
        let (head, rest) = key.split_at_checked(start.len() / 2)?;
        (HEXLOWER.encode(head) == start && rest.len() == length).then_some(rest)
    };
    let p256 = after(P256_START, 65).map(|point| (Algorithm::P256, point));
    p256.or(after(ED25519_START, 32).map(|point| (Algorithm::Ed25519, point)))
}

impl Signer {
    pub(super) fn has_signed(&self, message: &[u8], signature: &[u8]) -> bool {
        let Some((algorithm, key)) = unwrap_key(&self.key) else { return false };
        let holds = |scheme| UnparsedPublicKey::new(scheme, key).verify(message, signature).is_ok();
        match algorithm {
            // OpenSSL and Go write DER, and Web Crypto writes the two numbers side by side.
            Algorithm::P256 => holds(&ECDSA_P256_SHA256_ASN1) || holds(&ECDSA_P256_SHA256_FIXED),
            Algorithm::Ed25519 => {
                UnparsedPublicKey::new(&ED25519, key).verify(message, signature).is_ok()
            }
        }
    }
}

pub(super) fn routes(routes: &mut RoutesTo<'_, CatalogReplica>) {
    routes.on(|catalog, request: AddSigner, call| catalog.add_signer(call.node, request).boxed());
    routes
        .on(|catalog, RemoveSigner { name }, call| catalog.remove_signer(call.node, name).boxed());
}

impl CatalogReplica {
    /// The owner's present key, and those for which it vouches.
    pub(super) fn signers(&self) -> Result<Vec<Signer>, ApiError> {
        self.with_resolver(|resolver| {
            let start = HEXLOWER.decode(ED25519_START.as_bytes()).expect("it is hexadecimal");
            let key = [&start, &resolver.ledger.present_key(&resolver.me).0[..]].concat();
            let vouched = resolver.catalog.winners(resolver.me, SIGNER_PREFIX);
            // Keys that a removed node vouched for do not count: it may have been stolen.
            let vouched = vouched
                .filter(|it| resolver.ledger.roster().node(&it.writer).is_some())
                .filter_map(|record| {
                    let entry = resolver.describe(record);
                    let key =
                        BASE64.decode(entry.metadata.get("key")?.as_str()?.as_bytes()).ok()?;
                    Some(Signer { name: entry.name.strip_prefix(SIGNER_PREFIX)?.into(), key })
                });
            Ok([Signer { name: OWNER.into(), key }].into_iter().chain(vouched).collect())
        })
    }

    fn signer_key(&self, name: &str) -> Result<EntryKey, ApiError> {
        let malformed = |error: protocol::Error| ApiError::new(Code::Malformed, error.to_string());
        check_name(name).map_err(|error| ApiError::new(Code::Malformed, error.to_string()))?;
        let name = format!("{SIGNER_PREFIX}{name}").parse().map_err(malformed)?;
        Ok(EntryKey { owner: self.owner()?, name, version: None })
    }

    async fn add_signer(&self, node: &dyn NodeApi, request: AddSigner) -> Result<(), ApiError> {
        let entry_key = self.signer_key(&request.name)?;
        let key = SubjectPublicKeyInfoDer::from_pem_slice(request.public_key.as_bytes()).ok();
        let found = key.as_ref().and_then(|key| Some((unwrap_key(key)?.0, key)));
        let (algorithm, key) = found.ok_or_else(|| {
            ApiError::new(
                Code::Malformed,
                "this is not an ECDSA P-256 or Ed25519 public key in PEM",
            )
            .next("get it from the private one with: openssl pkey -in KEY.pem -pubout")
        })?;
        if request.name == OWNER || self.signers()?.len() > MAX_SIGNERS {
            let message =
                format!("an owner vouches for at most {MAX_SIGNERS} keys, none named '{OWNER}'");
            return Err(ApiError::new(Code::Refused, message));
        }
        let algorithm = if matches!(algorithm, Algorithm::P256) { "ecdsa-p256" } else { "ed25519" };
        let fields = [("algorithm", algorithm.to_string()), ("key", BASE64.encode(key))];
        let metadata: Metadata =
            fields.into_iter().map(|(name, it)| (name.into(), it.into())).collect();
        let entry = Entry { metadata: metadata_text(metadata), ..Entry::default() };
        self.write_name(node, PendingWrite::new(entry_key, Some(entry))).await.map(drop)
    }

    async fn remove_signer(&self, node: &dyn NodeApi, name: String) -> Result<(), ApiError> {
        let key = self.signer_key(&name)?;
        if name == OWNER || self.signers()?.iter().all(|signer| signer.name != name) {
            return Err(ApiError::new(
                Code::NotFound,
                format!("you vouch for no key named {name}"),
            )
            .next("list them with: polity key signer"));
        }
        // An entry without a key stays for good, and a deletion only for 90 days.
        self.write_name(node, PendingWrite::new(key, Some(Entry::default()))).await.map(drop)
    }
}
