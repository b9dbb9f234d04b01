//! Corrects the XML that `s3s` writes, where clients would misread it.

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::header::TRANSFER_ENCODING;
use s3s::{Body, HttpResponse};

const DECLARATION: &[u8] = br#"<?xml version="1.0" encoding="UTF-8"?>"#;

/// Leaves the content of objects alone: `s3s` streams that, with a length.
pub(crate) fn correct(response: HttpResponse) -> HttpResponse {
    // Only the slow completion of an upload is sent in chunks.
    let is_slow = response.headers().contains_key(TRANSFER_ENCODING);
    response.map(|body| match body.bytes() {
        Some(xml) if xml.contains(&b'\r') => Body::from(escape_carriage_returns(&xml)),
        None if is_slow => {
            Body::http_body_unsync(body.map_frame(|frame| frame.map_data(without_declaration)))
        }
        _ => body,
    })
}

/// XML parsers turn a literal carriage return into a line feed, which changes a key.
fn escape_carriage_returns(xml: &[u8]) -> String {
    String::from_utf8_lossy(xml).replace('\r', "&#13;")
}

/// `s3s` sends the declaration alone when a slow answer begins, and repeats it before an error.
fn without_declaration(piece: Bytes) -> Bytes {
    if piece.len() > DECLARATION.len() && piece.starts_with(DECLARATION) {
        return piece.slice(DECLARATION.len()..);
    }
    piece
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operations::Reply;
    use futures::FutureExt;
    use hyper::Request;
    use s3s::{S3, S3Request, S3Response, dto, s3_error, service::S3ServiceBuilder};

    struct Fake;

    #[async_trait::async_trait]
    impl S3 for Fake {
        async fn list_objects(
            &self,
            _: S3Request<dto::ListObjectsInput>,
        ) -> Reply<dto::ListObjectsOutput> {
            let contents = vec![dto::Object { key: Some("Icon\r".into()), ..Default::default() }];
            let output = dto::ListObjectsOutput { contents: Some(contents), ..Default::default() };
            Ok(S3Response::new(output))
        }

        async fn get_object(
            &self,
            _: S3Request<dto::GetObjectInput>,
        ) -> Reply<dto::GetObjectOutput> {
            let body = Some(Body::from(Bytes::from_static(b"line\r\n")).into());
            Ok(S3Response::new(dto::GetObjectOutput { body, ..Default::default() }))
        }

        async fn complete_multipart_upload(
            &self,
            _: S3Request<dto::CompleteMultipartUploadInput>,
        ) -> Reply<dto::CompleteMultipartUploadOutput> {
            let failure = async { Err(s3_error!(PreconditionFailed)) }.boxed();
            Ok(S3Response::new(dto::CompleteMultipartUploadOutput {
                future: Some(failure),
                ..Default::default()
            }))
        }
    }

    async fn answer(method: &str, target: &str, body: &str) -> String {
        let request = Request::builder().method(method).uri(target);
        let request = request.body(Body::from(body.to_string())).unwrap();
        let response = S3ServiceBuilder::new(Fake).build().call(request).await.unwrap();
        let bytes = correct(response).into_body().collect().await.unwrap().to_bytes();
        String::from_utf8(bytes.to_vec()).unwrap()
    }

    #[tokio::test]
    async fn a_carriage_return_survives_in_a_key_and_in_content() {
        let listing = answer("GET", "/data", "").await;
        assert!(listing.contains("<Key>Icon&#13;</Key>"), "{listing}");
        assert_eq!(answer("GET", "/data/key", "").await, "line\r\n");
    }

    #[tokio::test]
    async fn the_error_of_a_slow_completion_is_well_formed() {
        let xml = answer("POST", "/data/key?uploadId=1", "<CompleteMultipartUpload/>").await;
        let rest = xml.as_bytes().strip_prefix(DECLARATION).unwrap();
        assert!(rest.trim_ascii().starts_with(b"<Error><Code>PreconditionFailed<"), "{xml}");
    }
}
