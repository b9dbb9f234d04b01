//! Totals and limits when everybody follows the protocol.

use super::{MODES, Run, params, scale};
use crate::{Counter, Error, LeftOut, Mode, Parameters, Sum, Total, discrete_log, message};

#[test]
fn the_total_is_the_sum_of_the_sites() {
    for mode in MODES {
        let expected = Total { values: vec![11, 9, 9], sites: vec![0, 1, 2, 3], left_out: vec![] };
        assert_eq!(Run::of(mode).total(), Ok(expected), "{mode:?}");
    }
}

#[test]
fn an_absent_site_is_left_out_but_no_aggregator_releases_two_sites() {
    for mode in MODES {
        let mut run = Run::of(mode);
        run.shares[3] = None;
        let total = run.total().unwrap();
        assert_eq!((total.values, total.left_out), (vec![7, 0, 9], vec![(3, LeftOut::Absent)]));

        let mut run = Run::of(mode);
        run.shares[2..].fill(None);
        let error = run.transcript(|_, _| ()).unwrap_err();
        assert_eq!(
            error.describe(&["A", "B", "C", "D"].map(String::from), &[]),
            "fewer than 3 sites remain: site C did not reach every aggregator; site D did not reach every aggregator"
        );
    }
}

#[test]
fn long_vectors_and_large_bounds_fit_their_messages() {
    let cases = [
        (Mode::Plain, 100_000, 1 << 52),
        (Mode::Proved, 100, u64::MAX),
        (Mode::Proved, 1, 1),
        (Mode::Checked, 1, 1 << 32),
    ];
    for (mode, count, max) in cases {
        let counters = vec![Counter { max, noise: None }; count];
        let values: Vec<_> = (0..count as u64).map(|it| max - it).collect();
        let total = Run::new(Parameters { counters, sites: 5, ..params(mode) }, &[&values; 5], 1)
            .total()
            .unwrap();
        assert!(
            total.values.into_iter().eq(values.iter().map(|it| 5 * i128::from(*it))),
            "{mode:?}"
        );
    }
}

#[test]
fn the_search_finds_every_total_and_ends_without_one() {
    let edges = (0..28).flat_map(|bit| [(1 << bit) - 1, 1 << bit, 3 << bit]);
    let numbers: Vec<u64> = edges.collect();
    let points: Vec<_> = numbers.iter().map(|it| discrete_log::multiple(*it)).collect();
    assert_eq!(discrete_log::solve(&points, numbers.iter().sum()), Some(numbers));
    assert_eq!(discrete_log::solve(&[-discrete_log::multiple(1)], 1 << 20), None);
}

#[test]
fn parameters_and_values_beyond_the_limits_are_refused() {
    let with = |mode, count, max, noise| Parameters {
        counters: vec![Counter { max, noise }; count],
        ..params(mode)
    };
    let cases = [
        (Parameters { aggregators: 1, ..params(Mode::Plain) }, "2 to 8 aggregators"),
        (Parameters { min_sites: 2, ..params(Mode::Plain) }, "at least 3 sites"),
        (Parameters { sites: 2, ..params(Mode::Plain) }, "sites, not 2"),
        (with(Mode::Proved, 0, 1, None), "needs counters"),
        (with(Mode::Checked, 1, 0, None), "above zero"),
        (with(Mode::Proved, 1, 1, Some(scale(1, 0))), "scale of the noise"),
        (with(Mode::Proved, 1, 1, Some(scale(0, 1))), "scale of the noise"),
        (with(Mode::Checked, 1, 1, Some(scale(u128::MAX, 1))), "scale of the noise"),
        (with(Mode::Proved, 20_000, u64::MAX, None), "fewer cells"),
        (with(Mode::Plain, 1, 1 << 60, None), "62 bits"),
        (with(Mode::Checked, 1001, 1, None), "this one has 1001"),
        (with(Mode::Checked, 1000, 1, Some(scale(1 << 96, 1))), "too large to decrypt"),
    ];
    for (params, expected) in cases {
        let error = Sum::new(params).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    for mode in MODES {
        let mut run = Run::of(mode);
        for values in [&[6, 0, 0][..], &[1, 1]] {
            assert_eq!(
                run.sum.share(0, values, &run.openings, &mut run.rng).err(),
                Some(Error::Values)
            );
        }
    }
}

/// Receipts keep these messages, so no update of a library may change how they are read.
#[test]
fn stored_transcripts_keep_their_totals() {
    use serde_bytes::ByteBuf;
    let path = std::path::Path::new("src/tests/transcripts.cbor");
    if std::env::var_os("UPDATE_GOLDEN").is_some() && !path.exists() {
        let lists = MODES.map(|mode| {
            let it = Run::of(mode).transcript(|_, _| ()).unwrap();
            let lists =
                [it.openings, it.shares.into_iter().flatten().collect(), it.collected, it.released];
            lists.map(|list| list.into_iter().map(ByteBuf::from).collect::<Vec<_>>())
        });
        std::fs::write(path, message::encode(&lists)).unwrap();
    }
    let stored: [[Vec<ByteBuf>; 4]; 3] = message::decode(&std::fs::read(path).unwrap()).unwrap();
    for (mode, lists) in MODES.into_iter().zip(stored) {
        let [openings, shares, collected, released] =
            lists.map(|list| list.into_iter().map(ByteBuf::into_vec).collect::<Vec<_>>());
        let shares = shares.into_iter().map(Some).collect();
        let transcript = crate::Transcript { openings, shares, collected, released };
        assert_eq!(Sum::new(params(mode)).unwrap().total(&transcript).unwrap().values, [11, 9, 9]);
    }
}
