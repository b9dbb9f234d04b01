//! Gives a packed service its arguments, and compares it with the one that runs.

use super::{read, store_block};
use crate::failure::Failure;
use api::NodeApi;
use identity::canonical;
use objects::{Block, Cid, Codec};
use protocol::service::{Program, Service};
use std::sync::Arc;

/// Stores a copy of a service that runs with these arguments. In a box they replace the default
/// ones.
///
/// # Errors
/// If the service cannot be read, or would be too large.
pub async fn with_run_args(
    node: Arc<impl NodeApi>,
    cid: Cid,
    args: Vec<String>,
) -> Result<Cid, Failure> {
    if args.is_empty() {
        return Ok(cid);
    }
    let mut service = read(&*node, cid).await?;
    match &mut service.program {
        Program::Wasm(program) => program.run_args = args,
        Program::Box(program) => program.run_args = args,
    }
    service.check().map_err(|error| Failure::usage(error.to_string()))?;
    store_block(node, Block::of(Codec::DagCbor, canonical::encode(&service))).await
}

/// Whether two services and their children differ at most in which arguments are defaults. That
/// matters only to jobs, and older versions did not record it.
///
/// # Errors
/// If one of them is out of reach.
pub async fn runs_the_same(node: &impl NodeApi, running: Cid, new: Cid) -> Result<bool, Failure> {
    // A running service has at most `TREE_INSTANCES` components, which bounds the loop.
    let mut pairs = vec![(running, new)];
    while let Some((running, new)) = pairs.pop() {
        if running == new {
            continue;
        }
        let running = without_defaults(read(node, running).await?);
        let mut new = without_defaults(read(node, new).await?);
        for (old_child, child) in running.children.values().zip(new.children.values_mut()) {
            pairs.push((old_child.service, child.service));
            child.service = old_child.service;
        }
        if running != new {
            return Ok(false);
        }
    }
    Ok(true)
}

fn without_defaults(mut service: Service) -> Service {
    if let Program::Box(program) = &mut service.program
        && program.run_args.is_empty()
    {
        program.default_args = 0;
    }
    service
}
