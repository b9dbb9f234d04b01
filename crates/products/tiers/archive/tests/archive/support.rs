//! Archives, content and an HTTP server for the tests.

use bytes::Bytes;
use protocol::port::{Archive, ArchiveAddress};
use std::{ops::Range, path::Path, sync::Arc};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpListener,
};

/// The secret key that the S3 server accepts.
pub(crate) const SECRET: &str = "right";

pub(crate) async fn open(address: &ArchiveAddress) -> Arc<dyn Archive> {
    archive::open(address, Some(SECRET), env!("CARGO_TARGET_TMPDIR").as_ref()).await.unwrap()
}

pub(crate) fn directory(path: &Path) -> ArchiveAddress {
    ArchiveAddress::Directory(path.display().to_string())
}

pub(crate) fn script(text: &str) -> ArchiveAddress {
    ArchiveAddress::Program {
        command: ["sh", "-c", text, "sh"].map(String::from).into(),
        secret: None,
    }
}

/// Bytes that cannot be compressed.
pub(crate) fn noise(seed: u32, size: usize) -> Bytes {
    let mut bytes = vec![0; size];
    blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof().fill(&mut bytes);
    bytes.into()
}

/// Answers each request by its first line and its range, until the test ends. Returns the URL.
pub(crate) async fn serve<F: Future<Output = (u16, Bytes)> + Send>(
    mut answer: impl FnMut(&str, Option<Range<usize>>) -> F + Send + 'static,
) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        loop {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            let mut head = String::new();
            while stream.read_line(&mut head).await.unwrap() > 2 {}
            let header = |name| head.lines().find_map(|line| line.strip_prefix(name));
            let number = |text: &str| text.parse::<usize>().unwrap();
            let mut body = vec![0; header("content-length: ").map_or(0, number)];
            stream.read_exact(&mut body).await.unwrap();
            let range = header("range: bytes=").and_then(|range| range.split_once('-'));
            let range = range.map(|(first, last)| number(first)..number(last) + 1);
            let Some(line) = head.lines().next() else { continue };
            let (status, body) = answer(line, range).await;
            let head = format!("HTTP/1.1 {status} -\r\nconnection: close\r\n\r\n");
            // The client hangs up on an answer that it does not want.
            drop(stream.write_all(&[head.as_bytes(), &body].concat()).await);
        }
    });
    url
}
