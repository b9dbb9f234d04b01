//! Offers the kernels to modules: as imports, and through `fd_advise`. See docs/reference/kernels.md.

use super::{
    MODULE, StoreData,
    call::{Call, enter},
    errno::{CallResult, Errno},
    file_tree::NodeId,
    rights, signature_text,
};
use crate::{Config, stop_reason::StopReason, task::StopCondition};
use kernels::{Form, Kernel, Processor, Refusal, Stopped, Threads};
use protocol::{KERNEL_MODULE, NoResult};
use std::{cell::Cell, env, sync::Arc, thread};
use wasmtime::{Caller, Error, Linker, Result};

/// With this descriptor, `fd_advise` calls a kernel. Earlier versions answer `EBADF`, so one program
/// can run with and without kernels.
const KERNEL_DESCRIPTOR: u32 = -2i32 as u32;
const FORM_VARIABLE: &str = "POLITY_KERNELS";
const THREADS_VARIABLE: &str = "POLITY_KERNEL_THREADS";

/// The type of a kernel as text; `None` if there is no kernel of this name.
pub(crate) fn signature(name: &str) -> Option<String> {
    let exists = Kernel::IMPORTED.iter().any(|kernel| kernel.name() == name);
    exists.then(|| signature_text("i32", "i32"))
}

/// Adds the kernels to a linker of preview 1.
pub(crate) fn link(mut linker: Linker<StoreData>, config: &Config) -> Result<Linker<StoreData>> {
    let variable = |name| {
        Some(env::var_os(name)?.to_string_lossy().into_owned()).filter(|text| !text.is_empty())
    };
    let threads = threads(variable(THREADS_VARIABLE).as_deref(), config)?;
    let processor =
        choose(variable(FORM_VARIABLE).as_deref(), threads, Processor::gives_known_answers)?;
    let processor = processor.map(|(_, processor)| Arc::new(processor));
    for kernel in Kernel::IMPORTED {
        let processor = processor.clone();
        let function = move |mut caller: Caller<'_, StoreData>, block: u32| {
            enter(&mut caller, |call| call.kernel(processor.as_deref(), kernel, block.into()))
        };
        linker.func_wrap(KERNEL_MODULE, kernel.name(), function)?;
    }
    let advise =
        move |mut caller: Caller<'_, StoreData>, fd: u32, offset: u64, len: u64, advice: u32| {
            enter(&mut caller, |call| {
                if fd != KERNEL_DESCRIPTOR || !call.context.interface.has_kernels() {
                    call.check_right(fd, rights::FD_ADVISE)?;
                    return call.fd_advise(fd, offset, len, advice);
                }
                let newest = call.context.interface.has_elementary_functions();
                let mut kernels =
                    Kernel::IMPORTED.into_iter().chain(newest.then_some(Kernel::Elementary));
                let kernel = kernels.find(|&kernel| kernel as u64 == len && advice == 0);
                call.kernel(processor.as_deref(), kernel.ok_or(Errno::Inval)?, offset)
            })
        };
    linker.allow_shadowing(true).func_wrap(MODULE, "fd_advise", advise)?;
    Ok(linker)
}

fn threads(variable: Option<&str>, config: &Config) -> Result<Threads> {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    match variable.map(str::parse) {
        None => Ok(Threads::IdleOf(config.threads().min(cores))),
        Some(Ok(count @ 1..)) => Ok(Threads::Fixed(count)),
        Some(_) => Err(Error::msg(format!(
            "{THREADS_VARIABLE} is not a positive number; correct it or unset it"
        ))),
    }
}

/// The fastest correct form, beginning with the wanted one. Without any, only programs that call no
/// kernel get results.
fn choose(
    wanted: Option<&str>,
    threads: Threads,
    mut is_correct: impl FnMut(&Processor) -> bool,
) -> Result<Option<(Form, Processor)>> {
    let present = |form| Some((form, Processor::new(form, threads)?));
    let forms: Vec<_> = Form::ALL.into_iter().filter_map(present).collect();
    let names: Vec<_> = forms.iter().map(|(form, _)| form.name()).collect();
    let Some(first) = names.iter().position(|name| wanted.is_none_or(|wanted| wanted == *name))
    else {
        let names = names.join(" or ");
        return Err(Error::msg(format!(
            "{FORM_VARIABLE} names kernels that this processor lacks; set it to {names}, or unset it"
        )));
    };
    for (form, processor) in forms.into_iter().skip(first) {
        if is_correct(&processor) {
            tracing::debug!(form = form.name(), ?threads, "chose the kernels");
            return Ok(Some((form, processor)));
        }
        tracing::warn!(
            form = form.name(),
            "these kernels give wrong answers here and are not used; check this machine's hardware"
        );
    }
    Ok(None)
}

impl Call<'_> {
    fn kernel(&mut self, processor: Option<&Processor>, kernel: Kernel, block: u64) -> CallResult {
        // Each repetition has loaded one more of the few operands.
        loop {
            let unloaded = Cell::new(None);
            let result = self.try_kernel(processor, kernel, block, &unloaded);
            match unloaded.get() {
                Some(node) => self.context.tree.load(node)?,
                None => return result,
            }
        }
    }

    /// Does nothing but set `unloaded` if an operand is in a file that is not in memory.
    fn try_kernel(
        &mut self,
        processor: Option<&Processor>,
        kernel: Kernel,
        block: u64,
        unloaded: &Cell<Option<NodeId>>,
    ) -> CallResult {
        let context = &*self.context;
        let file = |descriptor: u64| {
            let fd = u32::try_from(descriptor).ok()?;
            context.descriptors.rights(fd).ok()?.check(rights::FD_READ).ok()?;
            let file = context.descriptors.get(fd).ok()?.file().ok().filter(|file| file.read)?;
            let bytes = context.tree.data(file.node).in_memory();
            if bytes.is_none() {
                unloaded.set(Some(file.node));
            }
            bytes
        };
        let call = kernels::Call::decode(kernel, self.memory.all_mut(), block, &file);
        let call = call.map_err(|refusal| match refusal {
            Refusal::NoFile => Errno::Badf,
            Refusal::OutOfBounds => Errno::Fault,
            Refusal::Invalid => Errno::Inval,
        })?;
        self.meter.charge(call.fuel())?;
        // Epochs do not interrupt host code.
        let stop = context.devices.stop.as_ref();
        let reason = || stop.and_then(StopCondition::reached);
        let result =
            processor.map_or(Err(Stopped), |processor| processor.run(call, &|| reason().is_some()));
        result.map_err(|Stopped| {
            StopReason::NoResult(reason().unwrap_or(NoResult::HostFailure)).into()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::{Config, Form, Processor, Threads, choose, threads};

    const ONE: Threads = Threads::Fixed(1);

    #[test]
    fn a_form_with_wrong_answers_gives_way_to_the_next() {
        let mut present = Form::ALL.into_iter().filter(|&form| Processor::new(form, ONE).is_some());
        for failures in 0..Form::ALL.len() {
            let mut attempts = 0..;
            let chosen = choose(None, ONE, |_| attempts.next() == Some(failures)).unwrap();
            assert_eq!(chosen.map(|(form, _)| form), present.next());
        }
    }

    #[test]
    fn variables_are_obeyed_or_refused() {
        assert_eq!(choose(Some("scalar"), ONE, |_| true).unwrap().unwrap().0, Form::Scalar);
        let error = choose(Some("sse"), ONE, |_| true).err().unwrap().to_string();
        assert!(error.ends_with("scalar, or unset it"), "{error}");
        let config = Config { threads: 1, ..Config::default() };
        assert_eq!(threads(None, &config).unwrap(), Threads::IdleOf(1));
        assert_eq!(threads(Some("2"), &config).unwrap(), Threads::Fixed(2));
        assert!(threads(Some("0"), &config).is_err());
    }
}
