//! The messages with which two nodes exchange entries. Each side asks in turn, until it says `Done`.

use crate::outbox::Usage;
use anyhow::Context;
use identity::{Digest, canonical};
use protocol::{
    HomeSignature, Time,
    accounts::{Amount, Entry},
    port::{Protocol, Stream, read_frame, write_frame},
};
use serde::{Deserialize, Serialize};

pub(crate) const ACCOUNTS: Protocol = Protocol("/polity/accounts/1");
const MESSAGE_BYTES: usize = 16 << 20;
/// A message that has reached this size takes no further entry or offer.
pub(crate) const BATCH_BYTES: usize = 1 << 20;
pub(crate) const PAGE_IDS: usize = 4_096;

/// How many rows of a peer's log were read, and the id in the last one. A log from a backup has
/// another id there, or none.
pub(crate) type Cursor = Option<(u64, Digest)>;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Message {
    /// Asks for the next ids that the sender may see. They start over if the cursor does not fit.
    List(Cursor),
    Ids(Vec<Digest>, Cursor),
    /// Asks for the first of these entries.
    Get(Vec<Digest>),
    Entries(Vec<Entry>),
    /// Asks the creditor to sign these bills too.
    Offers(Vec<Offer>),
    /// Asks the creditor to confirm a payment.
    Paid {
        amount: Amount,
        reference: String,
    },
    /// The answer to `Offers` and `Paid`, after which the sender fetches the new entries.
    Answer {
        refusal: Option<String>,
    },
    Done,
}

/// The bill for some usage, which the debtor has signed.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Offer {
    pub(crate) usage: Usage,
    pub(crate) time: Time,
    pub(crate) debtor: HomeSignature,
}

pub(crate) struct Connection(pub(crate) Stream);

impl Connection {
    pub(crate) async fn send(&mut self, message: Message) -> anyhow::Result<()> {
        Ok(write_frame(&mut self.0, &canonical::encode(&message)).await?)
    }

    pub(crate) async fn receive(&mut self) -> anyhow::Result<Message> {
        let frame =
            read_frame(&mut self.0, MESSAGE_BYTES).await?.context("it closed the stream")?;
        Ok(canonical::decode(&frame, MESSAGE_BYTES)?)
    }

    pub(crate) async fn ask(&mut self, request: Message) -> anyhow::Result<Message> {
        self.send(request).await?;
        self.receive().await
    }
}
