//! `polity name list` and `polity name search`

use crate::{context::Context, local_node::connect, terminal::out};
use api::{EntryInfo, request::list::SearchNames};
use client::{exit::Exit, failure::Failure, names, text};

const AFTER_SEARCH: &str = "\
All conditions must hold. Put values with spaces in double quotes.
  type=dataset  tag=raw  tag!=old  owner=ana  prefix=weather/  name=fit
  version=^1.2  version>=1.4
A plain word finds the names that begin with it, like prefix=WORD.
Any other field is one of the metadata, with = != < <= > >=. Numbers may end in
K, M, G or T. Other values are compared as text, which orders dates, too. In a
list, one value must meet both ends of a range.

Examples:
  polity name search thesis
  polity name search 'type=dataset size>1G'
  polity name search type=model 'accuracy>=0.9'
  polity name search 'type=snapshot created>2027-01'";

#[derive(Debug, clap::Args)]
pub(in crate::commands) struct ListArgs {
    /// Only names with this prefix. OWNER/ lists those of another owner
    #[arg(value_name = "PREFIX")]
    prefix: Option<String>,
    #[command(flatten)]
    limit: Limit,
}

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_SEARCH)]
pub(in crate::commands) struct SearchArgs {
    /// Conditions such as type=dataset. Without any, all names match
    #[arg(value_name = "CONDITION")]
    conditions: Vec<String>,
    #[command(flatten)]
    limit: Limit,
}

#[derive(Debug, clap::Args)]
struct Limit {
    /// Show at most this many names
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    limit: usize,
}

pub(super) async fn list(args: ListArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let under = Some(args.prefix.unwrap_or_default());
    print(SearchNames { under, ..SearchNames::default() }, args.limit, context).await
}

pub(super) async fn search(args: SearchArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    print(
        SearchNames { query: query(&args.conditions.join(" ")), ..SearchNames::default() },
        args.limit,
        context,
    )
    .await
}

/// The node takes only conditions, so each plain word becomes one.
fn query(typed: &str) -> String {
    let mut is_quoted = false;
    let words = typed.split(|character: char| {
        is_quoted ^= character == '"';
        character.is_whitespace() && !is_quoted
    });
    let condition = |word: &str| match word.contains(['=', '<', '>']) {
        true => word.to_string(),
        false => format!("prefix={word}"),
    };
    words.filter(|word| !word.is_empty()).map(condition).collect::<Vec<_>>().join(" ")
}

async fn print(
    search: SearchNames,
    Limit { limit }: Limit,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let mut entries = names::search_all(&node, search, limit.saturating_add(1)).await?;
    let has_more = entries.len() > limit;
    entries.truncate(limit);
    let row = |entry: &EntryInfo| {
        let size = entry.metadata.get("size").and_then(|size| size.as_u64()).map(text::format_size);
        let tags: Vec<_> = entry.tags.iter().map(String::as_str).collect();
        let time = text::format_time(entry.time);
        vec![
            entry.reference.clone(),
            entry.entry_type.to_string(),
            size.unwrap_or_default(),
            time,
            tags.join(", "),
        ]
    };
    let rows: Vec<_> = entries.iter().map(row).collect();
    let table = || out::list(&["NAME", "TYPE", "SIZE", "SET", "TAGS"], &rows);
    context.out.data(&entries, || if rows.is_empty() { String::new() } else { table() })?;
    if has_more {
        context.out.print_message(format!(
            "There are more than these {limit}. Raise --limit to see them."
        ));
    } else if rows.is_empty() {
        context.out.print_advice("No name matches. Set one with: polity name set NAME PATH");
    }
    Ok(Exit::Success)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_words_become_prefixes() {
        assert_eq!(query(""), "");
        assert_eq!(query("thesis  size>1G"), "prefix=thesis size>1G");
        assert_eq!(query(r#"note="a b c" fit"#), r#"note="a b c" prefix=fit"#);
    }
}
