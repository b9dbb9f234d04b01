//! The checks that rows of the list name: of a request's bounds, and of an answer against its
//! request.

use super::list::{
    AddEdgeDevices, AddTasks, CheckGrants, FindResults, GetBlock, GetBlocks, GetPrivateBlocks,
    HasBlocks, ListPins, OrderJob,
};
use crate::{ApiError, Code, KnownTask, error::malformed_answer, path};
use bytes::Bytes;

fn at_most(count: usize, most: usize, what: &str) -> Result<(), ApiError> {
    if count <= most {
        return Ok(());
    }
    let message = format!("{count} {what}, at most {most} at once");
    Err(ApiError::new(Code::TooLarge, message))
}

pub(super) fn short_key(request: &OrderJob) -> Result<(), ApiError> {
    let key = request.order.idempotency_key.as_ref();
    if key.is_none_or(|key| (1..=path::IDEMPOTENCY_KEY_CHARS).contains(&key.chars().count())) {
        return Ok(());
    }
    let most = path::IDEMPOTENCY_KEY_CHARS;
    Err(ApiError::new(Code::Malformed, format!("an idempotency key has 1 to {most} characters")))
}

pub(super) fn some_tasks(request: &AddTasks) -> Result<(), ApiError> {
    if request.tasks.is_empty() {
        return Err(ApiError::new(Code::Malformed, "the request's list of tasks is empty"));
    }
    Ok(())
}

pub(super) fn few_blocks(request: &GetBlocks) -> Result<(), ApiError> {
    at_most(request.cids.len(), path::CIDS, "CIDs")
}

pub(super) fn few_cids(request: &HasBlocks) -> Result<(), ApiError> {
    at_most(request.cids.len(), path::CIDS, "CIDs")
}

pub(super) fn few_keys(request: &FindResults) -> Result<(), ApiError> {
    at_most(request.keys.len(), path::KEYS, "keys")
}

pub(super) fn few_devices(request: &AddEdgeDevices) -> Result<(), ApiError> {
    at_most(request.devices.len(), path::FLEET_ITEMS, "devices")
}

pub(super) fn few_chains(request: &CheckGrants) -> Result<(), ApiError> {
    at_most(request.chains.len(), path::FLEET_ITEMS, "grants")
}

pub(super) fn whole_position(request: &ListPins) -> Result<(), ApiError> {
    if request.after_label.is_some() == request.after_root.is_some() {
        return Ok(());
    }
    Err(ApiError::new(Code::Malformed, "after_label and after_root go together"))
}

fn one_for_each(answers: usize, questions: usize) -> Result<(), ApiError> {
    if answers == questions {
        return Ok(());
    }
    Err(malformed_answer(format!("{answers} answers to {questions} questions")))
}

pub(super) fn one_for_each_cid(request: &HasBlocks, answer: &[bool]) -> Result<(), ApiError> {
    one_for_each(answer.len(), request.cids.len())
}

pub(super) fn one_for_each_key(
    request: &FindResults,
    answer: &[Option<KnownTask>],
) -> Result<(), ApiError> {
    one_for_each(answer.len(), request.keys.len())
}

pub(super) fn matches_cid(request: &GetBlock, bytes: &Bytes) -> Result<(), ApiError> {
    let matches = request.cid.check(bytes);
    matches.map_err(|error| ApiError::new(Code::ContentMismatch, error.to_string()))
}

pub(super) fn first_blocks(request: &GetBlocks, blocks: &[Bytes]) -> Result<(), ApiError> {
    let got = blocks.len();
    let asked = request.cids.len();
    if got > asked || (got == 0) != (asked == 0) {
        return Err(malformed_answer(format!("{got} blocks, {asked} were asked for")));
    }
    let mut pairs = request.cids.iter().zip(blocks);
    pairs.try_for_each(|(cid, bytes)| matches_cid(&GetBlock { cid: *cid }, bytes))
}

pub(super) fn few_private_blocks(request: &GetPrivateBlocks) -> Result<(), ApiError> {
    at_most(request.cids.len(), path::CIDS, "CIDs")
}

pub(super) fn first_private_blocks(
    request: &GetPrivateBlocks,
    blocks: &[Bytes],
) -> Result<(), ApiError> {
    first_blocks(&GetBlocks { cids: request.cids.clone() }, blocks)
}
