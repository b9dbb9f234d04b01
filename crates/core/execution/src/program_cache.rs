//! Compiles programs, and keeps them in memory, and on disk if configured.

use crate::{
    Config, Error, GuestInterface,
    aot::{CompiledProgram, DiskCache},
    carried,
    compilations::Compiled,
    inspect::inspect_for,
    packaged::PackagedPrograms,
    settings,
    warm_images::ImagePlace,
    wasi::{self, ProgramFiles, StoreData, components},
};
use bytes::Bytes;
use concurrency::lock;
use identity::Digest;
use objects::Cid;
use protocol::{NoResult, port::MEMORY_ONLY_CODEC};
use std::{
    hash::{DefaultHasher, Hash, Hasher},
    path::Path,
    sync::{Arc, Mutex, Weak},
};
use wasmparser::Parser;
use wasmtime::{
    Engine, InstancePre, Linker, Module,
    component::{self, Component, ComponentExportIndex},
};

/// A linked program that is ready to be instantiated.
pub(crate) struct LinkedProgram {
    pub(crate) code: LinkedCode,
    /// The files that it carries, by absolute path.
    carried: CarriedFiles,
    pub(crate) files: ProgramFiles,
    pub(crate) image: ImagePlace,
}

pub(crate) enum LinkedCode {
    Module(InstancePre<StoreData>),
    /// A component and the index of its `run` function.
    Component(component::InstancePre<StoreData>, ComponentExportIndex),
}

/// Files by absolute path.
pub(crate) type CarriedFiles = Vec<(String, Bytes)>;

/// The maximum memory for compiled programs that do not run, in bytes. The program that was used
/// last stays even if it is larger.
const MEMORY_BYTES: usize = 1 << 30;

impl LinkedProgram {
    pub(crate) fn imports_kernels(&self) -> bool {
        let LinkedCode::Module(program) = &self.code else { return false };
        program.module().imports().any(|import| import.module() == protocol::KERNEL_MODULE)
    }

    /// The size of its code, its data and the files that it carries.
    fn size_bytes(&self) -> usize {
        let image = match &self.code {
            LinkedCode::Module(program) => program.module().image_range(),
            LinkedCode::Component(program, _) => program.component().image_range(),
        };
        let carried_bytes: usize = self.carried.iter().map(|(_, bytes)| bytes.len()).sum();
        image.end.addr() - image.start.addr() + carried_bytes
    }
}

/// The programs in memory. Failures are cached, too.
#[derive(Default)]
struct InMemory {
    /// The most recently used first.
    recent: Vec<(Cid, Compiled)>,
    /// Programs that were evicted while in use, and so are still in memory.
    in_use: Vec<(Cid, Weak<LinkedProgram>)>,
}

/// All programs that the engine has in its cache.
pub(crate) struct ProgramCache {
    engine: Engine,
    modules: Linker<StoreData>,
    components: component::Linker<StoreData>,
    packaged: PackagedPrograms,
    cache: Option<DiskCache>,
    interface: GuestInterface,
    /// Digest of the compiler's version and settings, and of the processor features that it found.
    compiler: [u8; 8],
    memory: Mutex<InMemory>,
    /// The maximum number of programs in memory that do not run.
    limit: usize,
    /// Held while a program is loaded from disk: when a node starts, several tasks ask for the same
    /// one at once.
    loading: Mutex<()>,
}

impl ProgramCache {
    pub(crate) fn new(
        engine: &Engine,
        config: &Config,
        directory: Option<&Path>,
    ) -> Result<Self, Error> {
        let failed = |error: wasmtime::Error| Error::Engine(error.to_string());
        let mut hasher = DefaultHasher::new();
        engine.precompile_compatibility_hash().hash(&mut hasher);
        Ok(Self {
            engine: engine.clone(),
            modules: wasi::link(engine)
                .and_then(|linker| wasi::kernels::link(linker, config))
                .map_err(failed)?,
            components: components::link(engine).map_err(failed)?,
            packaged: PackagedPrograms::open(config),
            interface: config.interface.oldest_compatible(),
            cache: directory.map(|path| DiskCache::open(path, config.cache_bytes)).transpose()?,
            compiler: hasher.finish().to_be_bytes(),
            memory: Mutex::default(),
            limit: config.programs,
            loading: Mutex::default(),
        })
    }

    /// The program with this CID, whose content is `bytes`. Compiles it unless it is in memory or on
    /// disk.
    pub(crate) fn get(&self, name: Cid, bytes: &Bytes) -> Compiled {
        if let Some(found) = self.in_memory(name) {
            return found;
        }
        let program = match self.read(name) {
            Some(program) => Ok(program),
            None => self.compile_new(name, bytes),
        };
        self.keep(name, program.map(Arc::new))
    }

    /// The program with this CID, or why it cannot run, if that is in memory.
    pub(crate) fn in_memory(&self, name: Cid) -> Option<Compiled> {
        let mut memory = lock(&self.memory);
        if let Some(position) = memory.recent.iter().position(|(known, _)| *known == name) {
            memory.recent[..=position].rotate_right(1);
            return Some(memory.recent[0].1.clone());
        }
        let in_use = memory.in_use.iter().find(|(known, _)| *known == name)?;
        let program = Ok(in_use.1.upgrade()?);
        memory.keep(name, program.clone(), self.limit);
        Some(program)
    }

    /// Whether there is a file for this program, which may still be unusable.
    pub(crate) fn is_on_disk(&self, name: Cid) -> bool {
        self.packaged.has(name)
            || self.cache.as_ref().is_some_and(|cache| cache.has(self.file_name(name)))
    }

    /// The program with this CID, if it is compiled on disk. Then it is in memory, too.
    pub(crate) fn load(&self, name: Cid) -> Option<Compiled> {
        let _loading = lock(&self.loading);
        if let Some(found) = self.in_memory(name) {
            return Some(found);
        }
        let program = self.read(name)?;
        Some(self.keep(name, Ok(Arc::new(program))))
    }

    /// Compiles a program without looking into the caches.
    pub(crate) fn compile(&self, bytes: &Bytes) -> Result<(LinkedProgram, CompiledProgram), Error> {
        inspect_for(self.interface.newest_compatible(), bytes)?;
        let failed = |error: wasmtime::Error| Error::Engine(format!("{error:#}"));
        let code = if Parser::is_component(bytes) {
            CompiledProgram::Component(Component::new(&self.engine, bytes).map_err(failed)?)
        } else {
            CompiledProgram::Module(Module::new(&self.engine, bytes).map_err(failed)?)
        };
        Ok((self.link(&code, self.carried(bytes))?, code))
    }

    fn link(&self, code: &CompiledProgram, carried: CarriedFiles) -> Result<LinkedProgram, Error> {
        let code = match code {
            CompiledProgram::Module(module) => {
                let program = self.modules.instantiate_pre(module);
                LinkedCode::Module(program.map_err(|error| Error::Engine(format!("{error:#}")))?)
            }
            CompiledProgram::Component(component) => {
                // Inspection has compared the names; linking compares the types.
                let program = self.components.instantiate_pre(component);
                let program = program.map_err(|error| Error::Types(format!("{error:#}")))?;
                let (interface, function) = components::RUN;
                let interface = component.get_export_index(None, components::versioned(interface));
                let run = interface
                    .and_then(|interface| component.get_export_index(Some(&interface), function))
                    .ok_or_else(|| Error::Types("it has no wasi:cli/run".into()))?;
                LinkedCode::Component(program, run)
            }
        };
        let files = ProgramFiles::new(self.interface, &carried)
            .ok_or_else(|| Error::Engine("its files have invalid paths".into()))?;
        Ok(LinkedProgram { code, carried, files, image: ImagePlace::default() })
    }

    /// Copies of the files that a program carries, so that the program itself can leave the memory.
    fn carried(&self, program: &Bytes) -> CarriedFiles {
        match self.interface {
            GuestInterface::V3 => Vec::new(),
            GuestInterface::V4 | GuestInterface::V5 | GuestInterface::V6 => carried::files(program)
                .into_iter()
                .map(|(path, bytes)| (path, Bytes::copy_from_slice(&bytes)))
                .collect(),
        }
    }

    fn file_name(&self, name: Cid) -> Digest {
        let fingerprint = settings::fingerprint(self.interface);
        Digest::of(
            "polity compiled program",
            &[&name.to_bytes(), fingerprint.as_bytes(), &self.compiler],
        )
    }

    /// Reads a program that is compiled on disk.
    fn read(&self, name: Cid) -> Option<LinkedProgram> {
        let installed = self.packaged.load(&self.engine, name);
        let (code, carried) = match installed {
            Some(found) => found,
            None => self.cache.as_ref()?.load(&self.engine, self.file_name(name))?,
        };
        let linked = self.link(&code, carried);
        linked
            .inspect_err(|error| tracing::warn!(%name, %error, "a cached program does not link"))
            .ok()
    }

    /// Compiles a program and stores it on disk.
    fn compile_new(&self, name: Cid, bytes: &Bytes) -> Result<LinkedProgram, NoResult> {
        match self.compile(bytes) {
            Ok((program, code)) => {
                if let Some(cache) = &self.cache
                    && name.codec() != MEMORY_ONLY_CODEC
                {
                    cache.store(self.file_name(name), &code, &program.carried);
                }
                Ok(program)
            }
            // The program passed inspection, so the fault is with this machine or the compiler.
            Err(error @ Error::Engine(_)) => {
                tracing::warn!(%name, %error, "a valid program could not be compiled");
                Err(NoResult::HostFailure)
            }
            Err(error) => {
                tracing::info!(%name, %error, "refused a program");
                Err(NoResult::BadProgram)
            }
        }
    }

    /// Keeps a program in memory, or why it cannot run, unless another attempt may succeed.
    fn keep(&self, name: Cid, program: Compiled) -> Compiled {
        if !matches!(program, Err(NoResult::HostFailure)) {
            let mut memory = lock(&self.memory);
            memory.keep(name, program.clone(), self.limit);
        }
        program
    }
}

impl InMemory {
    /// Adds a program, and evicts the least recently used ones until the others fit the limits.
    fn keep(&mut self, name: Cid, program: Compiled, limit: usize) {
        self.recent.retain(|(known, _)| *known != name);
        self.recent.insert(0, (name, program));
        self.in_use.retain(|(known, program)| *known != name && program.strong_count() > 0);
        let (mut kept, mut total_bytes) = (0, 0_usize);
        for (_, program) in &self.recent {
            let size_bytes = program.as_ref().map_or(0, |program| program.size_bytes());
            total_bytes = total_bytes.saturating_add(size_bytes);
            if kept == limit || (kept > 0 && total_bytes > MEMORY_BYTES) {
                break;
            }
            kept += 1;
        }
        for (name, program) in self.recent.drain(kept..) {
            if let Ok(program) = program {
                self.in_use.push((name, Arc::downgrade(&program)));
            }
        }
    }
}
