//! `/storage`: objects and the chunks of snapshots. They are files in the store with the names
//! `objects/ID` and `SNAPSHOT/chunks/INDEX`.

use super::{Call, Content, Node, Operation, Route, answer, json, route};
use crate::{
    files,
    handlers::{HandlerResult, malformed},
    upload,
};
use api::{
    ApiError, Code, StoredFile, path,
    request::list::{GetStatus, RemoveName, SetName},
};
use axum::{body::Body, extract::State, http::Method};
use concurrency::lock;
use data_encoding::{BASE64, HEXLOWER};
use identity::Digest;
use objects::Cid;
use protocol::catalog::Name;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::sync::{Arc, Mutex};

const CHUNK_BYTES: usize = 64 << 20;
/// A chunk of 64 MiB in Base64, with line breaks and the other fields.
const CHUNK_REQUEST_BYTES: usize = 90 << 20;

#[derive(Serialize, Deserialize, JsonSchema)]
struct StoredObject {
    /// Its name in the catalog.
    name: String,
    cid: Cid,
    size: u64,
    /// The SHA-256 of its bytes, in hexadecimal.
    hash: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct NewChunk {
    snapshot_id: String,
    chunk_index: u32,
    /// At most 64 MiB, in Base64.
    data: String,
    /// The SHA-256 of the data, in hexadecimal. It may begin with `sha256-` or `sha256:`.
    hash: String,
}

pub(super) fn routes() -> Vec<Route> {
    let object = "/storage/objects/{*object_id}";
    let stored = json::<StoredObject>();
    vec![
        route(
            Method::PUT,
            object,
            Operation {
                id: "PutObject",
                about: "Stores an object of any size under an id. An id that is a CID or a \
                        SHA-256 in hexadecimal must match the content.",
                request: Content::Bytes,
                answer: stored,
            },
            put_object,
        ),
        route(
            Method::GET,
            object,
            Operation {
                id: "GetObject",
                about: "Gets an object by its id or its CID, or the part that the header \
                        `Range` names.",
                request: Content::Nothing,
                answer: Content::Bytes,
            },
            get_object,
        ),
        route(
            Method::DELETE,
            object,
            Operation {
                id: "DeleteObject",
                about: "Deletes the id of an object. The node frees its space later.",
                request: Content::Nothing,
                answer: Content::Nothing,
            },
            |mut call: Call| async move {
                let name = object_name(&call.path::<String>().await?)?;
                call.node.ask(RemoveName { name: call.node.own(&name).await? }).await?;
                answer(&())
            },
        ),
        route(
            Method::POST,
            "/storage/chunks",
            Operation {
                id: "PutChunk",
                about: "Checks a chunk of a snapshot against its hash, and stores it. Other \
                        data under the same index gets 409.",
                request: json::<NewChunk>(),
                answer: stored,
            },
            put_chunk,
        ),
        route(
            Method::GET,
            "/storage/chunks/{snapshot_id}/{chunk_index}",
            Operation {
                id: "GetChunk",
                about: "Gets a chunk of a snapshot.",
                request: Content::Nothing,
                answer: Content::Bytes,
            },
            |mut call: Call| async move {
                let (snapshot, index): (String, u32) = call.path().await?;
                let cid = call.node.content_of(&chunk_name(&snapshot, index)?).await?;
                send(call, cid).await
            },
        ),
    ]
}

fn object_name(id: &str) -> Result<Name, ApiError> {
    format!("objects/{id}").parse().map_err(malformed)
}

fn chunk_name(snapshot: &str, index: u32) -> Result<Name, ApiError> {
    format!("{snapshot}/chunks/{index}").parse().map_err(malformed)
}

impl Node {
    /// The full name, because another owner could be called `objects`.
    async fn own(&self, name: &Name) -> Result<String, ApiError> {
        Ok(format!("{}/{name}", self.ask(GetStatus {}).await?.owner))
    }

    async fn content_of(&self, name: &Name) -> Result<Cid, ApiError> {
        let cid = self.entry_if_any(&self.own(name).await?).await?.and_then(|entry| entry.cid);
        cid.ok_or_else(|| ApiError::new(Code::NotFound, format!("nothing is stored as {name}")))
    }

    /// The request that names a stored file, and the answer for the client.
    async fn naming(
        &self,
        name: &Name,
        file: StoredFile,
        hash: String,
    ) -> Result<(SetName, StoredObject), ApiError> {
        let StoredFile { cid, size_bytes: size } = file;
        let metadata = [("size".into(), size.into()), ("sha256".into(), hash.clone().into())];
        let full = self.own(name).await?;
        let metadata = metadata.into_iter().collect();
        let request = SetName { name: full, cid: Some(cid), metadata, ..SetName::default() };
        Ok((request, StoredObject { name: name.to_string(), cid, size, hash }))
    }
}

async fn put_object(mut call: Call) -> HandlerResult {
    let id: String = call.path().await?;
    let (name, Call { node, request }) = (object_name(&id)?, call);
    node.caller.check_write(&name)?;
    let hasher = Arc::new(Mutex::new(Sha256::new()));
    let shared = hasher.clone();
    let see = move |piece: &[u8]| lock(&shared).update(piece);
    let file = upload::store(&node.state, request.into_body(), see).await?;
    let hash = HEXLOWER.encode(&lock(&hasher).finalize_reset());
    let is_hash = id.len() == hash.len() && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    if (is_hash && !id.eq_ignore_ascii_case(&hash))
        || id.parse().is_ok_and(|cid: Cid| cid != file.cid)
    {
        let message = format!("the id does not match the content's hash: {hash}, or {}", file.cid);
        return Err(ApiError::new(Code::ContentMismatch, message).into());
    }
    let (request, stored) = node.naming(&name, file, hash).await?;
    node.ask(request).await?;
    answer(&stored)
}

async fn get_object(mut call: Call) -> HandlerResult {
    let id: String = call.path().await?;
    let cid = match id.parse() {
        Ok(cid) => cid,
        Err(_) => call.node.content_of(&object_name(&id)?).await?,
    };
    send(call, cid).await
}

async fn send(Call { node, mut request }: Call, cid: Cid) -> HandlerResult {
    *request.uri_mut() = format!("{}/{cid}", path::FILES_PATH).parse().map_err(malformed)?;
    files::file(State(node.state), axum::Extension(node.caller), request).await
}

async fn put_chunk(call: Call) -> HandlerResult {
    let _permit = call.node.state.chunks.clone().acquire_owned().await;
    let (node, NewChunk { snapshot_id, chunk_index, mut data, hash }) =
        call.body(CHUNK_REQUEST_BYTES).await?;
    let name = chunk_name(&snapshot_id, chunk_index)?;
    node.caller.check_write(&name)?;
    // The program base64 breaks its lines.
    data.retain(|character| !character.is_ascii_whitespace());
    let data =
        BASE64.decode(data.as_bytes()).map_err(|_| malformed("the data is not in Base64"))?;
    if data.len() > CHUNK_BYTES {
        return Err(ApiError::new(Code::TooLarge, "a chunk has at most 64 MiB").into());
    }
    let found = HEXLOWER.encode(Digest::plain(&data).as_bytes());
    let claimed = ["sha256-", "sha256:"].iter().find_map(|start| hash.strip_prefix(start));
    if !claimed.unwrap_or(&hash).eq_ignore_ascii_case(&found) {
        let message = format!("the SHA-256 of the data is {found}, and not the given hash");
        return Err(ApiError::new(Code::ContentMismatch, message)
            .next("send the chunk again")
            .into());
    }
    let file = upload::store(&node.state, Body::from(data), |_| {}).await?;
    let (request, stored) = node.naming(&name, file, found).await?;
    node.set_once(request).await?;
    answer(&stored)
}
