//! `polity storage status`: shows the size and the state of a node's store.

use crate::{context::Context, local_node::connect, terminal::out};
use api::{StorageApi, StoreStats};
use client::{
    exit::Exit,
    failure::Failure,
    text::{self, format_number, format_size, plural},
};

pub(super) async fn run(context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let stock = node.store_stats().await?;
    context.out.data(&stock, || context.advice(&status_text(&stock)))?;
    Ok(Exit::Success)
}

fn status_text(stock: &StoreStats) -> String {
    let blocks = format!("{}, {}", plural(stock.blobs as usize, "block"), format_size(stock.bytes));
    let quota = match stock.quota_bytes {
        0 => "none".to_string(),
        quota => format!(
            "{}, {} left",
            format_size(quota),
            format_size(quota.saturating_sub(stock.bytes))
        ),
    };
    let damaged = match stock.damaged {
        0 => "nothing".to_string(),
        damaged => {
            let blocks = plural(damaged as usize, "block");
            format!("{blocks}; fetch them again with: polity storage repair")
        }
    };
    out::fields(&[
        ("kept", blocks),
        ("pins", format_number(stock.pins)),
        (
            "on disk",
            format!(
                "{} in {}, {} of index",
                format_size(stock.pack_bytes),
                plural(stock.packs as usize, "pack"),
                format_size(stock.index_bytes)
            ),
        ),
        (
            "free",
            format!(
                "{}, of which {} are reserved for journals",
                format_size(stock.free_bytes),
                format_size(stock.reserve_bytes)
            ),
        ),
        ("quota", quota),
        ("damaged", damaged),
        ("checked", stock.scrubbed.map_or("not everything yet".into(), text::format_time)),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::Time;

    #[test]
    fn damage_and_free_quota_are_reported() {
        let stock =
            StoreStats { blobs: 1, bytes: 3 << 20, quota_bytes: 4 << 20, ..StoreStats::default() };
        let text = status_text(&stock);
        assert!(
            text.contains("1 block, 3.0 MiB") && text.contains("4.0 MiB, 1.0 MiB left"),
            "{text}"
        );
        assert!(text.contains("nothing") && text.contains("not everything yet"), "{text}");
        let stock = StoreStats { damaged: 2, scrubbed: Some(Time(0)), ..StoreStats::default() };
        let text = status_text(&stock);
        assert!(
            text.contains("2 blocks; fetch them again") && text.contains("1970-01-01"),
            "{text}"
        );
    }
}
