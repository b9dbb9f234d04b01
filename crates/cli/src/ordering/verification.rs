//! Chooses how many owners must agree on each task of a job, and describes that choice.

use super::{job::lenders::Lenders, linux_options, private_job, run_options::ExecutionOptions};
use crate::{diagnosis::parties, terminal::out::Out};
use api::NodeApi;
use client::{
    data::DataDir,
    exit::Exit,
    failure::Failure,
    job::{
        engine::EngineNeed,
        order::{self, Plan},
    },
    session::Session,
};
use protocol::{Kind, Verification};

/// How many owners must agree, a description of that, and why the job would be refused.
pub(super) type Choice = (Verification, String, Option<Failure>);

pub(super) async fn for_wasm(
    session: &Session<impl NodeApi>,
    plan: &Plan,
    execution: &ExecutionOptions,
    out: Out,
) -> Result<Choice, Failure> {
    let (node, home, asked) = (&session.node, &session.home, execution.verify);
    let online = client::nodes::parties_online(node, &home.status, asked).await?;
    let is_private = plan.table.private().is_some();
    let found = match is_private {
        true => Ok(private_job::verification(session, execution, out).await?),
        false => order::verification(asked, online, home.status.distinct),
    };
    let has_one_founder = parties::has_one_founder(&home.genesis);
    Ok(match (found, execution.verify) {
        (Ok((verification, _)), None) if has_one_founder && !is_private => {
            let how = "single, compared with nothing (the network has one founder)";
            (verification, how.to_string(), None)
        }
        (Ok((verification, _)), _)
            if verification.k > 1 && home.status.parties_before_outage.is_some() =>
        {
            let how = format!("{verification} (waits until your node reaches the others again)");
            (verification, how, None)
        }
        (Ok((verification, how)), _) => (verification, how, None),
        (Err(refusal), Some(asked)) => {
            let refusal = match has_one_founder {
                true => parties::needs_second_founder(&format!("--verify {asked}")),
                false => parties::explain_shortage(refusal, &client::nodes::admitted(node).await?),
            };
            (asked, format!("{asked}, as you asked"), Some(refusal))
        }
        (Err(refusal), None) => return Err(refusal),
    })
}

pub(super) async fn for_native(
    node: &impl NodeApi,
    data: &DataDir,
    plan: &Plan,
    execution: &ExecutionOptions,
    out: Out,
) -> Result<Choice, Failure> {
    let asked = execution.verify.unwrap_or(Verification::SINGLE);
    let lenders = Lenders::find(execution, node, data).await?;
    // The others have warned before they locked or packed anything.
    let is_rerun = matches!(plan.engine, EngineNeed::AsBefore(_));
    if is_rerun || (plan.lock.is_none() && !plan.is_image) {
        lenders.warn(out);
    }
    Ok(match lenders {
        Lenders::Enough(names) => (asked, format!("{asked}, by {}", names.join(", ")), None),
        Lenders::TooFew(refusal) => (asked, format!("{asked}, as you asked"), Some(refusal)),
        Lenders::NotAsked if plan.lock.is_some() || plan.is_image => {
            (asked, "single, on your own machines".into(), None)
        }
        Lenders::NotAsked => {
            check_box(asked, node).await?;
            (asked, "none: a box is one machine's word".into(), None)
        }
    })
}

async fn check_box(asked: Verification, node: &impl NodeApi) -> Result<(), Failure> {
    if asked != Verification::SINGLE {
        return Err(linux_options::refusal(Kind::Box, "--verify", linux_options::ONE_RESULT));
    }
    // Another node of the owner may run boxes although this one does not.
    let me = node.status().await?;
    let nodes = client::nodes::admitted(node).await?;
    let has_others = me.distinct != protocol::Distinct::Nodes
        && nodes.iter().any(|info| info.owner == me.owner && info.node != me.node);
    match api::request::call(node, api::request::list::GetBoxes {}).await {
        Err(error) if !has_others => Err(Failure::new(
            Exit::Refused,
            format!("your node cannot run boxes: {}", error.message),
        )),
        _ => Ok(()),
    }
}
