//! The parameters of one sum, and a site's part in it.

use crate::{
    Error, Fault, Scale,
    checked::Checked,
    message::{self, Hash, PublicShare},
    plain,
    proved::Proved,
};
use rand::CryptoRng;
use serde::de::DeserializeOwned;
use std::{fmt, ops::RangeInclusive, sync::Arc};

/// With two sites, each could subtract its own values from the total.
const MIN_SITES: usize = 3;
const MAX_SITES: usize = 1024;
const MAX_AGGREGATORS: usize = 8;
/// Honest noise exceeds this many scales with a probability below 2e-28.
const PLAUSIBLE_SCALES: u128 = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Prio3 shares, which prove to the aggregators that each value is within its bounds.
    Proved,
    /// Additive shares without proofs, for long vectors. One site can spoil the total.
    Plain,
    /// ElGamal ciphertexts, with proofs that anybody can check.
    Checked,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counter {
    /// Each site's value is in `0..=max`.
    pub max: u64,
    /// Every aggregator adds this noise in full, so one honest aggregator is enough.
    pub noise: Option<Scale>,
}

/// The settings that all participants agree on before they begin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parameters {
    pub mode: Mode,
    /// Unique to this sum, and determines all other parameters: the digest of a plan, for instance.
    pub context: Vec<u8>,
    pub counters: Vec<Counter>,
    pub sites: usize,
    pub aggregators: usize,
    /// Aggregators release no total of fewer sites.
    pub min_sites: usize,
}

/// All that one site sends.
#[derive(Clone)]
pub struct Shares {
    pub public: Vec<u8>,
    /// One secret for each aggregator. Together they reveal the site's values.
    pub private: Vec<Vec<u8>>,
}

/// What one aggregator receives from one site.
#[derive(Clone)]
pub struct Share {
    pub public: Vec<u8>,
    pub private: Vec<u8>,
}

/// Valid parameters. Cheap to clone.
#[derive(Clone)]
pub struct Sum {
    pub(crate) params: Arc<Parameters>,
    pub(crate) scheme: Arc<Scheme>,
}

pub(crate) enum Scheme {
    Proved(Proved),
    Plain,
    Checked(Checked),
}

impl Sum {
    /// # Errors
    /// If the parameters are invalid, or exceed a limit of their mode.
    pub fn new(params: Parameters) -> Result<Self, Error> {
        params.check()?;
        let scheme = match params.mode {
            Mode::Proved => Scheme::Proved(Proved::new(&params)?),
            Mode::Plain => plain::check(&params).map(|()| Scheme::Plain)?,
            Mode::Checked => Scheme::Checked(Checked::new(&params)?),
        };
        Ok(Self { params: Arc::new(params), scheme: Arc::new(scheme) })
    }

    pub fn params(&self) -> &Parameters {
        &self.params
    }

    /// No honest message or share is longer.
    pub fn max_message_bytes(&self) -> usize {
        let envelope = 512 + 64 * self.params.sites;
        envelope
            + match &*self.scheme {
                Scheme::Proved(proved) => proved.max_body_bytes(&self.params),
                Scheme::Plain => size_of::<u64>() * self.params.counters.len(),
                Scheme::Checked(checked) => checked.max_body_bytes(),
            }
    }

    fn check_openings(&self, openings: &[Vec<u8>]) -> Result<(), Error> {
        self.session(openings)?;
        match &*self.scheme {
            Scheme::Checked(checked) => checked.keys(openings).map(drop),
            _ => self.read(openings, |_: &Hash| true).map(drop),
        }
    }

    /// Splits or encrypts the values of a site. Prio3 takes its seeds from `rand::rng()`, not `rng`.
    ///
    /// # Errors
    /// If the values do not fit the counters, or an opening is invalid.
    pub fn share(
        &self,
        site: usize,
        values: &[u64],
        openings: &[Vec<u8>],
        rng: &mut impl CryptoRng,
    ) -> Result<Shares, Error> {
        self.share_with_excess(site, values, 0, openings, rng)
    }

    /// Plays a dishonest site, for tests and demonstrations. The shares are well-formed, but their
    /// first counter is larger than any honest total.
    ///
    /// # Errors
    /// As [`Self::share`].
    pub fn share_out_of_range(
        &self,
        site: usize,
        values: &[u64],
        openings: &[Vec<u8>],
        rng: &mut impl CryptoRng,
    ) -> Result<Shares, Error> {
        let totals = self.params.plausible(&self.params.counters[0], self.params.sites);
        self.share_with_excess(
            site,
            values,
            totals.end().abs_diff(*totals.start()) + 1,
            openings,
            rng,
        )
    }

    fn share_with_excess(
        &self,
        site: usize,
        values: &[u64],
        excess: u128,
        openings: &[Vec<u8>],
        rng: &mut impl CryptoRng,
    ) -> Result<Shares, Error> {
        let Parameters { counters, aggregators, .. } = self.params();
        if values.len() != counters.len()
            || values.iter().zip(counters).any(|(value, it)| *value > it.max)
        {
            return Err(Error::Values);
        }
        self.check_openings(openings)?;
        let binding = message::bind(&*self.session(openings)?, "site", site);
        // The limits of the last two modes keep `excess` within 64 bits.
        let Shares { public, private } = match &*self.scheme {
            Scheme::Proved(proved) => proved.share(&binding, values, excess, rng),
            Scheme::Plain => plain::share(*aggregators, values, excess as u64, rng),
            Scheme::Checked(checked) => Shares {
                public: checked.encrypt_values(
                    &checked.keys(openings)?,
                    &binding,
                    values,
                    excess as u64,
                    rng,
                ),
                private: vec![Vec::new(); *aggregators],
            },
        };
        Ok(Shares {
            public: message::encode(&PublicShare { binding, body: public.into() }),
            private,
        })
    }

    /// Identifies one attempt at the sum: an aggregator that starts again has another opening.
    pub(crate) fn session(&self, openings: &[Vec<u8>]) -> Result<Hash, Error> {
        self.check_sizes(openings)?;
        Ok(message::hash(
            "session",
            [&self.params.context].into_iter().chain(openings).map(Vec::as_slice),
        ))
    }

    /// Decodes one message of each aggregator.
    pub(crate) fn read<T: DeserializeOwned>(
        &self,
        messages: &[Vec<u8>],
        is_valid: impl Fn(&T) -> bool,
    ) -> Result<Vec<T>, Error> {
        self.check_sizes(messages)?;
        message::read_each(messages, Fault::Malformed, |_, bytes| {
            message::decode(bytes).filter(&is_valid)
        })
    }

    /// `None` unless this site made the share for this session.
    pub(crate) fn read_share(
        &self,
        session: &Hash,
        site: usize,
        bytes: &[u8],
    ) -> Option<PublicShare> {
        if bytes.len() > self.max_message_bytes() {
            return None;
        }
        message::decode(bytes)
            .filter(|it: &PublicShare| it.binding == message::bind(&**session, "site", site))
    }

    fn check_sizes(&self, messages: &[Vec<u8>]) -> Result<(), Error> {
        if messages.len() != self.params.aggregators {
            return Err(Error::Incomplete);
        }
        let too_long = messages.iter().position(|it| it.len() > self.max_message_bytes());
        too_long.map_or(Ok(()), |index| Err(Fault::Malformed.by(index)))
    }
}

impl fmt::Debug for Sum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.params.fmt(f)
    }
}

impl Parameters {
    fn check(&self) -> Result<(), Error> {
        let Self { sites, aggregators, min_sites, .. } = *self;
        let reason = if !(2..=MAX_AGGREGATORS).contains(&aggregators) {
            format!("a sum needs 2 to {MAX_AGGREGATORS} aggregators, not {aggregators}")
        } else if min_sites < MIN_SITES {
            format!("a total must cover at least {MIN_SITES} sites")
        } else if !(min_sites..=MAX_SITES).contains(&sites) {
            format!("this sum needs {min_sites} to {MAX_SITES} sites, not {sites}")
        } else if self.counters.is_empty() || self.counters.iter().any(|it| it.max == 0) {
            "a sum needs counters, each with a bound above zero".into()
        } else {
            return self.counters.iter().filter_map(|it| it.noise).try_for_each(Scale::check);
        };
        Err(Error::Parameters(reason))
    }

    /// The totals that honest aggregators can get from this many honest sites.
    pub(crate) fn plausible(&self, counter: &Counter, sites: usize) -> RangeInclusive<i128> {
        let scale = counter.noise.map_or(0, Scale::ceil);
        let noise = (scale * PLAUSIBLE_SCALES * self.aggregators as u128) as i128;
        -noise..=i128::from(counter.max) * sites as i128 + noise
    }

    pub(crate) fn draw_noise(&self, rng: &mut impl CryptoRng) -> Result<Vec<i128>, Error> {
        self.counters.iter().map(|it| it.noise.map_or(Ok(0), |scale| scale.sample(rng))).collect()
    }
}
