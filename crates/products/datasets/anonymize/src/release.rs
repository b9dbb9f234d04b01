//! Labels the groups of a table, and writes their rows.

use crate::{
    Error, Options, ReleaseReport,
    dimension::MISSING,
    partition::partition,
    table::{Role, Table},
    texts::Texts,
};
use rayon::{
    iter::{IntoParallelRefIterator, ParallelIterator},
    slice::ParallelSliceMut,
};
use std::io::Read;
use tables::{write_cell, write_row};

/// The groups that threads work on before their results are collected.
const BATCH_GROUPS: usize = 8192;

/// A table that meets k and l.
pub struct Release {
    /// UTF-8, with the delimiter of the input. The rows are sorted by what they show, so their order
    /// reveals nothing else.
    pub table: String,
    pub report: ReleaseReport,
}

/// `secret` is used only for pseudonyms. Equal rows and options give an equal release.
///
/// # Errors
/// If the table is malformed, does not fit the options, or cannot meet k and l even as one group.
pub fn anonymize(input: impl Read, options: &Options, secret: &str) -> Result<Release, Error> {
    if options.quasi_identifiers.is_empty() || options.k < 2 {
        return Err(Error::NothingToDo);
    }
    let table = Table::read(input, options, secret)?;
    let partitions = partition(&table, options);
    let mut report =
        ReleaseReport::new(&table, table.rows - partitions.iter().map(Vec::len).sum::<usize>());
    let mut labelled = Vec::with_capacity(partitions.len());
    for batch in partitions.chunks(BATCH_GROUPS) {
        let labels: Vec<_> = batch.par_iter().map(|rows| labels(&table, rows)).collect();
        for (rows, (labels, losses)) in batch.iter().zip(labels) {
            report.add_losses(rows.len(), labels.iter().zip(losses));
            labelled.push((labels, rows));
        }
    }
    // Partitions with equal labels form one group.
    labelled.par_sort_unstable_by(|a, b| a.0.cmp(&b.0));
    let groups: Vec<_> = labelled.chunk_by(|a, b| a.0 == b.0).collect();
    report.groups = groups.len();

    // Without the mark, Excel reads UTF-8 as Windows-1252.
    let mut text =
        String::from(if table.has_bom || table.guessed_encoding { "\u{feff}" } else { "" });
    let columns = table.columns.iter().filter(|(_, role)| *role != Role::Dropped);
    write_row(columns.map(|(name, _)| name.as_str()), table.delimiter, &mut text);
    for batch in groups.chunks(BATCH_GROUPS) {
        let written = batch.par_iter().map(|group| {
            let rows: Vec<_> = group.iter().flat_map(|(_, rows)| *rows).copied().collect();
            (rows.len(), diversity(&table, &rows), write_group(&table, &group[0].0, rows))
        });
        for (k, l, rows) in written.collect::<Vec<_>>() {
            assert!(k >= options.k && l.is_none_or(|l| l >= options.l), "every cut keeps k and l");
            (report.k, report.l) = (k.min(report.k), l.into_iter().chain(report.l).min());
            text.push_str(&rows);
        }
    }
    Ok(Release { table: text, report })
}

/// The label of each dimension for these rows, and its loss.
fn labels(table: &Table, rows: &[u32]) -> (Texts, Vec<f64>) {
    let (mut labels, mut losses) = (Texts::default(), Vec::with_capacity(table.dimensions.len()));
    for (at, dimension) in table.dimensions.iter().enumerate() {
        let (label, loss) =
            dimension.label(&distinct(rows.iter().map(|row| table.ranks(*row)[at])));
        labels.push(&label);
        losses.push(loss);
    }
    (labels, losses)
}

fn diversity(table: &Table, rows: &[u32]) -> Option<usize> {
    let values = |ranks: &Vec<u32>| {
        distinct(rows.iter().map(|row| ranks[*row as usize]).filter(|rank| *rank != MISSING)).len()
    };
    table.sensitive.iter().map(values).min()
}

fn write_group(table: &Table, labels: &Texts, mut rows: Vec<u32>) -> String {
    rows.sort_unstable_by(|a, b| table.copied(*a).cmp(table.copied(*b)));
    // All rows share the text before, between and after their copied cells.
    let (mut shared, mut end) = (Texts::default(), String::new());
    for (at, (_, role)) in
        table.columns.iter().filter(|(_, role)| *role != Role::Dropped).enumerate()
    {
        end.extend((at > 0).then_some(char::from(table.delimiter)));
        if let Role::Quasi(at) = role {
            write_cell(labels.get(*at), table.delimiter, &mut end);
        } else {
            shared.push(&end);
            end.clear();
        }
    }
    // Readers skip a blank line.
    end.push_str(if end.is_empty() && shared.len() == 0 { "\"\"\n" } else { "\n" });
    let mut text = String::new();
    for row in rows {
        for (before, cell) in shared.iter().zip(table.copied(row)) {
            text.push_str(before);
            write_cell(cell, table.delimiter, &mut text);
        }
        text.push_str(&end);
    }
    text
}

fn distinct(ranks: impl Iterator<Item = u32>) -> Vec<u32> {
    let mut ranks: Vec<_> = ranks.collect();
    ranks.sort_unstable();
    ranks.dedup();
    ranks
}
