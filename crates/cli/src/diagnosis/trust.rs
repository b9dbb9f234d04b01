//! Fetches this owner's judgement of the others, and puts it into words.

use api::{
    ApiError, Code, TrustInfo,
    request::{RequestHandler, call, list::GetTrust},
};
use client::text;
use identity::PublicKey;
use protocol::trust::{LevelStatus, Reputation};

/// `None` from a node that judges nobody: it has an earlier version, or is not admitted.
pub(crate) async fn get_if_supported(
    node: &(impl RequestHandler + ?Sized),
) -> Result<Option<TrustInfo>, ApiError> {
    match call(node, GetTrust {}).await {
        Err(error)
            if matches!(error.code, Code::NotFound | Code::Unsupported | Code::NotAdmitted) =>
        {
            Ok(None)
        }
        info => info.map(Some),
    }
}

pub(crate) fn service_reputation(info: &TrustInfo, reputation: &Reputation) -> String {
    format!("{} of 3: {}", reputation.trust, source(info, reputation, "according to", ", "))
}

pub(crate) fn reason(status: &LevelStatus) -> String {
    let until = status.until.map(|until| format!(", until {}", text::format_time(until)));
    format!("{}{}", status.reason, until.unwrap_or_default())
}

pub(crate) fn source(
    info: &TrustInfo,
    reputation: &Reputation,
    lead: &str,
    separator: &str,
) -> String {
    let names: Vec<_> = reputation.through.iter().map(|it| owner_name(info, it)).collect();
    match reputation.own {
        Some(_) => "your own opinion".into(),
        None if !names.is_empty() => format!("{lead} {}", names.join(separator)),
        None => "no opinion that counts".into(),
    }
}

/// The name of an owner, with the end of its key if another owner has that name too.
pub(crate) fn owner_name(info: &TrustInfo, owner: &PublicKey) -> String {
    let name = info.owner(owner).map_or("", |it| &it.name);
    match info.owners.iter().filter(|it| it.name == name).count() {
        1 => text::escape(name).into_owned(),
        _ => format!("{} …{}", text::escape(name), owner.short()).trim_start().into(),
    }
}
