//! The part of CPython's C API that the module uses, behind safe types.
//!
//! The linker finds only functions, so nothing here names a variable of CPython. Python calls the
//! module with its lock held, and the module starts no thread.

use crate::{FUNCTIONS, Result};
use std::{
    any::Any,
    cell::RefCell,
    ffi::{CStr, c_char, c_int, c_void},
    ptr::{self, NonNull},
    slice,
};

type Raw = *mut c_void;

const MODULE_NAME: &CStr = c"_polity_formats";
const METH_VARARGS: c_int = 1;
const CONSTANT_NONE: u32 = 0;

#[repr(C)]
struct Method {
    name: *const c_char,
    function: Option<extern "C" fn(Raw, Raw) -> Raw>,
    flags: c_int,
    doc: *const c_char,
}

/// `PyModuleDef`. The fields that stay zero are merged.
#[repr(C)]
struct Module {
    base: [usize; 5],
    name: *const c_char,
    doc_and_size: [usize; 2],
    methods: *const Method,
    slots_and_hooks: [usize; 4],
}

/// `Py_buffer`. The fields that only Python reads are merged.
#[repr(C)]
struct View {
    start: *const u8,
    owner: Raw,
    length: usize,
    item_size: usize,
    flags: [c_int; 2],
    layout: [usize; 5],
}

#[cfg_attr(target_family = "wasm", link(wasm_import_module = "python"))]
unsafe extern "C" {
    fn _Py_DecRef(object: Raw);
    fn Py_GetConstant(constant: u32) -> Raw;
    fn PyBuffer_Release(view: *mut View);
    fn PyBytes_FromStringAndSize(start: *const u8, length: usize) -> Raw;
    fn PyCapsule_GetPointer(capsule: Raw, name: *const c_char) -> Raw;
    fn PyCapsule_New(pointer: Raw, name: *const c_char, drop: extern "C" fn(Raw)) -> Raw;
    fn PyDict_GetItemString(dictionary: Raw, key: *const c_char) -> Raw;
    fn PyErr_Occurred() -> Raw;
    fn PyErr_SetObject(kind: Raw, value: Raw);
    fn PyEval_GetBuiltins() -> Raw;
    fn PyList_Append(list: Raw, item: Raw) -> c_int;
    fn PyList_New(length: isize) -> Raw;
    fn PyLong_AsLongLong(object: Raw) -> i64;
    fn PyLong_FromLongLong(number: i64) -> Raw;
    fn PyModuleDef_Init(module: *mut Module) -> Raw;
    fn PyObject_GetAttrString(object: Raw, name: *const c_char) -> Raw;
    fn PyObject_GetBuffer(object: Raw, view: *mut View, flags: c_int) -> c_int;
    fn PyObject_Size(object: Raw) -> isize;
    fn PyObject_Vectorcall(function: Raw, arguments: *const Raw, count: usize, names: Raw) -> Raw;
    fn PySequence_GetItem(sequence: Raw, index: isize) -> Raw;
    fn PyUnicode_AsUTF8AndSize(object: Raw, length: *mut usize) -> *const u8;
    fn PyUnicode_FromStringAndSize(start: *const u8, length: usize) -> Raw;
}

/// A strong reference.
#[repr(transparent)]
pub(crate) struct Object(NonNull<c_void>);

// SAFETY: the crate `parquet` asks for these bounds, but no other thread exists to use them.
unsafe impl Send for Object {}
// SAFETY: as above.
unsafe impl Sync for Object {}

type Capsule = RefCell<Box<dyn Any>>;

// SAFETY of all calls in this block: every `Object` is alive, every slice comes with its length, and
// the functions check the types of their arguments.
impl Object {
    /// Takes over the new reference that a function of Python has returned.
    fn new(raw: Raw) -> Result<Self> {
        NonNull::new(raw).map(Self).ok_or_else(raised)
    }

    fn raw(&self) -> Raw {
        self.0.as_ptr()
    }

    pub(crate) fn none() -> Result<Self> {
        Self::new(unsafe { Py_GetConstant(CONSTANT_NONE) })
    }

    pub(crate) fn integer(number: i64) -> Result<Self> {
        Self::new(unsafe { PyLong_FromLongLong(number) })
    }

    pub(crate) fn bytes(bytes: &[u8]) -> Result<Self> {
        Self::new(unsafe { PyBytes_FromStringAndSize(bytes.as_ptr(), bytes.len()) })
    }

    /// Python checks that the text is UTF-8.
    pub(crate) fn text(text: impl AsRef<[u8]>) -> Result<Self> {
        let text = text.as_ref();
        Self::new(unsafe { PyUnicode_FromStringAndSize(text.as_ptr(), text.len()) })
    }

    pub(crate) fn list(items: impl IntoIterator<Item = Result<Self>>) -> Result<Self> {
        let list = Self::new(unsafe { PyList_New(0) })?;
        for item in items {
            list.append(&item?)?;
        }
        Ok(list)
    }

    /// An opaque object that owns `value`.
    pub(crate) fn capsule(value: impl Any) -> Result<Self> {
        extern "C" fn release(capsule: Raw) {
            let pointer = unsafe { PyCapsule_GetPointer(capsule, MODULE_NAME.as_ptr()) };
            drop(unsafe { Box::<Capsule>::from_raw(pointer.cast()) });
        }
        let pointer: *mut Capsule = Box::into_raw(Box::new(RefCell::new(Box::new(value))));
        Self::new(unsafe { PyCapsule_New(pointer.cast(), MODULE_NAME.as_ptr(), release) })
    }

    pub(crate) fn with_content<T: Any, R>(
        &self,
        action: impl FnOnce(&mut T) -> Result<R>,
    ) -> Result<R> {
        // Only `capsule` makes capsules of this name.
        let pointer = unsafe { PyCapsule_GetPointer(self.raw(), MODULE_NAME.as_ptr()) };
        let capsule = unsafe { pointer.cast::<Capsule>().as_ref() }.ok_or_else(raised)?;
        action(capsule.try_borrow_mut()?.downcast_mut().ok_or("a handle has the wrong type")?)
    }

    pub(crate) fn append(&self, item: &Self) -> Result<()> {
        if unsafe { PyList_Append(self.raw(), item.raw()) } == 0 { Ok(()) } else { Err(raised()) }
    }

    pub(crate) fn call(&self, arguments: &[Self]) -> Result<Self> {
        // A buffered writer flushes when an error drops it.
        check()?;
        let (start, count) = (arguments.as_ptr().cast(), arguments.len());
        Self::new(unsafe { PyObject_Vectorcall(self.raw(), start, count, ptr::null_mut()) })
    }

    pub(crate) fn attribute(&self, name: &CStr) -> Result<Self> {
        Self::new(unsafe { PyObject_GetAttrString(self.raw(), name.as_ptr()) })
    }

    pub(crate) fn item(&self, index: usize) -> Result<Self> {
        Self::new(unsafe { PySequence_GetItem(self.raw(), index.try_into()?) })
    }

    pub(crate) fn items(&self) -> Result<Vec<Self>> {
        let length = usize::try_from(unsafe { PyObject_Size(self.raw()) })?;
        (0..length).map(|index| self.item(index)).collect()
    }

    pub(crate) fn unpack<const N: usize>(&self) -> Result<[Self; N]> {
        self.items()?.try_into().map_err(|_| format!("expected {N} values").into())
    }

    /// Turns Python's `None` into Rust's.
    pub(crate) fn optional(self) -> Result<Option<Self>> {
        Ok((self.0 != Self::none()?.0).then_some(self))
    }

    pub(crate) fn to_integer<T: TryFrom<i64>>(&self) -> Result<T> {
        let number = unsafe { PyLong_AsLongLong(self.raw()) };
        check()?;
        T::try_from(number).map_err(|_| format!("{number} is out of range").into())
    }

    pub(crate) fn to_text(&self) -> Result<&str> {
        let mut length = 0;
        let start = unsafe { PyUnicode_AsUTF8AndSize(self.raw(), &mut length) };
        if start.is_null() {
            return Err(raised());
        }
        // The string keeps its UTF-8 for as long as it lives.
        Ok(unsafe { str::from_utf8_unchecked(slice::from_raw_parts(start, length)) })
    }

    /// Lends the bytes of a contiguous buffer. `action` must not run code that changes them.
    pub(crate) fn with_bytes<R>(&self, action: impl FnOnce(&[u8]) -> Result<R>) -> Result<R> {
        let mut view: View = unsafe { std::mem::zeroed() };
        if unsafe { PyObject_GetBuffer(self.raw(), &mut view, 0) } != 0 {
            return Err(raised());
        }
        let result = match view.length {
            0 => action(&[]),
            length => action(unsafe { slice::from_raw_parts(view.start, length) }),
        };
        unsafe { PyBuffer_Release(&mut view) };
        result
    }
}

impl Drop for Object {
    fn drop(&mut self) {
        // SAFETY: the object owns one reference.
        unsafe { _Py_DecRef(self.raw()) }
    }
}

fn raised() -> Box<dyn std::error::Error + Send + Sync> {
    "Python raised an exception".into()
}

fn check() -> Result<()> {
    // SAFETY: the function only reads the state of the thread.
    if unsafe { PyErr_Occurred() }.is_null() { Ok(()) } else { Err(raised()) }
}

extern "C" fn call<const INDEX: usize>(_module: Raw, arguments: Raw) -> Raw {
    let result = Object::new(arguments).and_then(|arguments| {
        // The caller owns the tuple.
        FUNCTIONS[INDEX].1(&std::mem::ManuallyDrop::new(arguments))
    });
    match check().and(result) {
        Ok(result) => return std::mem::ManuallyDrop::new(result).raw(),
        Err(error) => {
            if let Ok(text) = check().and_then(|()| Object::text(error.to_string())) {
                // SAFETY: both lookups borrow, and Python refuses a type that is not an exception.
                unsafe {
                    let kind = PyDict_GetItemString(PyEval_GetBuiltins(), c"ValueError".as_ptr());
                    PyErr_SetObject(kind, text.raw());
                }
            }
        }
    }
    ptr::null_mut()
}

#[cfg_attr(not(target_family = "wasm"), unsafe(export_name = "PyInit__polity_formats"))]
extern "C" fn define_module() -> Raw {
    // A panic is a trap, which Python cannot catch.
    std::panic::set_hook(Box::new(|panic| {
        eprintln!(
            "polity: a Parquet, Zstandard or JPEG file is damaged or uses an unsupported feature \
             ({}); check that it opens on your machine, and write it again",
            panic.payload_as_str().unwrap_or("no details")
        );
    }));
    let functions: [extern "C" fn(Raw, Raw) -> Raw; FUNCTIONS.len()] = [
        call::<0>, call::<1>, call::<2>, call::<3>, call::<4>, call::<5>, call::<6>, call::<7>,
        call::<8>, call::<9>, call::<10>,
    ];
    let method = |name, function| Method { name, function, flags: METH_VARARGS, doc: ptr::null() };
    let named = FUNCTIONS.iter().zip(functions);
    let methods = named.map(|((name, _), function)| method(name.as_ptr(), Some(function)));
    let methods: Vec<_> = methods.chain([method(ptr::null(), None)]).collect();
    let module = Box::new(Module {
        base: [0; 5],
        name: MODULE_NAME.as_ptr(),
        doc_and_size: [0; 2],
        methods: methods.leak().as_ptr(),
        slots_and_hooks: [0; 4],
    });
    // SAFETY: the definition is never freed, and its methods end with an empty one.
    unsafe { PyModuleDef_Init(Box::leak(module)) }
}

/// What the module needs as a part of the interpreter: its registration, and the same heap.
#[cfg(target_family = "wasm")]
mod built_in {
    use super::{MODULE_NAME, Raw, c_char, c_int, define_module};
    use std::alloc::{GlobalAlloc, Layout};

    const MALLOC_ALIGNMENT: usize = 16;

    #[link(wasm_import_module = "python")]
    unsafe extern "C" {
        fn PyImport_AppendInittab(name: *const c_char, define: extern "C" fn() -> Raw) -> c_int;
        fn wizer_initialize();
        fn malloc(size: usize) -> *mut u8;
        fn aligned_alloc(alignment: usize, size: usize) -> *mut u8;
        fn realloc(block: *mut u8, size: usize) -> *mut u8;
        fn free(block: *mut u8);
    }

    /// Replaces the function that starts the interpreter, and calls the original.
    #[unsafe(export_name = "wizer_initialize")]
    extern "C" fn initialize() {
        // SAFETY: Python has not started, and the name is static.
        unsafe {
            let status = PyImport_AppendInittab(MODULE_NAME.as_ptr(), define_module);
            assert_eq!(status, 0, "an interpreter that starts has memory for one more module");
            wizer_initialize();
        }
    }

    struct InterpreterHeap;

    #[global_allocator]
    static HEAP: InterpreterHeap = InterpreterHeap;

    // SAFETY: these are the functions of the C library, with the alignment that each one promises.
    unsafe impl GlobalAlloc for InterpreterHeap {
        unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
            if layout.align() <= MALLOC_ALIGNMENT {
                unsafe { malloc(layout.size().max(layout.align())) }
            } else {
                unsafe { aligned_alloc(layout.align(), layout.pad_to_align().size()) }
            }
        }

        unsafe fn dealloc(&self, block: *mut u8, _: Layout) {
            unsafe { free(block) }
        }

        unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
            unsafe {
                if layout.align() <= MALLOC_ALIGNMENT {
                    return realloc(block, size.max(layout.align()));
                }
                let moved = self.alloc(Layout::from_size_align_unchecked(size, layout.align()));
                if !moved.is_null() {
                    moved.copy_from_nonoverlapping(block, size.min(layout.size()));
                    free(block);
                }
                moved
            }
        }
    }
}
