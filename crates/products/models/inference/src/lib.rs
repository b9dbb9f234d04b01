//! Runs models as jobs, and serves them to clients of OpenAI's API.
//!
//! A [`Batch`] of items becomes the plan of an ordinary job, whose results are the answers.
//! A [`Server`] runs one such job for each request.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod batch;
mod groups;
mod server;

pub use batch::{AnswerFile, Batch, Item, fetch_model};
pub use server::Server;
