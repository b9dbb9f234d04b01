//! Lends each GPU of a node to one box at a time.

use crate::{
    cdi::{Gpu, Inventory},
    helper::BoxPlan,
};
use concurrency::{blocking, lock};
use std::{
    io::{self, ErrorKind},
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{sync::Notify, time::timeout};

/// Longer than a service may take to stop, so that its update gets the same GPU.
const MAX_WAIT: Duration = Duration::from_secs(25);

pub(crate) struct Gpus {
    cdi_dirs: Vec<PathBuf>,
    lent: Mutex<Vec<Gpu>>,
    returned: Notify,
}

/// GPUs that no other lease gets until this one is dropped.
pub struct GpuLease {
    pool: Arc<Gpus>,
    gpus: Vec<Gpu>,
}

impl Gpus {
    pub(crate) fn new(cdi_dirs: Vec<PathBuf>) -> Self {
        Self { cdi_dirs, lent: Mutex::default(), returned: Notify::new() }
    }

    /// Reads the files each time, because an update of the driver changes them.
    pub(crate) async fn lease(self: &Arc<Self>, count: usize) -> io::Result<GpuLease> {
        let dirs = self.cdi_dirs.clone();
        let Inventory { gpus, problems } = blocking(move || Inventory::read(&dirs)).await?;
        if gpus.len() < count {
            let has_none = gpus.is_empty() && problems.is_empty();
            let cause = problems.first().map(|it| format!(" ({it})")).unwrap_or_default();
            let message = format!(
                "--gpus is {count}, and the node's CDI files give {}{cause}; generate them with the \
                 tool of the GPU's vendor",
                gpus.len()
            );
            let kind = if has_none { ErrorKind::NotFound } else { ErrorKind::InvalidData };
            return Err(io::Error::new(kind, message));
        }
        let waiting = async {
            loop {
                let returned = self.returned.notified();
                match self.take(&gpus, count) {
                    Some(lease) => return lease,
                    None => returned.await,
                }
            }
        };
        let busy = "other boxes use the node's GPUs; stop one of them, or wait";
        timeout(MAX_WAIT, waiting).await.map_err(|_| io::Error::new(ErrorKind::ResourceBusy, busy))
    }

    fn take(self: &Arc<Self>, all: &[Gpu], count: usize) -> Option<GpuLease> {
        let mut lent = lock(&self.lent);
        let free = all.iter().filter(|gpu| !lent.iter().any(|it| it.overlaps(gpu)));
        let gpus: Vec<_> = free.take(count).cloned().collect();
        (gpus.len() == count).then(|| {
            lent.extend_from_slice(&gpus);
            GpuLease { pool: self.clone(), gpus }
        })
    }
}

impl GpuLease {
    pub(crate) fn add_to(self: Arc<Self>, plan: &mut BoxPlan) {
        for gpu in &self.gpus {
            plan.gpu_files.mounts.extend(gpu.files.mounts.clone());
            plan.gpu_files.links.extend(gpu.files.links.clone());
            plan.env.extend(gpu.env.clone());
        }
        for dir in self.gpus.iter().flat_map(|gpu| &gpu.library_dirs) {
            let dirs = plan.env.entry("LD_LIBRARY_PATH".into()).or_default();
            if !dirs.split(':').any(|it| it == dir) {
                *dirs = if dirs.is_empty() { dir.clone() } else { format!("{dirs}:{dir}") };
            }
        }
        plan.gpus = Some(self);
    }
}

impl Drop for GpuLease {
    fn drop(&mut self) {
        lock(&self.pool.lent).retain(|lent| !self.gpus.iter().any(|own| own.overlaps(lent)));
        self.pool.returned.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use std::fs;

    fn spec(devices: &[(&str, &[&str])]) -> String {
        let device = |(name, paths): &(&str, &[&str])| {
            let nodes: Vec<_> = paths.iter().map(|path| json!({ "path": path })).collect();
            json!({ "name": name, "containerEdits": { "deviceNodes": nodes } })
        };
        let devices: Vec<_> = devices.iter().map(device).collect();
        format!("{:#}", json!({ "kind": "example.org/gpu", "devices": devices }))
    }

    #[tokio::test]
    async fn a_gpu_with_several_names_is_lent_once() {
        let dir = tempfile::tempdir().unwrap();
        let [zero, full] = ["/dev/zero", "/dev/full"];
        let text = spec(&[("all", &[zero, full]), ("0", &[zero]), ("id", &[zero]), ("1", &[full])]);
        let saved = format!("\u{feff}{}", text.replace('\n', "\r\n").replace("  ", "\t"));
        fs::write(dir.path().join("gpus.json"), saved).unwrap();
        fs::write(dir.path().join("broken.yaml"), "{").unwrap();
        let pool = Arc::new(Gpus::new(vec![dir.path().into(), dir.path().join("absent")]));
        let (first, second) = (pool.lease(1).await.unwrap(), pool.lease(1).await.unwrap());
        assert_eq!(first.gpus[0].name, "example.org/gpu=0");
        assert_eq!(second.gpus[0].name, "example.org/gpu=1");
        tokio::time::pause();
        assert_eq!(pool.lease(1).await.err().unwrap().kind(), ErrorKind::ResourceBusy);
        let mut third = std::pin::pin!(pool.lease(1));
        assert!(timeout(MAX_WAIT / 2, &mut third).await.is_err());
        drop(second);
        assert_eq!(third.await.unwrap().gpus[0].name, "example.org/gpu=1");
    }

    #[tokio::test]
    async fn a_stale_or_broken_file_is_named_with_its_fault() {
        let dir = tempfile::tempdir().unwrap();
        let pool = Arc::new(Gpus::new(vec![dir.path().into()]));
        assert_eq!(pool.lease(1).await.err().unwrap().kind(), ErrorKind::NotFound);
        for (bytes, fault) in [
            (spec(&[("0", &["/dev/absent"])]).as_bytes(), "/dev/absent: No such file"),
            (spec(&[("0", &["/dev"])]).as_bytes(), "not a character device"),
            (spec(&[("0", &[])]).as_bytes(), "no deviceNodes"),
            (b"kind: example.org/gpu", "missing field `devices`"),
            (b"\xff\xfe{\0", "UTF-8"),
        ] {
            fs::write(dir.path().join("gpus.yaml"), bytes).unwrap();
            let error = pool.lease(1).await.err().unwrap().to_string();
            assert!(error.contains("gpus.yaml") && error.contains(fault), "{error}");
        }
    }
}
