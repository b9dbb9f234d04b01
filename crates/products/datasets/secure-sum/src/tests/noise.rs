//! The noise and its intervals, against OpenDP and against a direct convolution.

use super::{Run, params, scale};
use crate::{Counter, Mode, Parameters, Scale, interval, interval95};
use rand::{SeedableRng, rngs::StdRng};

/// One line of the output of `sample_opendp.py`.
struct Reference {
    scale: Scale,
    draws: usize,
    /// Values, each with the fraction of OpenDP's samples that do not exceed it.
    distribution: Vec<(i128, f64)>,
}

fn references() -> impl Iterator<Item = Reference> {
    include_str!("opendp.txt").lines().skip(1).map(|line| {
        let words: Vec<_> = line.split([' ', '/', ':']).collect();
        Reference {
            scale: scale(words[0].parse().unwrap(), words[1].parse().unwrap()),
            draws: words[2].parse().unwrap(),
            distribution: words[3..]
                .chunks(2)
                .map(|it| (it[0].parse().unwrap(), it[1].parse().unwrap()))
                .collect(),
        }
    })
}

impl Reference {
    /// The test of Kolmogorov and Smirnov for two samples, at the level 0.001.
    fn matches(&self, samples: &[i128]) -> bool {
        let count = samples.len() as f64;
        let limit = 1.95 * (1.0 / count + 1.0 / 100_000.0).sqrt();
        self.distribution.iter().all(|(value, fraction)| {
            (samples.iter().filter(|it| *it <= value).count() as f64 / count - fraction).abs()
                < limit
        })
    }
}

/// The noise in the totals of three aggregators.
fn noise_of_totals(mode: Mode, noise: Scale, count: usize) -> Vec<i128> {
    let counters = vec![Counter { max: 1, noise: Some(noise) }; count];
    let run =
        Run::new(Parameters { counters, sites: 3, ..params(mode) }, &vec![vec![1; count]; 3], 1);
    run.total().unwrap().values.iter().map(|total| total - 3).collect()
}

#[test]
fn samples_match_opendp_and_those_of_a_smaller_scale_do_not() {
    let mut rng = StdRng::seed_from_u64(1);
    let mut draw =
        |scale: Scale| (0..5000).map(|_| scale.sample(&mut rng).unwrap()).collect::<Vec<_>>();
    let single: Vec<_> = references().filter(|it| it.draws == 1).collect();
    assert_eq!(single.len(), 3);
    for reference in single {
        let Scale { numerator, denominator } = reference.scale;
        assert!(reference.matches(&draw(reference.scale)), "{numerator}/{denominator}");
        assert!(!reference.matches(&draw(scale(4 * numerator, 5 * denominator))));
    }
}

#[test]
fn totals_have_the_noise_of_all_aggregators() {
    let reference = references().find(|it| it.draws == 3).unwrap();
    for (mode, count) in [(Mode::Proved, 2500), (Mode::Plain, 2500), (Mode::Checked, 40)] {
        assert!(reference.matches(&noise_of_totals(mode, reference.scale, count)), "{mode:?}");
    }
}

#[test]
fn intervals_and_variances_equal_those_of_a_convolution() {
    for scale in [scale(1, 1_000_000), scale(1, 3), scale(1, 1), scale(2, 1), scale(25, 2)] {
        let p = (-(scale.denominator as f64) / scale.numerator as f64).exp();
        let one: Vec<_> =
            (-300..=300_i32).map(|x| (1.0 - p) / (1.0 + p) * p.powi(x.abs())).collect();
        let variance: f64 = (-300..).zip(&one).map(|(x, mass)| f64::from(x * x) * mass).sum();
        assert!((variance - scale.variance()).abs() < 1e-4);
        let mut sum = vec![1.0];
        for draws in 1..=6 {
            let mut next = vec![0.0; sum.len() + one.len() - 1];
            for (at, mass) in sum.iter().enumerate() {
                next[at..].iter_mut().zip(&one).for_each(|(total, other)| *total += mass * other);
            }
            sum = next;
            let within =
                |width: usize| sum[300 * draws - width..=300 * draws + width].iter().sum::<f64>();
            for confidence in [0.5, 0.95, 0.999] {
                let expected = (0..300).find(|width| within(*width) >= confidence).unwrap();
                assert_eq!(
                    interval(scale, draws, confidence),
                    expected as u128,
                    "{scale:?} {draws}"
                );
            }
        }
    }
    // The scale times ln 20.
    assert_eq!(interval95(scale(1_000_000_000_000, 1), 1), 2_995_732_273_554);
}
