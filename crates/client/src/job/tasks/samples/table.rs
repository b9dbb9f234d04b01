//! Finds the table in a sample sheet: below titles and comments, or in a section of Illumina's format.

use super::{fastq, with_slashes};
use crate::{
    failure::Failure,
    job::{
        inputs,
        parameters::{
            csv,
            param_file::{self, ParamTable},
        },
    },
    text, text_file,
};
use protocol::is_param_name;
use std::{ops::Range, path::Path};

const SEPARATORS: [char; 3] = [',', ';', '\t'];
/// The sections with the samples, in versions 2 and 1 of Illumina's format.
const DATA_SECTIONS: [&str; 2] = ["BCLConvert_Data", "Data"];

/// Relative paths start in one of `bases`.
pub(super) fn read(
    path: &Path,
    bases: [&Path; 2],
    notes: &mut Vec<String>,
) -> Result<ParamTable, Failure> {
    let shown = text::path(path);
    let in_sheet =
        |failure: Failure| Failure { message: format!("{shown}: {}", failure.message), ..failure };
    let is_file = |value: &str| bases.iter().any(|base| base.join(with_slashes(value)).is_file());

    let content = text_file::read(path, param_file::FILE_BYTES)?.replace("\r\n", "\n");
    let mut lines: Vec<_> = content.split(['\n', '\r']).collect();
    let start = usize::from(content.starts_with("sep="));
    let section = data_section(&lines).map_err(in_sheet)?;
    let range = section.clone().unwrap_or(start..lines.len());
    lines.truncate(range.end);
    let header_at = range.start + header_position(&lines[range.start..], is_file);
    // Blanking these lines preserves the line numbers.
    lines[start..header_at].fill("");

    let mut records = csv::records(&lines.join("\n"));
    if let Ok(records) = &mut records {
        // Some programs quote the cells of empty rows too.
        records.retain(|record| record.fields.iter().any(|field| !field.text.is_empty()));
    }
    if let Ok([header, rows @ ..]) = records.as_deref_mut() {
        inputs::check_count(rows.len())?;
        let mut renamed = Vec::new();
        for (at, field) in header.fields.iter_mut().enumerate() {
            let written = field.text.trim();
            if written.is_empty() || is_param_name(written) {
                continue;
            }
            let is_path = |base: &&Path| written.contains('/') && base.join(written).exists();
            if is_file(written) || bases.iter().any(is_path) {
                let message = format!(
                    "{shown}: line {} names the file {}",
                    header.line,
                    text::escape(written)
                );
                return Err(Failure::usage(message)
                    .next("begin with the names of the columns, such as: sample,reads"));
            }
            let name = param_name(written, at);
            renamed.push(format!("{written:?} to {name}"));
            field.text = name;
        }
        if !renamed.is_empty() {
            notes.push(format!("Renamed columns: {}", renamed.join(", ")));
        }
    }
    let table = param_file::table_of(path, records)?;
    if section.is_some() && !table.rows.iter().flat_map(|(_, row)| row).any(|value| is_file(value))
    {
        return fastq::with_reads(table, bases).map_err(in_sheet);
    }
    Ok(table)
}

/// The cells of a line that have text, whatever its separator is.
fn cells(line: &str) -> impl Iterator<Item = &str> {
    let is_padding = |c: char| c == '"' || c.is_whitespace();
    line.split(SEPARATORS)
        .map(move |cell| cell.trim_matches(is_padding))
        .filter(|cell| !cell.is_empty())
}

fn section_name(line: &str) -> Option<&str> {
    let mut cells = cells(line);
    cells.next()?.strip_prefix('[')?.strip_suffix(']').filter(|_| cells.next().is_none())
}

/// The lines with the samples; `None` if the sheet has no sections.
fn data_section(lines: &[&str]) -> Result<Option<Range<usize>>, Failure> {
    let sections: Vec<_> =
        lines.iter().enumerate().filter_map(|(at, line)| Some((at, section_name(line)?))).collect();
    for wanted in DATA_SECTIONS {
        let mut found = sections.iter().filter(|(_, name)| name.eq_ignore_ascii_case(wanted));
        let Some(&(start, _)) = found.next() else { continue };
        if let Some((again, _)) = found.next() {
            return Err(Failure::usage(format!("line {}: [{wanted}] appears twice", again + 1))
                .next("put all samples into one section"));
        }
        let end = sections.iter().map(|(at, _)| *at).find(|at| *at > start);
        return Ok(Some(start + 1..end.unwrap_or(lines.len())));
    }
    if sections.is_empty() {
        return Ok(None);
    }
    Err(Failure::usage("there is no section [Data] or [BCLConvert_Data]")
        .next("put the line [Data] above the table of samples"))
}

/// The first line with several cells that is not a comment, or the header of a single column.
fn header_position(lines: &[&str], is_file: impl Fn(&str) -> bool) -> usize {
    let mut first = None;
    for (at, line) in lines.iter().enumerate() {
        let Some(cell) = cells(line).next() else { continue };
        if cell.starts_with("# ") {
            continue;
        }
        first.get_or_insert(at);
        // A sample must never be skipped as a title.
        if cells(line).any(&is_file) {
            break;
        }
        if cells(line).count() > 1 {
            return at;
        }
    }
    first.unwrap_or(0)
}

/// `Dose (mg/l)` becomes `Dose_mg_l`.
fn param_name(header: &str, column: usize) -> String {
    let words = header.split(|c: char| !c.is_ascii_alphanumeric());
    let name = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("_");
    match name.chars().next() {
        None => format!("column_{}", column + 1),
        Some('0'..='9') => format!("_{name}"),
        Some(_) => name,
    }
}
