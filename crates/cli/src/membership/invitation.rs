//! Creates an invitation, and prints the line that another owner or machine joins with.

use crate::{context::Context, diagnosis::parties};
use api::NodeApi;
use client::{failure::Failure, text};
use protocol::InvitationKind;
use std::time::Duration;

pub(crate) async fn create(
    kind: InvitationKind,
    lifetime: Duration,
    node: &impl NodeApi,
    context: &Context<'_>,
) -> Result<(), Failure> {
    let genesis = context.data()?.genesis()?;
    let is_for_owner = kind == InvitationKind::Owner;
    let line = node.invite(kind, text::as_ms(lifetime)).await?;
    let (id, expires) = (line.invitation.payload.key, line.invitation.payload.expires);
    let whole = serde_json::json!({ "line": line, "id": id, "kind": kind, "expires": expires });
    context.out.secret_data(&whole, &line.to_string())?;
    let whom = if is_for_owner { "one new owner" } else { "one more machine of yours" };
    let until = text::format_time(expires);
    context.out.print_advice(format!(
        "This line lets {whom} join until {until}.\n\
         Keep it secret. On the other machine, pass it on stdin to:\n  \
         polity up --join -\n\
         To revoke it: polity invite revoke {}",
        text::short_id(id)
    ));
    if is_for_owner && genesis.as_ref().is_some_and(parties::has_one_founder) {
        context.out.print_message(parties::one_founder_note());
    }
    Ok(())
}
