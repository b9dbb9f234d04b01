//! A runtime whose clock shows engine time. It passes everything else on to the runtime underneath.

use crate::time_scale::TimeScale;
use commonware_macros::select;
use commonware_runtime::{
    BlobVersion, Clock, Error, Handle, Metrics, Name, Spawner, Storage, Supervisor, signal,
    telemetry::metrics::{Metric, Registered},
};
use rand_core::{CryptoRng, TryCryptoRng, TryRng};
use std::{
    convert::Infallible,
    fmt::Display,
    future::Future,
    ops::RangeInclusive,
    sync::Arc,
    time::{Duration, SystemTime},
};

/// The parts of a runtime that the engine needs. Both runtimes of commonware have them.
pub(crate) trait Runtime: Clock + CryptoRng + Metrics + Spawner + Storage {}
impl<E: Clock + CryptoRng + Metrics + Spawner + Storage> Runtime for E {}

/// A runtime with another clock.
pub(crate) struct ScaledRuntime<E> {
    inner: E,
    /// The real clock, for futures that outlive this handle.
    wall: Arc<E>,
    time_scale: Arc<TimeScale>,
}

impl<E: Runtime> ScaledRuntime<E> {
    pub(crate) fn new(inner: E, time_scale: Arc<TimeScale>) -> Self {
        let wall = Arc::new(inner.child("wall"));
        Self { inner, wall, time_scale }
    }

    fn with(&self, inner: E) -> Self {
        Self { inner, wall: self.wall.clone(), time_scale: self.time_scale.clone() }
    }
}

impl<E: Runtime> Clock for ScaledRuntime<E> {
    fn current(&self) -> SystemTime {
        self.time_scale.engine_time(self.wall.current())
    }

    fn sleep(&self, duration: Duration) -> impl Future<Output = ()> + Send + 'static + use<E> {
        self.sleep_until(self.current() + duration)
    }

    fn sleep_until(
        &self,
        deadline: SystemTime,
    ) -> impl Future<Output = ()> + Send + 'static + use<E> {
        let (wall, time_scale) = (self.wall.clone(), self.time_scale.clone());
        async move {
            loop {
                let seen = time_scale.changes().count();
                let Some(wait) = time_scale.wall_until(wall.current(), deadline) else { return };
                select! {
                    _ = time_scale.changes().after(seen) => {},
                    _ = wall.sleep(wait) => {},
                }
            }
        }
    }
}

impl<E: Runtime> governor::clock::Clock for ScaledRuntime<E> {
    type Instant = SystemTime;

    fn now(&self) -> SystemTime {
        self.current()
    }
}

impl<E: Runtime> governor::clock::ReasonablyRealtime for ScaledRuntime<E> {}

impl<E: Runtime> Supervisor for ScaledRuntime<E> {
    fn name(&self) -> Name {
        self.inner.name()
    }

    fn child(&self, label: &'static str) -> Self {
        self.with(self.inner.child(label))
    }

    fn with_attribute(self, key: &'static str, value: impl Display) -> Self {
        let Self { inner, wall, time_scale } = self;
        Self { inner: inner.with_attribute(key, value), wall, time_scale }
    }
}

impl<E: Runtime> Spawner for ScaledRuntime<E> {
    fn shared(self, blocking: bool) -> Self {
        let Self { inner, wall, time_scale } = self;
        Self { inner: inner.shared(blocking), wall, time_scale }
    }

    fn dedicated(self) -> Self {
        let Self { inner, wall, time_scale } = self;
        Self { inner: inner.dedicated(), wall, time_scale }
    }

    fn spawn<F, Fut, T>(self, f: F) -> Handle<T>
    where
        F: FnOnce(Self) -> Fut + Send + 'static,
        Fut: Future<Output = T> + Send + 'static,
        T: Send + 'static,
    {
        let Self { inner, wall, time_scale } = self;
        inner.spawn(move |inner| f(Self { inner, wall, time_scale }))
    }

    fn stop(
        self,
        value: i32,
        timeout: Option<Duration>,
    ) -> impl Future<Output = Result<(), Error>> + Send {
        self.inner.stop(value, timeout)
    }

    fn stopped(&self) -> signal::Signal {
        self.inner.stopped()
    }
}

impl<E: Runtime> Metrics for ScaledRuntime<E> {
    fn register<N: Into<String>, H: Into<String>, M: Metric>(
        &self,
        name: N,
        help: H,
        metric: M,
    ) -> Registered<M> {
        self.inner.register(name, help, metric)
    }

    fn encode(&self) -> String {
        self.inner.encode()
    }
}

impl<E: Runtime> TryRng for ScaledRuntime<E> {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok(self.inner.next_u32())
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(self.inner.next_u64())
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        self.inner.fill_bytes(bytes);
        Ok(())
    }
}

impl<E: Runtime> TryCryptoRng for ScaledRuntime<E> {}

impl<E: Runtime> Storage for ScaledRuntime<E> {
    type Blob = E::Blob;

    fn open_versioned(
        &self,
        partition: &str,
        name: &[u8],
        versions: RangeInclusive<BlobVersion>,
    ) -> impl Future<Output = Result<(Self::Blob, u64, BlobVersion), Error>> + Send {
        self.inner.open_versioned(partition, name, versions)
    }

    fn remove(
        &self,
        partition: &str,
        name: Option<&[u8]>,
    ) -> impl Future<Output = Result<(), Error>> + Send {
        self.inner.remove(partition, name)
    }

    fn scan(&self, partition: &str) -> impl Future<Output = Result<Vec<Vec<u8>>, Error>> + Send {
        self.inner.scan(partition)
    }
}
