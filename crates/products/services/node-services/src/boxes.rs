//! Opens the boxes of a node, which fetch the objects that they lack.

use containers::{Boxes, Fetch};
use futures::FutureExt;
use identity::PublicKey;
use node_core::fetch::{FetchOptions, ObjectFetcher};
use protocol::lending::{Offer, OfferProblem};
use std::{path::Path, sync::Arc};
use tokio::sync::{Semaphore, watch};

const FETCHES_AT_ONCE: usize = 16;

/// The boxes of a node. Its executor needs them too, so they open before [`crate::Services`].
pub struct OpenBoxes {
    pub boxes: Boxes,
    /// Fetches a whole object.
    pub(crate) fetch: Fetch,
}

/// The boxes for the services of the owners to whom this machine lends.
pub struct LentBoxes {
    pub of: Box<BoxesOfBorrower>,
    /// Changes whenever an answer of `of` may.
    pub offers: watch::Receiver<Vec<Offer>>,
}

type BoxesOfBorrower = dyn Fn(&PublicKey) -> Result<Boxes, OfferProblem> + Send + Sync;

impl OpenBoxes {
    pub fn open(
        config: containers::Config,
        data_dir: &Path,
        threads: usize,
        objects: ObjectFetcher,
    ) -> anyhow::Result<Self> {
        let store = Arc::new(objects.store.clone());
        let permits = Arc::new(Semaphore::new(FETCHES_AT_ONCE));
        let fetch: Fetch = Arc::new(move |root| {
            let (objects, permits) = (objects.clone(), permits.clone());
            async move {
                let _permit = permits.acquire().await.expect("the semaphore is never closed");
                let fetched = objects.fetch(root, FetchOptions::WHOLE, |_, _| {}).await;
                fetched.map(drop).map_err(|error| error.to_string())
            }
            .boxed()
        });
        let boxes = Boxes::new(config, data_dir.join("boxes"), threads, store, fetch.clone())?;
        Ok(Self { boxes, fetch })
    }
}
