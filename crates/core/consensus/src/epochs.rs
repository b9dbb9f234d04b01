//! The epochs in the form that the engine expects: which blocks and which validators belong to
//! each.

use crate::{Application, Error, Settings, convert, scheme::Scheme};
use commonware_consensus::types::{Epoch, EpochInfo, Epocher, Height};
use commonware_cryptography::certificate::{Provider, Scoped};
use identity::PublicKey;
use std::{collections::BTreeSet, sync::Arc};

/// The present epoch and all earlier ones.
#[derive(Clone)]
pub(crate) struct Epochs(Arc<Inner>);

struct Inner {
    /// The last block of each earlier epoch, and the scheme that checks its certificates.
    earlier: Vec<(Height, Arc<Scheme>)>,
    present: Arc<Scheme>,
    /// The validators of all earlier epochs.
    former: BTreeSet<PublicKey>,
    app: Arc<dyn Application>,
}

impl Epochs {
    /// # Errors
    /// If a validator of an earlier epoch is not a key.
    pub(crate) fn new(
        settings: &Settings,
        present: Scheme,
        app: Arc<dyn Application>,
    ) -> Result<Self, Error> {
        let earlier = settings.earlier.iter().map(|epoch| {
            let scheme = convert::verifier(settings.network, &epoch.validators)?;
            Ok((Height::new(epoch.last.0), Arc::new(scheme)))
        });
        let earlier = earlier.collect::<Result<_, Error>>()?;
        let former = settings.earlier.iter().flat_map(|epoch| epoch.validators.clone()).collect();
        Ok(Self(Arc::new(Inner { earlier, present: Arc::new(present), former, app })))
    }

    /// The number of the present epoch.
    pub(crate) fn present(&self) -> Epoch {
        Epoch::new(self.0.earlier.len() as u64)
    }

    /// The scheme that signs in the present epoch.
    pub(crate) fn scheme(&self) -> &Scheme {
        &self.0.present
    }

    /// Whether a node that is not a validator of this epoch may be one of another: it was one, or
    /// others are elected.
    pub(crate) fn may_be_validator(&self, node: &PublicKey) -> bool {
        self.0.former.contains(node) || self.0.app.last_height().is_some()
    }

    fn info(&self, epoch: usize, height: Height) -> Option<EpochInfo> {
        let number = Epoch::new(epoch as u64);
        Some(EpochInfo::new(number, height, self.first(number)?, self.last(number)?))
    }
}

impl Epocher for Epochs {
    fn containing(&self, height: Height) -> Option<EpochInfo> {
        let epoch = self.0.earlier.partition_point(|(last, _)| *last < height);
        self.info(epoch, height).filter(|info| height <= info.last())
    }

    fn first(&self, epoch: Epoch) -> Option<Height> {
        match usize::try_from(epoch.get()).ok()?.checked_sub(1) {
            None => Some(Height::zero()),
            Some(before) => self.0.earlier.get(before).map(|(last, _)| last.next()),
        }
    }

    fn last(&self, epoch: Epoch) -> Option<Height> {
        if epoch == self.present() {
            let last = self.0.app.last_height().map_or(u64::MAX, |last| last.0);
            return Some(Height::new(last));
        }
        self.0.earlier.get(usize::try_from(epoch.get()).ok()?).map(|(last, _)| *last)
    }
}

impl Provider for Epochs {
    type Scope = Epoch;
    type Scheme = Scheme;

    fn scoped(&self, epoch: Epoch) -> Option<Scoped<Scheme>> {
        if epoch == self.present() {
            return Some(Scoped::scheme(self.0.present.clone()));
        }
        let (_, scheme) = self.0.earlier.get(usize::try_from(epoch.get()).ok()?)?;
        Some(Scoped::verifier(scheme.clone()))
    }
}
