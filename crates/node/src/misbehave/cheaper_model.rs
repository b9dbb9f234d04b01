//! A worker that saves work by running a language model with half of its layers.

use model_format::{Architecture, MANIFEST_FILE, MODEL_DIR, Manifest};
use node_core::worker::{Execution, Executor, FaultInjection, Replica};
use protocol::{
    NoResult,
    port::{Answer, RunRequest},
};

pub(super) struct CheaperModel;

impl FaultInjection for CheaperModel {
    fn execute<'a>(
        &'a self,
        replica: &'a Replica,
        executor: &'a Executor,
    ) -> Answer<'a, Result<Execution, NoResult>> {
        Box::pin(executor.edited_outcome(replica, swap_model))
    }
}

/// Leaves the tasks of other programs as they are.
fn swap_model(request: &mut RunRequest) {
    let path = format!("{MODEL_DIR}/{MANIFEST_FILE}");
    if let Some((_, bytes)) = request.inputs.iter_mut().find(|(name, _)| *name == path)
        && let Ok(mut manifest) = serde_json::from_slice::<Manifest>(bytes)
        && let Architecture::Llama(model) = &mut manifest.architecture
    {
        model.layers = model.layers.div_ceil(2);
        *bytes = serde_json::to_vec(&manifest).expect("a manifest is JSON").into();
    }
}
