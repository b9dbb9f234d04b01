//! Finds out in which tiers content is, and what a recall would download.

use super::policy;
use crate::{context::Context, local_node::connect, terminal::out};
use api::{
    request::{call, list::LocateContent},
    tiers::ContentLocation,
};
use client::{
    buckets,
    content::prefetch::Prefetcher,
    exit::Exit,
    failure::Failure,
    names::ContentName,
    text::{format_size, plural},
};
use objects::{Codec, Resolver};
use std::sync::Arc;

/// Leaves a name as it is, and turns a path into the CID at its end.
pub(super) async fn resolve(
    content: &ContentName,
    context: &Context<'_>,
) -> Result<String, Failure> {
    if let ContentName::Name(name) = content
        && let Some(bucket) = name.trim_end_matches('/').strip_prefix(buckets::SCHEME)
        && !bucket.contains('/')
    {
        return Ok(bucket.into());
    }
    let node = Arc::new(connect::node(&context.data()?)?);
    let place = match (content, content.locate(&*node).await) {
        (ContentName::Name(name), Ok(found))
            if found.entry.is_some() && found.place.path.is_empty() =>
        {
            return Ok(name.clone());
        }
        // It may stand for the names below it, which the node knows.
        (ContentName::Name(name), Err(failure)) if failure.exit == Exit::Usage => {
            return Ok(name.clone());
        }
        (_, found) => found?.files()?.place,
    };
    let wrong = |error: objects::Error| Failure::usage(error.to_string());
    let mut blocks = Prefetcher::new(node);
    let mut resolver = Resolver::of_link(place.root.clone(), place.path.clone()).map_err(wrong)?;
    while let Some(wanted) = resolver.wanted() {
        // Reading a file of one block would recall it.
        if place.path.is_empty() || wanted.codec() == Codec::Raw {
            return Ok(wanted.to_string());
        }
        resolver.give(wanted, blocks.next(wanted, &[]).await?).map_err(wrong)?;
    }
    Ok(place.cid(&mut blocks).await?.to_string())
}

pub(super) async fn find(
    content: &ContentName,
    context: &Context<'_>,
) -> Result<ContentLocation, Failure> {
    let content = resolve(content, context).await?;
    Ok(call(&connect::node(&context.data()?)?, LocateContent { content }).await?)
}

/// `polity storage where` for content without shards. It fails with `unprotected`, as f90a517 does,
/// where the node has no tiers, is too old for them, or does not show them to this caller.
pub(super) async fn show(
    content: &ContentName,
    unprotected: Failure,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let found = match find(content, context).await {
        Ok(found) if !found.tiers.is_empty() => found,
        Ok(found) if found.missing_blocks == 0 && found.damaged_bytes == 0 => {
            let size = format_size(found.bytes);
            context.out.print_message(format!(
                "All of it ({size}) is in this node's store. The node has no other tier."
            ));
            return Err(unprotected);
        }
        Err(failure) if !matches!(failure.exit, Exit::Usage | Exit::Refused) => {
            return Err(failure);
        }
        _ => return Err(unprotected),
    };
    context.out.data(&found, || context.advice(&text(&found)))?;
    let is_whole = found.damaged_bytes == 0 && found.missing_blocks == 0;
    Ok(if is_whole { Exit::Success } else { Exit::Unverified })
}

fn text(found: &ContentLocation) -> String {
    let part = |all, bytes, what| match bytes {
        0 => format_size(all),
        _ => format!("{}; {} {what}", format_size(all), format_size(bytes)),
    };
    let hot = part(found.hot_bytes, found.only_hot_bytes, "without a copy in another tier");
    let mut fields = vec![("size", format_size(found.bytes)), ("hot", hot)];
    for share in &found.tiers {
        fields.push((
            share.tier.as_str(),
            part(share.bytes, share.recall_bytes, "to download for a recall"),
        ));
        fields.extend(share.pieces.iter().map(|piece| ("piece", piece.clone())));
        fields.extend(share.problem.clone().map(|problem| ("problem", problem)));
    }
    if found.damaged_bytes > 0 {
        let size = format_size(found.damaged_bytes);
        fields.push((
            "damaged",
            format!("{size} only in lost or changed bundles; see: polity storage tier list"),
        ));
    }
    if found.missing_blocks > 0 {
        let blocks = plural(found.missing_blocks as usize, "block");
        fields.push(("missing", format!("{blocks}, which other nodes may have")));
    }
    fields.extend(found.policies.iter().map(|it| ("policy", policy::text(it))));
    fields.extend(found.waiting_jobs.iter().map(|job| ("waiting", format!("job {job}"))));
    out::fields(&fields)
}
