//! The service `Files`.

use crate::{
    Chunks, RestRequest,
    error::{malformed, status, with_stable_code},
    fields::parse,
    pb::{self, files_server::Files},
    session::{Messages, RpcResult, Session, collect, objects, whole},
};
use api::{
    ApiError, Code, FileEntry, StoredFile, path,
    request::{Format, Json, escaped, list::GetPrivateFile},
};
use futures::{StreamExt, TryStreamExt, stream};
use objects::LinkCid;
use std::sync::{Arc, OnceLock};
use tonic::{Request, Response, Status, Streaming};

/// The data of one message in a stream.
const CHUNK_BYTES: usize = 256 << 10;
/// By default, clients refuse a message of more than 4 MiB.
const MAX_UNARY_BYTES: usize = 4_000_000;

#[tonic::async_trait]
impl Files for Session {
    type DownloadFileStream = Messages<pb::Chunk>;
    type ListDirectoryStream = Messages<pb::DirectoryEntry>;

    async fn put_file(&self, request: Request<pb::UploadRequest>) -> RpcResult<pb::StoredFile> {
        let pb::UploadRequest { data, upload } = request.into_inner();
        self.store(upload, whole(data)).await.map_err(status)
    }

    async fn upload_file(
        &self,
        request: Request<Streaming<pb::UploadRequest>>,
    ) -> RpcResult<pb::StoredFile> {
        let mut messages = request.into_inner();
        let first = messages.message().await?.unwrap_or_default();
        // The REST API reports any failure of the body as `cut`, so this keeps the cause.
        let failure = Arc::new(OnceLock::new());
        let (cause, upload, limit) = (failure.clone(), first.upload.clone(), self.message_bytes);
        let later = messages.map(move |message| {
            let data = message.and_then(|message| later_data(message, upload.as_deref()));
            data.map_err(|error| {
                let error = cause.get_or_init(|| with_stable_code(error, limit));
                ApiError::new(Code::Cut, error.message())
            })
        });
        let stored = self.store(first.upload, whole(first.data).chain(later).boxed()).await;
        stored.map_err(|error| failure.get().cloned().unwrap_or_else(|| status(error)))
    }

    async fn get_file(&self, request: Request<pb::FileRequest>) -> RpcResult<pb::Chunk> {
        let body = self.read(request.into_inner()).await?;
        let data = collect(body, MAX_UNARY_BYTES).await.map_err(|error| match error.code {
            Code::TooLarge => error.next("call DownloadFile, or set 'offset' and 'length'"),
            _ => error,
        });
        Ok(Response::new(pb::Chunk { data: data.map_err(status)? }))
    }

    async fn download_file(
        &self,
        request: Request<pb::FileRequest>,
    ) -> RpcResult<Self::DownloadFileStream> {
        Ok(Response::new(chunks(self.read(request.into_inner()).await?)))
    }

    async fn list_directory(
        &self,
        request: Request<pb::ListDirectoryRequest>,
    ) -> RpcResult<Self::ListDirectoryStream> {
        let request = request.into_inner();
        let path = content_path(&request.cid, &request.path).map_err(status)?;
        let entries = objects::<FileEntry>(self.get(path + "/", None).await?);
        let entries = entries.map_ok(|FileEntry { name, cid, dag_bytes }| pb::DirectoryEntry {
            name,
            cid: cid.to_string(),
            dag_bytes,
        });
        Ok(Response::new(entries.boxed()))
    }
}

impl Session {
    async fn store(
        &self,
        upload: Option<String>,
        body: Chunks,
    ) -> Result<Response<pb::StoredFile>, ApiError> {
        let path = match upload.as_deref() {
            None => path::FILES_PATH.into(),
            Some("") => return Err(malformed("upload", "it is empty")),
            Some(name) => format!("{}/{}", path::UPLOADS_PATH, escaped(name).replace('/', "%2F")),
        };
        let answer =
            self.rest.send(RestRequest { method: "POST", path, range: None, body }).await?;
        let stored: StoredFile = Json::decode(collect(answer, path::REQUEST_BYTES).await?)?;
        let (cid, size_bytes) = (stored.cid.to_string(), stored.size_bytes);
        Ok(Response::new(pb::StoredFile { cid, size_bytes }))
    }

    async fn read(&self, request: pb::FileRequest) -> Result<Chunks, Status> {
        let pb::FileRequest { cid, path, offset, length, private_job } = request;
        let range = match (offset, length) {
            (0, 0) => None,
            (_, 0) => Some(format!("bytes={offset}-")),
            _ => Some(format!("bytes={offset}-{}", offset.saturating_add(length - 1))),
        };
        let Some(job) = private_job else {
            return self.get(content_path(&cid, &path).map_err(status)?, range).await;
        };
        if range.is_some() || !path.is_empty() {
            return Err(status(malformed("private_job", "it excludes path, offset and length")));
        }
        let job = parse("private_job", &job).map_err(status)?;
        self.send(GetPrivateFile { job, cid: parse("cid", &cid).map_err(status)? }).await
    }
}

/// Cuts a body into messages.
pub(crate) fn chunks(body: Chunks) -> Messages<pb::Chunk> {
    let pieces = body.map_err(status).map_ok(|data| {
        let starts = (0..data.len()).step_by(CHUNK_BYTES);
        stream::iter(starts.map(move |start| {
            let data = data.slice(start..data.len().min(start + CHUNK_BYTES));
            Ok::<_, Status>(pb::Chunk { data })
        }))
    });
    pieces.try_flatten().boxed()
}

/// Refuses a name that comes too late, because the file would not be private.
fn later_data(message: pb::UploadRequest, upload: Option<&str>) -> Result<bytes::Bytes, Status> {
    if message.upload.is_some() && message.upload.as_deref() != upload {
        return Err(status(malformed("upload", "it differs from that of the first message")));
    }
    Ok(message.data)
}

/// The REST path of content, without the slash that would ask for a listing.
fn content_path(cid: &str, below: &str) -> Result<String, ApiError> {
    parse::<LinkCid>("cid", cid)?;
    let mut whole = format!("{}/{}", path::FILES_PATH, escaped(cid));
    for name in below.split('/').filter(|name| !matches!(*name, "" | ".")) {
        if name == ".." {
            return Err(malformed("path", "it must not contain '..'"));
        }
        whole.push('/');
        whole.push_str(&escaped(name));
    }
    Ok(whole)
}
