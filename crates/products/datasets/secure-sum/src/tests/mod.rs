//! Whole sums in every mode, with honest and dishonest participants.

mod dishonest;
mod honest;
mod noise;

use crate::{
    Aggregator, Counter, Error, Mode, Parameters, Scale, Share, Shares, Sum, Total, Transcript,
};
use rand::{SeedableRng, rngs::StdRng};

const MODES: [Mode; 3] = [Mode::Proved, Mode::Plain, Mode::Checked];
const VALUES: [[u64; 3]; 4] = [[5, 0, 1], [2, 0, 5], [0, 0, 3], [4, 9, 0]];

fn scale(numerator: u128, denominator: u128) -> Scale {
    Scale { numerator, denominator }
}

fn params(mode: Mode) -> Parameters {
    let counters = [5, 9, 5].map(|max| Counter { max, noise: None }).into();
    Parameters { mode, context: b"plan".into(), counters, sites: 4, aggregators: 3, min_sites: 3 }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    Collect,
    Check,
    Release,
}

/// A sum whose sites have made their shares.
struct Run {
    sum: Sum,
    rng: StdRng,
    aggregators: Vec<Aggregator>,
    openings: Vec<Vec<u8>>,
    shares: Vec<Option<Shares>>,
}

impl Run {
    fn of(mode: Mode) -> Self {
        Self::new(params(mode), &VALUES, 1)
    }

    fn new(params: Parameters, values: &[impl AsRef<[u64]>], seed: u64) -> Self {
        let (sum, mut rng) = (Sum::new(params).unwrap(), StdRng::seed_from_u64(seed));
        let open = |index| Aggregator::open(&sum, index, &mut rng).unwrap();
        let (aggregators, openings): (_, Vec<_>) = (0..sum.params.aggregators).map(open).unzip();
        let share = |site: usize| {
            let shares = sum.share(site, values[site].as_ref(), &openings, &mut rng).unwrap();
            assert!(shares.private.iter().all(|it| it.len() <= sum.max_message_bytes()));
            Some(shares)
        };
        let shares = (0..values.len()).map(share).collect();
        Self { sum, rng, aggregators, openings, shares }
    }

    fn total(self) -> Result<Total, Error> {
        self.total_with(|_, _| ())
    }

    fn total_with(self, change: impl FnMut(Step, &mut Vec<u8>)) -> Result<Total, Error> {
        self.sum.clone().total(&self.transcript(change)?)
    }

    /// `change` edits the messages of aggregator 1.
    fn transcript(self, mut change: impl FnMut(Step, &mut Vec<u8>)) -> Result<Transcript, Error> {
        let Self { mut rng, mut aggregators, openings, shares, .. } = self;
        let collect = |(index, aggregator): (usize, &mut Aggregator)| {
            let share = |it: &Shares| Share {
                public: it.public.clone(),
                private: it.private[index].clone(),
            };
            aggregator.collect(
                &openings,
                shares.iter().map(|it| it.as_ref().map(share)).collect(),
                &mut rng,
            )
        };
        let mut collected =
            aggregators.iter_mut().enumerate().map(collect).collect::<Result<Vec<_>, _>>()?;
        change(Step::Collect, &mut collected[1]);
        aggregators[1].sent.clone_from(&collected[1]);
        let mut checks =
            aggregators.iter_mut().map(|it| it.check(&collected)).collect::<Result<Vec<_>, _>>()?;
        change(Step::Check, &mut checks[1]);
        aggregators[1].sent.clone_from(&checks[1]);
        let mut released = aggregators
            .into_iter()
            .map(|it| it.release(&checks, &mut rng))
            .collect::<Result<Vec<_>, _>>()?;
        change(Step::Release, &mut released[1]);
        let shares = shares.into_iter().map(|it| Some(it?.public)).collect();
        Ok(Transcript { openings, shares, collected, released })
    }
}
