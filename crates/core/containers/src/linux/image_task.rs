//! The root of an image task. It has the inputs, outputs and limits of a Linux task, but nothing
//! fixes its clock or its randomness.

use super::{
    LinuxError, LinuxTasks,
    linux_box::{BoxUser, LinuxBox},
};
use crate::{
    UnpackedImage,
    boxes::{add_default_variables, check_arch},
    helper::Mount,
    images::Images,
    runtime::{default_variables, entry_of_task},
};
use protocol::{
    NoResult,
    linux::WORKDIR_VARIABLE,
    service::{BoxProgram, Service},
};
use std::{io, path::Path, sync::Arc};

pub(super) struct ImageProgram {
    pub(super) service: Service,
    pub(super) program: BoxProgram,
}

impl LinuxTasks {
    /// Fetches and unpacks the image, unless it is unpacked.
    pub(super) async fn open_image(
        &self,
        program: &BoxProgram,
    ) -> Result<UnpackedImage, LinuxError> {
        self.check().await?;
        check_arch(program).map_err(|error| LinuxError::Unsupported(error.to_string()))?;
        let state = &self.state;
        let Some((blobs, fetch)) = &state.machine.store else {
            return Err(LinuxError::Unsupported(
                "an image needs a node; start one with: polity up".into(),
            ));
        };
        // Without a node, the images last as long as this process.
        let temporary = || async {
            let dir = self.scratch().await?.path.join("images");
            let images = Images::for_tasks(dir, u64::MAX, BoxUser::find()?.0, blobs.clone());
            Ok::<_, LinuxError>(Arc::new(images))
        };
        let images = state.images.get_or_try_init(temporary).await?;
        let fetch = async {
            fetch(program.image).await.map_err(|error| {
                tracing::warn!(image = %program.image, %error, "an image did not arrive");
                io::Error::other(LinuxError::Stopped(NoResult::MissingObject))
            })
        };
        let opened = images.open(program.image, fetch, state.disk().cloned()).await;
        opened.map_err(|error| error.downcast().unwrap_or_else(LinuxError::Io))
    }
}

impl ImageProgram {
    /// The box without the task's files.
    pub(super) fn task_box(
        &self,
        image: &UnpackedImage,
        args: Vec<String>,
        env: Vec<(String, String)>,
    ) -> LinuxBox {
        let mut task = LinuxBox::empty(self.program.command(args));
        task.user = (self.program.uid, self.program.gid);
        task.root.image = Some(image.tree.clone());
        task.variables.extend(default_variables(&self.service).chain(env));
        add_default_variables(&mut task.variables);
        task
    }

    /// Completes the box after its inputs are in `inputs`, at their places.
    pub(super) fn complete(
        &self,
        dir: &Path,
        inputs: &Path,
        user: BoxUser,
        task: &mut LinuxBox,
    ) -> io::Result<()> {
        task.command[0] = entry_of_task(&task.command[0], &self.program.directory, inputs);
        if let Some(directory) = task.variables.get(WORKDIR_VARIABLE) {
            task.directory.clone_from(directory);
        }
        let temporary = dir.join("tmp");
        user.create_dir(&temporary)?;
        user.give(&temporary, 0o1777)?;
        task.mount("/tmp", Mount::Writable(temporary));
        Ok(())
    }
}
