//! A started interpreter, from which wizer reads the memory.

use super::Interpreter;
use crate::{
    Error, GuestInterface,
    limiter::MemoryLimiter,
    settings,
    task::StopCondition,
    wasi::{self, ProgramFiles, StoreData, WasiContext},
};
use identity::Digest;
use objects::{Cid, Codec};
use protocol::{Limits, port::RunRequest};
use wasmtime::{Engine, Instance, Memory, Module, OptLevel, RegallocAlgorithm, Store, Val};
use wasmtime_wizer::{InstanceState, SnapshotVal, ValType};

const INTERFACE: GuestInterface = GuestInterface::V4;
const LIMITS: Limits =
    Limits { fuel: 1 << 40, memory_bytes: 1 << 30, output_bytes: 16 << 20, wall_ms: 0 };

/// `Py_file_input` of CPython: the text is a sequence of statements.
const FILE_INPUT: i32 = 257;

pub(super) struct StartedLibrary {
    store: Store<StoreData>,
    instance: Instance,
}

impl StartedLibrary {
    pub(super) fn start(module: &[u8], library: &Interpreter<'_>) -> Result<Self, Error> {
        let mut config = settings::wasmtime(INTERFACE);
        // The library runs once, so compiling takes longer than running. No result depends on this.
        config
            .epoch_interruption(false)
            .cranelift_opt_level(OptLevel::None)
            .cranelift_regalloc_algorithm(RegallocAlgorithm::SinglePass);
        let engine = Engine::new(&config).map_err(failed)?;
        let module = Module::new(&engine, module).map_err(failed)?;
        let request = RunRequest {
            program: Cid::of(Codec::Raw, b""),
            bytes: bytes::Bytes::new(),
            args: Vec::new(),
            inputs: Vec::new(),
            stdin: None,
            stored: None,
            env: library.environment.clone(),
            seed: Digest::default(),
            limits: LIMITS,
            host: None,
            watcher: None,
        };
        let context = ProgramFiles::new(INTERFACE, &library.files)
            .and_then(|files| WasiContext::new(request, &files))
            .ok_or_else(|| Error::Library("its files have invalid paths".into()))?;
        let limiter = MemoryLimiter::new(LIMITS.memory_bytes, &StopCondition::after(u64::MAX));
        let mut store = Store::new(&engine, StoreData::new(context, limiter));
        store.limiter(|data| &mut data.limiter);
        store.set_fuel(LIMITS.fuel).map_err(failed)?;
        let linker = wasi::link(&engine).map_err(failed)?;
        let instance = linker.instantiate(&mut store, &module).map_err(failed)?;
        let mut started = Self { store, instance };
        if started.instance.get_func(&mut started.store, "_initialize").is_some() {
            started.call("_initialize")?;
        }
        started.call(library.start)?;
        Ok(started)
    }

    fn call(&mut self, name: &str) -> Result<(), Error> {
        let function =
            self.instance.get_typed_func::<(), ()>(&mut self.store, name).map_err(failed)?;
        let done = function.call(&mut self.store, ());
        done.map_err(|error| self.failure(&error))
    }

    /// Lets the interpreter run code.
    pub(super) fn run(&mut self, code: &str) -> Result<(), Error> {
        let length =
            i32::try_from(code.len()).map_err(|_| Error::Library("too much code".into()))?;
        let (store, instance) = (&mut self.store, self.instance);
        let allocate =
            instance.get_typed_func::<i32, i32>(&mut *store, "malloc").map_err(failed)?;
        let dictionary =
            instance.get_typed_func::<(), i32>(&mut *store, "PyDict_New").map_err(failed)?;
        let evaluate = instance
            .get_typed_func::<(i32, i32, i32, i32, i32), i32>(&mut *store, "PyRun_StringFlags")
            .map_err(failed)?;
        let print =
            instance.get_typed_func::<(), ()>(&mut *store, "PyErr_Print").map_err(failed)?;
        let at = allocate.call(&mut *store, length + 1).map_err(failed)?;
        let memory = memory_of(instance, &mut *store)?;
        let text = [code.as_bytes(), &[0]].concat();
        memory
            .write(&mut *store, at as u32 as usize, &text)
            .map_err(|error| Error::Library(error.to_string()))?;
        let globals = dictionary.call(&mut *store, ()).map_err(failed)?;
        match evaluate.call(&mut *store, (at, FILE_INPUT, globals, globals, 0)) {
            Ok(0) => {
                print.call(&mut *store, ()).map_err(failed)?;
                Err(self.failure(&wasmtime::Error::msg("the code failed")))
            }
            Ok(_) => Ok(()),
            Err(error) => Err(self.failure(&error)),
        }
    }

    /// Lets the interpreter keep forever the objects whose addresses its code wrote to standard
    /// output.
    pub(super) fn keep_objects(&mut self) -> Result<(), Error> {
        let keep = self
            .instance
            .get_typed_func::<u32, ()>(&mut self.store, "_Py_SetImmortalUntracked")
            .map_err(failed)?;
        let addresses =
            std::mem::take(&mut self.store.data_mut().context_mut().stdout).into_bytes();
        for address in addresses.as_chunks().0 {
            keep.call(&mut self.store, u32::from_le_bytes(*address)).map_err(failed)?;
        }
        Ok(())
    }

    /// Allocates the free memory between the existing objects. The allocations of a run are then
    /// contiguous, so it writes to fewer pages, each of which costs as much as thousands of
    /// instructions.
    pub(super) fn fill_gaps(&mut self) -> Result<(), Error> {
        let (store, instance) = (&mut self.store, self.instance);
        let malloc = instance.get_typed_func::<u32, u32>(&mut *store, "malloc").map_err(failed)?;
        let free = instance.get_typed_func::<u32, ()>(&mut *store, "free").map_err(failed)?;
        let memory = memory_of(instance, &mut *store)?;
        let end = memory.data_size(&*store);
        let mut size = 1 << 20;
        while size > 0 {
            let start = malloc.call(&mut *store, size).map_err(failed)?;
            let taken = start as usize..start as usize + size as usize;
            if start != 0 && taken.end <= end {
                // The program need not store the old content.
                memory.data_mut(&mut *store)[taken].fill(0);
            } else {
                free.call(&mut *store, start).map_err(failed)?;
                size = size * 3 / 4;
            }
        }
        Ok(())
    }

    fn failure(&mut self, error: &wasmtime::Error) -> Error {
        let context = self.store.data_mut().context_mut();
        let printed =
            String::from_utf8_lossy(context.stderr.in_memory().unwrap_or_default()).into_owned();
        Error::Library(format!("{error:#}\n{printed}"))
    }
}

fn memory_of(instance: Instance, store: &mut Store<StoreData>) -> Result<Memory, Error> {
    instance
        .get_memory(store, "memory")
        .ok_or(Error::MissingExport { name: "memory", what: "its linear memory" })
}

pub(super) fn failed(error: wasmtime::Error) -> Error {
    Error::Library(format!("{error:#}"))
}

impl InstanceState for StartedLibrary {
    async fn global_get(&mut self, name: &str, _: ValType) -> SnapshotVal {
        let global = self.instance.get_global(&mut self.store, name).expect("wizer exports it");
        match global.get(&mut self.store) {
            Val::I32(value) => SnapshotVal::I32(value),
            Val::I64(value) => SnapshotVal::I64(value),
            Val::F32(value) => SnapshotVal::F32(value),
            Val::F64(value) => SnapshotVal::F64(value),
            Val::V128(value) => SnapshotVal::V128(value.as_u128()),
            _ => unreachable!("wizer refuses modules with mutable references"),
        }
    }

    async fn memory_contents(&mut self, name: &str, read: impl FnOnce(&[u8]) + Send) {
        let memory = self.instance.get_memory(&mut self.store, name).expect("wizer exports it");
        read(memory.data(&self.store));
    }
}
