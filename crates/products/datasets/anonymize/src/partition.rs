//! Divides the rows into groups that each meet k and l.
//!
//! This is Mondrian (LeFevre, DeWitt and Ramakrishnan, 2006): it cuts a group near the median of its
//! widest column for as long as both sides qualify. It needs no hierarchies, and its time grows only
//! linearly with the number of quasi-identifiers.

use crate::{Options, dimension::MISSING, table::Table};
use rayon::{
    iter::{IntoParallelIterator, ParallelIterator},
    slice::ParallelSliceMut,
};
use std::{collections::BTreeSet, ops::RangeInclusive};

/// Fixed, so that the result does not depend on the number of processors.
const PART_ROWS: usize = 150_000;

struct Partitioner<'a> {
    table: &'a Table,
    options: &'a Options,
    /// The number of rows that may still be suppressed.
    allowance: usize,
    /// The ranks and rows of the group that was sorted last.
    sorted: Vec<(u32, u32)>,
}

/// Returns the groups. Rows that are in none are suppressed. The whole table must meet k and l.
pub(crate) fn partition(table: &Table, options: &Options) -> Vec<Vec<u32>> {
    // The order of the input must not decide ties: it may be that of names or of admissions.
    let head =
        |row| table.ranks(row).iter().take(2).fold(0, |head, rank| head << 32 | u64::from(*rank));
    let mut rows: Vec<_> = (0..).take(table.rows).map(|row| (head(row), row)).collect();
    rows.par_sort_unstable_by(|&(head_a, a), &(head_b, b)| {
        let ranks = head_a.cmp(&head_b).then_with(|| table.ranks(a).cmp(table.ranks(b)));
        ranks.then_with(|| table.copied(a).cmp(table.copied(b)))
    });
    let mut rows: Vec<_> = rows.into_iter().map(|(_, row)| row).collect();
    let partitioner = |allowance| Partitioner { table, options, allowance, sorted: Vec::new() };
    // The first cuts give parts that threads can finish on their own.
    let mut first = partitioner(suppressible(options, table.rows));
    let parts = first.run(&mut rows, PART_ROWS);
    let finish = |part: &mut [u32]| {
        let share = first.allowance as u64 * part.len() as u64 / table.rows as u64;
        let groups = partitioner(share as usize).run(part, 0);
        groups.into_iter().map(|rows| rows.to_vec()).collect::<Vec<_>>()
    };
    parts.into_par_iter().flat_map_iter(finish).collect()
}

enum Division {
    Cut(usize),
    SuppressFirst(usize),
    Done,
}

impl Partitioner<'_> {
    /// Cuts the rows until each part has at most `max_rows`, or cannot be cut.
    fn run<'r>(&mut self, rows: &'r mut [u32], max_rows: usize) -> Vec<&'r mut [u32]> {
        let (mut pending, mut parts) = (vec![rows], Vec::new());
        while let Some(rows) = pending.pop() {
            let step = if rows.len() > max_rows { self.divide(rows) } else { Division::Done };
            match step {
                Division::Cut(at) => pending.extend(<[_; 2]>::from(rows.split_at_mut(at))),
                Division::SuppressFirst(count) => pending.push(&mut rows[count..]),
                Division::Done => parts.push(rows),
            }
        }
        parts
    }

    /// Reorders the rows for the step that it returns.
    fn divide(&mut self, rows: &mut [u32]) -> Division {
        if rows.len() / 2 < self.options.k {
            return Division::Done;
        }
        let columns = self.widest_first(rows);
        let cut = columns.iter().find_map(|column| self.cut_between_values(rows, *column));
        let step =
            cut.or_else(|| columns.iter().find_map(|column| self.isolate_outliers(rows, *column)));
        step.unwrap_or(Division::Done)
    }

    /// The dimensions in which the rows differ.
    fn widest_first(&self, rows: &[u32]) -> Vec<usize> {
        let dimensions = &self.table.dimensions;
        let (mut lows, mut highs) = (vec![u32::MAX; dimensions.len()], vec![0; dimensions.len()]);
        for row in rows {
            for ((low, high), rank) in lows.iter_mut().zip(&mut highs).zip(self.table.ranks(*row)) {
                (*low, *high) = ((*low).min(*rank), (*high).max(*rank));
            }
        }
        let bounds = lows.into_iter().zip(highs);
        let spreads: Vec<_> =
            dimensions.iter().zip(bounds).map(|(it, (low, high))| it.spread(low, high)).collect();
        let mut columns: Vec<_> = (0..spreads.len()).filter(|at| spreads[*at] > 0.0).collect();
        columns.sort_by(|a, b| spreads[*b].total_cmp(&spreads[*a]));
        columns
    }

    fn cut_between_values(&mut self, rows: &mut [u32], column: usize) -> Option<Division> {
        let allowed = self.sort(rows, column)?;
        let (dimension, rank) = (&self.table.dimensions[column], |at: usize| self.sorted[at].0);
        let cost = |at: &usize| {
            (dimension.closeness(rank(at - 1), rank(*at)), at.abs_diff(rows.len() / 2))
        };
        allowed.filter(|at| rank(at - 1) != rank(*at)).min_by_key(cost).map(Division::Cut)
    }

    /// For a group in which nearly all rows have one value, and the others are too few for a group of
    /// their own. Suppresses those, or gives them as few companions as they need.
    fn isolate_outliers(&mut self, rows: &mut [u32], column: usize) -> Option<Division> {
        let (first, last) = self.sort(rows, column)?.into_inner();
        let is_outlier = |(rank, _): &&(u32, u32)| *rank != self.sorted[first].0;
        let (outliers, cut) = match self.sorted.iter().take_while(is_outlier).count() {
            0 => {
                rows.reverse();
                (self.sorted.iter().rev().take_while(is_outlier).count(), rows.len() - last)
            }
            outliers => (outliers, first),
        };
        // The rows after the cut qualify, so all rows after the outliers do, too.
        if outliers < cut && outliers <= self.allowance.min(suppressible(self.options, rows.len()))
        {
            self.allowance -= outliers;
            return Some(Division::SuppressFirst(outliers));
        }
        Some(Division::Cut(cut))
    }

    /// Sorts the rows by a dimension. Returns the cuts with which both sides qualify, if any.
    fn sort(&mut self, rows: &mut [u32], column: usize) -> Option<RangeInclusive<usize>> {
        self.sorted.clear();
        self.sorted.extend(rows.iter().map(|row| (self.table.ranks(*row)[column], *row)));
        self.sorted.sort_by_key(|(rank, _)| *rank);
        rows.iter_mut().zip(&self.sorted).for_each(|(row, sorted)| *row = sorted.1);
        let cuts = self.shortest_group(rows.iter())?
            ..=rows.len() - self.shortest_group(rows.iter().rev())?;
        (!cuts.is_empty()).then_some(cuts)
    }

    /// How many of these rows it takes to meet k and l.
    fn shortest_group<'r>(&self, rows: impl Iterator<Item = &'r u32> + Clone) -> Option<usize> {
        self.table.sensitive.iter().try_fold(self.options.k, |needed, ranks| {
            let mut seen = BTreeSet::new();
            let mut ranks = rows.clone().map(|row| ranks[*row as usize]);
            let last = ranks.position(|rank| {
                rank != MISSING && seen.insert(rank) && seen.len() >= self.options.l
            })?;
            Some(needed.max(last + 1))
        })
    }
}

fn suppressible(options: &Options, rows: usize) -> usize {
    (rows as f64 * options.max_suppressed_percent / 100.0) as usize
}
