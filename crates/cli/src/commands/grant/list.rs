//! `polity grant list`: lists the grants that the user gave or holds.

use super::{
    super::{Context, fleet::label_text},
    own_key,
};
use crate::out;
use client::{connect, exit::Exit, failure::Failure, fleet::checked_grants, machine, text};
use protocol::fleet::Grant;
use serde_json::json;

pub(super) async fn run(context: &Context<'_>) -> Result<Exit, Failure> {
    let data = context.data()?;
    let checked = async { checked_grants(&connect::running(&data)?, &data).await };
    let grants: Vec<_> = match checked.await {
        Ok(grants) => grants.into_iter().map(|(chain, status)| (chain, Some(status))).collect(),
        Err(failure) => {
            context.out.print_message(format!("Revocations are not shown: {failure}."));
            data.grants()?.into_iter().map(|chain| (chain, None)).collect()
        }
    };
    let me = if grants.is_empty() { None } else { Some(own_key(&data)?.public()) };
    let name = |key| if Some(key) == me { "you".into() } else { identity::PublicKey::short(&key) };
    let (mut entries, mut rows) = (Vec::new(), Vec::new());
    for (chain, status) in &grants {
        let refusal = status.as_ref().and_then(|status| status.refusal.as_ref());
        let (by, Grant { holder, may, labels, until, .. }) =
            (chain.last().by, &chain.last().payload);
        let state = match status {
            _ if *until < machine::now() => "expired",
            None => "unchecked",
            Some(status) if status.revoked => "revoked",
            Some(_) if refusal.is_some() => "invalid",
            Some(_) => "valid",
        };
        if let Some(reason) = refusal.filter(|_| state == "invalid") {
            context.out.print_message(format!("{}: {reason}", text::short_id(chain.id())));
        }
        entries.push(json!({
            "grant": chain.id(), "by": by, "holder": holder, "may": may, "labels": labels,
            "until": until, "state": state, "refusal": refusal,
        }));
        let may: Vec<_> = may.iter().map(ToString::to_string).chain([label_text(labels)]).collect();
        let (id, until) = (text::short_id(chain.id()), text::format_time(*until));
        rows.push(vec![id, name(by), name(*holder), state.into(), until, may.join(" ")]);
    }
    context
        .out
        .data(&entries, || out::table(&["GRANT", "FROM", "TO", "STATE", "UNTIL", "MAY"], &rows))?;
    Ok(Exit::Success)
}
