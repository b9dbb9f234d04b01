//! `polity grant list`: lists the grants that the user gave or holds.

use crate::{
    context::Context, fleet::label_text, membership::grants::own_key, options::licence,
    terminal::out,
};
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
        let (by, Grant { holder, may, labels, until, limits, .. }) =
            (chain.last().by, &chain.last().payload);
        let left = status.as_ref().map_or([None; 2], |it| [it.calls_left, it.bytes_left]);
        let spent = status.as_ref().and_then(|it| it.spent);
        // Only the nodes that serve a licence count its calls and bytes.
        let lacks_count = (limits.calls.is_some() && left[0].is_none())
            || (limits.bytes.is_some() && left[1].is_none());
        let state = match status {
            _ if *until < machine::now() => "expired",
            None => "unchecked",
            Some(status) if status.revoked => "revoked",
            Some(_) if refusal.is_some() => "invalid",
            Some(_) if left.contains(&Some(0)) && !limits.offline => "used up",
            Some(_) if limits.budget.is_some() && spent >= limits.budget => "used up",
            Some(_) if lacks_count => "unknown",
            Some(_) => "valid",
        };
        if let Some(reason) = refusal.filter(|_| state == "invalid") {
            context.out.print_message(format!("{}: {reason}", text::short_id(chain.id())));
        }
        if state == "unknown" {
            let id = text::short_id(chain.id());
            context.out.print_message(format!(
                "{id}: only the nodes that serve this licence know how much of it is left"
            ));
        }
        entries.push(json!({
            "grant": chain.id(), "by": by, "holder": holder, "may": may, "labels": labels,
            "until": until, "state": state, "refusal": refusal,
            "limits": limits, "calls_left": left[0], "bytes_left": left[1], "spent": spent,
        }));
        let may = may.iter().map(ToString::to_string).chain(licence::words(limits, left));
        // Labels choose devices, which a grant that only calls or submits does not reach.
        let labels = chain.last().payload.reads_api().then(|| label_text(labels));
        let may: Vec<_> =
            may.chain(spent.map(|spent| format!("spent={spent}"))).chain(labels).collect();
        let (id, until) = (text::short_id(chain.id()), text::format_time(*until));
        rows.push(vec![id, name(by), name(*holder), state.into(), until, may.join(" ")]);
    }
    context
        .out
        .data(&entries, || out::list(&["GRANT", "FROM", "TO", "STATE", "UNTIL", "MAY"], &rows))?;
    Ok(Exit::Success)
}
