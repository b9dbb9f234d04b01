//! The source that reads the objects under a prefix in the order of their names.

use super::{Chunk, Source, decode_position, encode_position};
use crate::{
    Error,
    decode::{Decoder, Output},
    s3::Bucket,
};
use bytes::{Buf, BytesMut};
use protocol::{
    flow::{Format, S3Address},
    port::Answer,
};
use serde::{Deserialize, Serialize};
use std::{collections::VecDeque, time::Duration};

/// The minimum and maximum pause after a listing without new objects. It doubles each time, because
/// stores charge for each listing.
const POLL: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));
const READ_BYTES: usize = 4 << 20;
/// Steps after which a chunk with lines is returned, however small the objects are.
const STEPS: usize = 128;

/// The latest object.
#[derive(Default, Serialize, Deserialize)]
struct Position {
    key: String,
    /// Whether part of it is still unread.
    is_open: bool,
    offset: u64,
    etag: Option<String>,
    decoder: Decoder,
}

pub(super) struct S3Source {
    bucket: Bucket,
    follow: bool,
    format: Format,
    position: Position,
    /// The bytes from the offset on that are fetched.
    pending: BytesMut,
    is_fetched: bool,
    /// The names after the latest object.
    listed: VecDeque<String>,
    is_all_listed: bool,
}

impl S3Source {
    pub(super) async fn open(
        bucket: Bucket,
        follow: bool,
        format: Format,
        position: Option<&str>,
    ) -> Result<Self, Error> {
        let mut source = Self {
            bucket,
            follow,
            format,
            position: decode_position(position)?,
            pending: BytesMut::new(),
            is_fetched: false,
            listed: VecDeque::new(),
            is_all_listed: false,
        };
        source.list().await?;
        if !follow && position.is_none() && source.listed.is_empty() {
            return Err(Error::Failed(format!(
                "The bucket has no object whose name begins with {:?}. Correct the URL, or follow it \
                 to wait for objects.",
                source.bucket.prefix
            )));
        }
        Ok(source)
    }

    async fn list(&mut self) -> Result<(), Error> {
        let page = self.bucket.list(&self.position.key).await?;
        (self.listed, self.is_all_listed) = (page.keys.into(), page.is_last);
        Ok(())
    }

    /// Makes at most one request. Returns false if all that is listed is read.
    async fn step(&mut self, output: &mut Output) -> Result<bool, Error> {
        if self.position.is_open {
            let Position { key, decoder, offset, .. } = &mut self.position;
            let used = decoder.decode(&self.pending, self.format, self.is_fetched, output);
            let used = used.map_err(|reason| reason.of(&format!("The object {key:?}")))?;
            self.pending.advance(used);
            *offset += used as u64;
            if self.is_fetched {
                self.position.is_open = !self.pending.is_empty();
            } else if !output.is_full() {
                self.fetch(output).await?;
            }
        } else if let Some(key) = self.listed.pop_front() {
            // Consoles create an empty object for each folder.
            self.begin(!key.ends_with('/'), key);
        } else if self.is_all_listed {
            return Ok(false);
        } else {
            self.list().await?;
        }
        Ok(true)
    }

    fn begin(&mut self, is_open: bool, key: String) {
        self.position = Position { key, is_open, ..Position::default() };
        self.pending.clear();
        self.is_fetched = false;
    }

    async fn fetch(&mut self, output: &mut Output) -> Result<(), Error> {
        let key = self.position.key.clone();
        let offset = self.position.offset + self.pending.len() as u64;
        let piece = match S3Address::is_addressable(&key) {
            true => self.bucket.read(&key, offset, READ_BYTES).await?,
            false => None,
        };
        match piece {
            None => {
                let reason = "The object was deleted before it was read, or no URL can name it.";
                output.reject(key.as_bytes(), reason);
                self.begin(false, key);
            }
            // The object was replaced.
            Some(piece) if offset > 0 && piece.etag != self.position.etag => self.begin(true, key),
            Some(piece) => {
                self.pending.extend_from_slice(&piece.bytes);
                (self.position.etag, self.is_fetched) = (piece.etag, piece.is_last);
            }
        }
        Ok(())
    }
}

impl Source for S3Source {
    fn next(&mut self, max_bytes: usize) -> Answer<'_, Result<Chunk, Error>> {
        Box::pin(async move {
            let (mut output, mut origin) = (Output::new(max_bytes), String::new());
            let (mut pause, mut steps, mut ended) = (POLL.0, 0, false);
            while !ended && !output.is_full() && steps < STEPS {
                if output.is_empty() {
                    origin = format!("{}, from byte {}", self.position.key, self.position.offset);
                } else {
                    steps += 1;
                }
                match self.step(&mut output).await {
                    Ok(true) => {}
                    Ok(false) if !self.follow => ended = true,
                    Ok(false) if output.is_empty() => {
                        tokio::time::sleep(pause).await;
                        pause = POLL.1.min(pause * 2);
                        self.is_all_listed = false;
                    }
                    Err(error) if output.is_empty() => return Err(error),
                    // The lines before an error go first. The next call hits the error again.
                    Ok(false) | Err(_) => break,
                }
            }
            let position = encode_position(&self.position);
            Ok(Chunk { content: output.content, position, origin, ended })
        })
    }

    fn accepted(&mut self) -> Answer<'_, Result<(), Error>> {
        Box::pin(async { Ok(()) })
    }
}
