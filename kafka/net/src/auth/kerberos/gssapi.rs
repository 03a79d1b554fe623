//! Safe wrappers for the GSS-API (RFC 2744) of MIT Kerberos.
//!
//! The library is loaded at its first use, so that the program starts without it. The crate `libgssapi` links it, and
//! lacks `gss_acquire_cred_from`. Each call can block on files, DNS or the KDC, except `drop`.
//!
//! The test that needs this: `two_realms_are_connected_and_a_silent_kdc_stalls_only_its_cluster`.

#![allow(unsafe_code)]

use std::error::Error as _;
use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::marker::PhantomData;
use std::ptr::{null, null_mut};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

const LIBRARY_FILE: &str = "libgssapi_krb5.so.2";

// From gssapi.h.
const GSS_S_COMPLETE: u32 = 0;
const GSS_S_CONTINUE_NEEDED: u32 = 1;
const GSS_C_INITIATE: c_int = 1;
const GSS_C_GSS_CODE: c_int = 1;
const GSS_C_MECH_CODE: c_int = 2;
const GSS_C_MUTUAL_FLAG: u32 = 2;
const GSS_C_SEQUENCE_FLAG: u32 = 8;
const GSS_C_INTEG_FLAG: u32 = 32;

// From RFC 1964: 1.2.840.113554.1.2, followed by 2, by 2.1 and by 1.4.
const KERBEROS_V5: &Oid = &Oid::new(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02");
const PRINCIPAL_NAME: &Oid = &Oid::new(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01");
const HOST_BASED_SERVICE: &Oid = &Oid::new(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x01\x04");

/// A failed call.
#[derive(Debug)]
pub(super) struct Status {
    /// An error code of krb5.h, or 0.
    pub code: i32,
    pub message: String,
}

/// The tickets of one principal.
pub(super) struct Credential {
    handle: Handle,
    /// How long the ticket-granting ticket was still valid when the credential was acquired.
    pub lifetime: Duration,
    /// Declared after `handle`, which uses it until it is dropped.
    _cache: Option<MemoryCache>,
}

// SAFETY: MIT's objects belong to no thread.
unsafe impl Send for Credential {}
// SAFETY: MIT locks a credential while a call uses it. Only `drop` uses `_cache`.
unsafe impl Sync for Credential {}

impl Credential {
    /// Gets a ticket-granting ticket from the KDC, and keeps it in a new cache that nothing else uses.
    pub fn from_keytab(library: &'static Library, principal: Option<&str>, path: &str) -> Result<Self, Status> {
        let cache = MemoryCache::new(library)?;
        let keytab = c_string(format!("FILE:{path}"))?;
        let credential = Self::acquire(library, principal, &[(c"client_keytab", &keytab), (c"ccache", &cache.name)])?;
        Ok(Self { _cache: Some(cache), ..credential })
    }

    /// Uses the tickets in a file, or in the default cache of the process.
    pub fn from_cache(library: &'static Library, principal: Option<&str>, path: Option<&str>) -> Result<Self, Status> {
        match path {
            Some(path) => Self::acquire(library, principal, &[(c"ccache", &c_string(format!("FILE:{path}"))?)]),
            None => Self::acquire(library, principal, &[]),
        }
    }

    fn acquire(library: &'static Library, principal: Option<&str>, store: &[(&CStr, &CStr)]) -> Result<Self, Status> {
        let name = principal.map(|principal| library.import_name(principal, PRINCIPAL_NAME)).transpose()?;
        let elements: Vec<_> = store.iter().map(|(key, value)| [key.as_ptr(), value.as_ptr()]).collect();
        let store = KeyValueSet { count: elements.len() as u32, elements: elements.as_ptr() };
        let mut handle = Handle { library, pointer: null_mut(), release: library.gss_release_cred };
        let mut seconds = 0;
        // SAFETY: all arguments outlive the call, and those that are null are optional.
        library.call(|minor| unsafe {
            (library.gss_acquire_cred_from)(
                minor,
                name.as_ref().map_or(null_mut(), |name| name.pointer),
                0,
                &OidSet { count: 1, elements: KERBEROS_V5 },
                GSS_C_INITIATE,
                if elements.is_empty() { null() } else { &store },
                &mut handle.pointer,
                null_mut(),
                &mut seconds,
            )
        })?;
        Ok(Self { handle, lifetime: Duration::from_secs(seconds.into()), _cache: None })
    }
}

/// A security context with one service.
pub(super) struct Context {
    pointer: Opaque,
    credential: Arc<Credential>,
    service: Handle,
    is_established: bool,
}

// SAFETY: MIT's objects belong to no thread, and all calls take `&mut self`.
unsafe impl Send for Context {}

impl Context {
    /// `service` has the form `NAME@HOST`.
    pub fn new(credential: Arc<Credential>, service: &str) -> Result<Self, Status> {
        let service = credential.handle.library.import_name(service, HOST_BASED_SERVICE)?;
        Ok(Self { pointer: null_mut(), credential, service, is_established: false })
    }

    /// Whether the service has proven its identity.
    pub fn is_established(&self) -> bool {
        self.is_established
    }

    /// Handles a token of the service, which is empty at first. Returns the token to send.
    pub fn step(&mut self, token: &[u8]) -> Result<Vec<u8>, Status> {
        let library = self.service.library;
        let mut output = Output::new(library);
        // SAFETY: `self` owns the handles, the buffers outlive the call, and the arguments that are null are optional.
        let major = library.call(|minor| unsafe {
            (library.gss_init_sec_context)(
                minor,
                self.credential.handle.pointer,
                &mut self.pointer,
                self.service.pointer,
                KERBEROS_V5,
                GSS_C_MUTUAL_FLAG | GSS_C_SEQUENCE_FLAG | GSS_C_INTEG_FLAG,
                0,
                null_mut(),
                &Buffer::of(token),
                null_mut(),
                &mut output.buffer,
                null_mut(),
                null_mut(),
            )
        })?;
        self.is_established = major == GSS_S_COMPLETE;
        Ok(output.to_vec())
    }

    /// Signs a message without encrypting it.
    pub fn wrap_message(&mut self, message: &[u8]) -> Result<Vec<u8>, Status> {
        let library = self.service.library;
        let mut output = Output::new(library);
        // SAFETY: as in `step`. The library refuses a context that is not established.
        library.call(|minor| unsafe {
            (library.gss_wrap)(minor, self.pointer, 0, 0, &Buffer::of(message), null_mut(), &mut output.buffer)
        })?;
        Ok(output.to_vec())
    }

    /// Verifies a token, and returns its message. It takes the token, because the library may rotate it in place.
    pub fn unwrap_token(&mut self, mut token: Vec<u8>) -> Result<Vec<u8>, Status> {
        let library = self.service.library;
        let input = Buffer { length: token.len(), value: token.as_mut_ptr(), bytes: PhantomData };
        let mut output = Output::new(library);
        // SAFETY: as in `wrap_message`.
        library.call(|minor| unsafe {
            (library.gss_unwrap)(minor, self.pointer, &input, &mut output.buffer, null_mut(), null_mut())
        })?;
        Ok(output.to_vec())
    }
}

impl Drop for Context {
    fn drop(&mut self) {
        // SAFETY: the context is ours, or null, which the library checks.
        unsafe { (self.service.library.gss_delete_sec_context)(&mut 0, &mut self.pointer, null_mut()) };
    }
}

/// A ticket cache in memory. The GSS-API cannot destroy one, so this uses libkrb5, on which the library depends.
struct MemoryCache {
    library: &'static Library,
    name: CString,
    context: Opaque,
    pointer: Opaque,
}

impl MemoryCache {
    fn new(library: &'static Library) -> Result<Self, Status> {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let name = c_string(format!("MEMORY:replisome-{}", NEXT_ID.fetch_add(1, Ordering::Relaxed)))?;
        let mut cache = Self { library, name, context: null_mut(), pointer: null_mut() };
        // SAFETY: the argument outlives the call.
        let code = unsafe { (library.krb5_init_context)(&mut cache.context) };
        if code != 0 {
            return Err(Status { code, message: format!("krb5.conf is unreadable or malformed (error {code})") });
        }
        // SAFETY: the context is initialized, and the other arguments outlive the call.
        let code = unsafe { (library.krb5_cc_resolve)(cache.context, cache.name.as_ptr(), &mut cache.pointer) };
        if code != 0 {
            return Err(Status { code, message: format!("no ticket cache can be created in memory (error {code})") });
        }
        Ok(cache)
    }
}

impl Drop for MemoryCache {
    fn drop(&mut self) {
        if !self.pointer.is_null() {
            // SAFETY: the cache and its context are ours.
            unsafe { (self.library.krb5_cc_destroy)(self.context, self.pointer) };
        }
        // SAFETY: the context is ours, or null, which the library checks.
        unsafe { (self.library.krb5_free_context)(self.context) };
    }
}

/// Defines `Library` with a field for each C function.
macro_rules! functions {
    ($(fn $name:ident($($parameter:ident: $type:ty),*) $(-> $result:ty)?;)*) => {
        /// The functions of the loaded library.
        pub(super) struct Library {
            $($name: unsafe extern "C" fn($($parameter: $type),*) $(-> $result)?,)*
            _file: libloading::Library,
        }

        impl Library {
            fn open() -> Result<Self, libloading::Error> {
                // SAFETY: the library's initializers have no preconditions. The signatures are those of gssapi.h,
                // gssapi_ext.h and krb5.h, and `_file` keeps the functions loaded.
                unsafe {
                    let file = libloading::Library::new(LIBRARY_FILE)?;
                    Ok(Self { $($name: *file.get(stringify!($name))?,)* _file: file })
                }
            }
        }
    };
}

functions! {
    fn gss_import_name(minor: *mut u32, text: *const Buffer, kind: *const Oid, name: *mut Opaque) -> u32;
    fn gss_acquire_cred_from(
        minor: *mut u32, name: Opaque, seconds: u32, mechanisms: *const OidSet, usage: c_int, store: *const KeyValueSet,
        credential: *mut Opaque, actual_mechanisms: *mut Opaque, actual_seconds: *mut u32
    ) -> u32;
    fn gss_init_sec_context(
        minor: *mut u32, credential: Opaque, context: *mut Opaque, service: Opaque, mechanism: *const Oid, flags: u32,
        seconds: u32, channel_bindings: Opaque, input: *const Buffer, actual_mechanism: *mut Opaque,
        output: *mut Buffer, actual_flags: *mut u32, actual_seconds: *mut u32
    ) -> u32;
    fn gss_wrap(
        minor: *mut u32, context: Opaque, encrypt: c_int, quality: u32, input: *const Buffer, encrypted: *mut c_int,
        output: *mut Buffer
    ) -> u32;
    fn gss_unwrap(
        minor: *mut u32, context: Opaque, input: *const Buffer, output: *mut Buffer, encrypted: *mut c_int,
        quality: *mut u32
    ) -> u32;
    fn gss_display_status(
        minor: *mut u32, status: u32, kind: c_int, mechanism: *const Oid, next: *mut u32, text: *mut Buffer
    ) -> u32;
    fn gss_release_name(minor: *mut u32, name: *mut Opaque) -> u32;
    fn gss_release_cred(minor: *mut u32, credential: *mut Opaque) -> u32;
    fn gss_release_buffer(minor: *mut u32, buffer: *mut Buffer) -> u32;
    fn gss_delete_sec_context(minor: *mut u32, context: *mut Opaque, output: *mut Buffer) -> u32;
    fn krb5_init_context(context: *mut Opaque) -> i32;
    fn krb5_free_context(context: Opaque);
    fn krb5_cc_resolve(context: Opaque, name: *const c_char, cache: *mut Opaque) -> i32;
    fn krb5_cc_destroy(context: Opaque, cache: Opaque) -> i32;
}

impl Library {
    /// Loads the library once. A failure is not cached, so that installing it needs no restart.
    pub fn load() -> Result<&'static Self, String> {
        static LIBRARY: OnceLock<Library> = OnceLock::new();
        if let Some(library) = LIBRARY.get() {
            return Ok(library);
        }
        let library = Self::open().map_err(|error| error.source().unwrap_or(&error).to_string())?;
        Ok(LIBRARY.get_or_init(|| library))
    }

    fn import_name(&'static self, text: &str, kind: &Oid) -> Result<Handle, Status> {
        let mut name = Handle { library: self, pointer: null_mut(), release: self.gss_release_name };
        let text = Buffer::of(text.as_bytes());
        // SAFETY: all arguments outlive the call, which copies the text.
        self.call(|minor| unsafe { (self.gss_import_name)(minor, &text, kind, &mut name.pointer) })?;
        Ok(name)
    }

    /// Calls a function that sets a minor status and returns a major one. The library keeps the details of an error for
    /// each thread, so they are fetched at once.
    fn call(&'static self, function: impl FnOnce(&mut u32) -> u32) -> Result<u32, Status> {
        let mut minor = 0;
        let major = function(&mut minor);
        if matches!(major, GSS_S_COMPLETE | GSS_S_CONTINUE_NEEDED) {
            return Ok(major);
        }
        // The codes of krb5.h are negative. The others are numbers of the system, or stand for "no details".
        let code = minor.cast_signed().min(0);
        let details = self.describe(minor, GSS_C_MECH_CODE);
        let message = if code < 0 { details } else { format!("{} ({details})", self.describe(major, GSS_C_GSS_CODE)) };
        Err(Status { code, message })
    }

    fn describe(&'static self, status: u32, kind: c_int) -> String {
        let mut text = Output::new(self);
        // SAFETY: all arguments outlive the call. After a failure, the text is empty.
        unsafe { (self.gss_display_status)(&mut 0, status, kind, KERBEROS_V5, &mut 0, &mut text.buffer) };
        String::from_utf8_lossy(&text.to_vec()).into_owned()
    }
}

fn c_string(text: String) -> Result<CString, Status> {
    CString::new(text).map_err(|_| Status { code: 0, message: "a path contains a NUL character".to_owned() })
}

type Opaque = *mut c_void;

/// A name or a credential that the library has allocated.
struct Handle {
    library: &'static Library,
    pointer: Opaque,
    release: unsafe extern "C" fn(minor: *mut u32, handle: *mut Opaque) -> u32,
}

impl Drop for Handle {
    fn drop(&mut self) {
        // SAFETY: the object is ours, or null, which the library checks.
        unsafe { (self.release)(&mut 0, &mut self.pointer) };
    }
}

/// A buffer that the library allocates.
struct Output {
    library: &'static Library,
    buffer: Buffer<'static>,
}

impl Output {
    fn new(library: &'static Library) -> Self {
        Self { library, buffer: Buffer { length: 0, value: null(), bytes: PhantomData } }
    }

    fn to_vec(&self) -> Vec<u8> {
        if self.buffer.value.is_null() {
            return Vec::new();
        }
        // SAFETY: the library has written `length` bytes there.
        unsafe { std::slice::from_raw_parts(self.buffer.value, self.buffer.length) }.to_vec()
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        // SAFETY: the buffer is empty, or the library has allocated it.
        unsafe { (self.library.gss_release_buffer)(&mut 0, &mut self.buffer) };
    }
}

/// `gss_buffer_desc`
#[repr(C)]
struct Buffer<'a> {
    length: usize,
    value: *const u8,
    bytes: PhantomData<&'a [u8]>,
}

impl<'a> Buffer<'a> {
    fn of(bytes: &'a [u8]) -> Self {
        Self { length: bytes.len(), value: bytes.as_ptr(), bytes: PhantomData }
    }
}

/// `gss_OID_desc`
#[repr(C)]
struct Oid {
    length: u32,
    elements: *const u8,
}

impl Oid {
    const fn new(der: &'static [u8]) -> Self {
        Self { length: der.len() as u32, elements: der.as_ptr() }
    }
}

/// `gss_OID_set_desc`
#[repr(C)]
struct OidSet {
    count: usize,
    elements: *const Oid,
}

/// `gss_key_value_set_desc`
#[repr(C)]
struct KeyValueSet {
    count: u32,
    elements: *const [*const c_char; 2],
}
