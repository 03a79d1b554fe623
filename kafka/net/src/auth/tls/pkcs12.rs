//! Reads PKCS12 stores through OpenSSL's C functions. The safe interface (`openssl::pkcs12`) returns only the first
//! key, and only if it has the password of the store. Java's stores can contain several keys with their own passwords.
//! The test `key_stores_give_the_valid_key_with_its_chain_in_order` reads such a store.
#![allow(unsafe_code)]

use std::ffi::{CString, c_char, c_int, c_long, c_uchar, c_void};
use std::ptr::{self, NonNull};
use std::sync::OnceLock;

use openssl::error::ErrorStack;
use openssl::provider::Provider;
use openssl_sys as sys;

/// Why a store cannot be read.
pub enum ReadError {
    /// The password does not open the store.
    Password,
    /// No password opens one of its keys.
    KeyPassword,
    /// OpenSSL's reason, which contains no secret.
    Damaged(String),
}

/// Whether the bytes are such a store.
pub fn is_store(bytes: &[u8]) -> bool {
    let found = parse(bytes).is_some();
    ErrorStack::get(); // clears the error queue of this thread
    found
}

/// All certificates of a store, in DER.
pub fn certificates(bytes: &[u8], password: &str) -> Result<Vec<Vec<u8>>, ReadError> {
    read(bytes, password, |bag, _| {
        // SAFETY: the bag is alive, and its type is checked; the certificate is ours, and freed once.
        unsafe {
            if PKCS12_SAFEBAG_get_nid(bag) != CERTIFICATE_BAG {
                return Ok(None);
            }
            let certificate = NonNull::new(PKCS12_SAFEBAG_get1_cert(bag)).ok_or_else(damaged)?;
            let der = der(|out| sys::i2d_X509(certificate.as_ptr(), out));
            sys::X509_free(certificate.as_ptr());
            Ok(Some(der))
        }
    })
}

/// All private keys of a store, decrypted, in PKCS8 format. Each has `key_password`, or the password of the store.
pub fn keys(bytes: &[u8], password: &str, key_password: Option<&str>) -> Result<Vec<Vec<u8>>, ReadError> {
    let key_password = key_password.map(CString::new).transpose().map_err(|_| ReadError::KeyPassword)?;
    read(bytes, password, |bag, password| {
        // SAFETY: the bag is alive, and its type is checked. The passwords are null or NUL-terminated, as the length -1
        // says. A plain key stays the bag's; a decrypted one is ours, and freed once.
        unsafe {
            match PKCS12_SAFEBAG_get_nid(bag) {
                KEY_BAG => Ok(Some(der(|out| i2d_PKCS8_PRIV_KEY_INFO(PKCS12_SAFEBAG_get0_p8inf(bag), out)))),
                ENCRYPTED_KEY_BAG => {
                    let passwords = key_password.iter().map(|text| text.as_ptr()).chain([password]);
                    let open = |password| NonNull::new(PKCS12_decrypt_skey(bag, password, -1));
                    let key = { passwords }.find_map(open).ok_or(ReadError::KeyPassword)?;
                    let der = der(|out| i2d_PKCS8_PRIV_KEY_INFO(key.as_ptr(), out));
                    sys::PKCS8_PRIV_KEY_INFO_free(key.as_ptr());
                    Ok(Some(der))
                }
                _ => Ok(None),
            }
        }
    })
}

/// Opens a store and calls `take` for each of its bags, with the password of the store. The bag is alive during the
/// call.
fn read(
    bytes: &[u8],
    password: &str,
    take: impl Fn(*const c_void, *const c_char) -> Result<Option<Vec<u8>>, ReadError>,
) -> Result<Vec<Vec<u8>>, ReadError> {
    // Java before version 17 encrypts certificates with RC2, which OpenSSL has in a separate module.
    static LEGACY: OnceLock<Option<Provider>> = OnceLock::new();
    LEGACY.get_or_init(|| Provider::try_load(None, "legacy", true).ok());
    let outcome = read_bags(bytes, password, take);
    let errors = ErrorStack::get();
    outcome.map_err(|read_error| match (read_error, errors.errors().last()) {
        (ReadError::Damaged(text), Some(error)) if text.is_empty() => {
            ReadError::Damaged(error.reason().unwrap_or("unknown error").to_owned())
        }
        (read_error, _) => read_error,
    })
}

fn read_bags(
    bytes: &[u8],
    password: &str,
    take: impl Fn(*const c_void, *const c_char) -> Result<Option<Vec<u8>>, ReadError>,
) -> Result<Vec<Vec<u8>>, ReadError> {
    let password = CString::new(password).map_err(|_| ReadError::Password)?;
    let store = parse(bytes).ok_or_else(damaged)?;
    let password = verify_password(&store, &password).ok_or(ReadError::Password)?;
    let mut taken = Vec::new();
    // SAFETY: the store is alive. The lists are ours, and each is freed with the function of its items, after its last
    // use.
    unsafe {
        let safes = Stack::own(PKCS12_unpack_authsafes(store.0.as_ptr()), PKCS7_free).ok_or_else(damaged)?;
        for safe in safes.items() {
            // A safe is plain or encrypted; each function refuses the other kind.
            let plain = Stack::own(PKCS12_unpack_p7data(safe), PKCS12_SAFEBAG_free);
            let bags = plain.or_else(|| Stack::own(PKCS12_unpack_p7encdata(safe, password, -1), PKCS12_SAFEBAG_free));
            for bag in bags.ok_or_else(damaged)?.items() {
                taken.extend(take(bag, password)?);
            }
        }
    }
    Ok(taken)
}

/// OpenSSL's own reason is added by `read`.
fn damaged() -> ReadError {
    ReadError::Damaged(String::new())
}

/// OpenSSL's numbers for the types of bags.
const KEY_BAG: c_int = 150;
const ENCRYPTED_KEY_BAG: c_int = 151;
const CERTIFICATE_BAG: c_int = 152;

/// The form of the password that opens the store. An empty password and none are different in this format.
fn verify_password(store: &Store, password: &CString) -> Option<*const c_char> {
    let is_empty = password.is_empty();
    let forms: &[*const c_char] = if is_empty { &[ptr::null(), password.as_ptr()] } else { &[password.as_ptr()] };
    // SAFETY: the store is alive, and the texts are null or NUL-terminated, as the length -1 says.
    unsafe {
        if PKCS12_mac_present(store.0.as_ptr()) == 0 {
            return Some(forms[0]);
        }
        let opens = |form: &&*const c_char| {
            PKCS12_verify_mac(store.0.as_ptr(), **form, if form.is_null() { 0 } else { -1 }) == 1
        };
        forms.iter().find(opens).copied()
    }
}

fn parse(bytes: &[u8]) -> Option<Store> {
    let mut start = bytes.as_ptr();
    // SAFETY: the bytes are readable for their length; what is returned is ours.
    let store = unsafe { sys::d2i_PKCS12(ptr::null_mut(), &mut start, c_long::try_from(bytes.len()).ok()?) };
    NonNull::new(store).map(Store)
}

/// A parsed store.
struct Store(NonNull<sys::PKCS12>);

impl Drop for Store {
    fn drop(&mut self) {
        // SAFETY: ours, and freed once.
        unsafe { sys::PKCS12_free(self.0.as_ptr()) };
    }
}

/// An OpenSSL list with its items.
struct Stack(NonNull<sys::OPENSSL_STACK>, unsafe extern "C" fn(*mut c_void));

impl Stack {
    /// Takes ownership of a list; `None` for a null pointer.
    ///
    /// # Safety
    /// `stack` must be null or a list that nobody else frees, with items that `free` frees.
    unsafe fn own(stack: *mut sys::OPENSSL_STACK, free: unsafe extern "C" fn(*mut c_void)) -> Option<Self> {
        NonNull::new(stack).map(|stack| Self(stack, free))
    }

    fn items(&self) -> impl Iterator<Item = *mut c_void> {
        let stack = self.0.as_ptr();
        // SAFETY: the list is alive, and each index is below its length.
        unsafe { (0..sys::OPENSSL_sk_num(stack)).map(move |index| sys::OPENSSL_sk_value(stack, index)) }
    }
}

impl Drop for Stack {
    fn drop(&mut self) {
        // SAFETY: see `own`.
        unsafe { sys::OPENSSL_sk_pop_free(self.0.as_ptr(), Some(self.1)) };
    }
}

/// The output of an OpenSSL encoder. The first call returns its length.
///
/// # Safety
/// `encode` must be an encoder of a live value: with a null pointer it returns the length, else it writes as much.
unsafe fn der(encode: impl Fn(*mut *mut c_uchar) -> c_int) -> Vec<u8> {
    let mut bytes = vec![0; usize::try_from(encode(ptr::null_mut())).unwrap_or(0)];
    let mut cursor = bytes.as_mut_ptr();
    encode(&mut cursor);
    bytes
}

// Missing in `openssl_sys`. Items of lists are untyped there, so they are here.
unsafe extern "C" {
    fn PKCS12_mac_present(store: *const sys::PKCS12) -> c_int;
    fn PKCS12_verify_mac(store: *mut sys::PKCS12, password: *const c_char, length: c_int) -> c_int;
    fn PKCS12_unpack_authsafes(store: *const sys::PKCS12) -> *mut sys::OPENSSL_STACK;
    fn PKCS12_unpack_p7data(safe: *mut c_void) -> *mut sys::OPENSSL_STACK;
    fn PKCS12_unpack_p7encdata(safe: *mut c_void, password: *const c_char, length: c_int) -> *mut sys::OPENSSL_STACK;
    fn PKCS12_SAFEBAG_get_nid(bag: *const c_void) -> c_int;
    fn PKCS12_SAFEBAG_get1_cert(bag: *const c_void) -> *mut sys::X509;
    fn PKCS12_SAFEBAG_get0_p8inf(bag: *const c_void) -> *const sys::PKCS8_PRIV_KEY_INFO;
    fn PKCS12_decrypt_skey(bag: *const c_void, password: *const c_char, length: c_int)
    -> *mut sys::PKCS8_PRIV_KEY_INFO;
    fn PKCS12_SAFEBAG_free(bag: *mut c_void);
    fn PKCS7_free(safe: *mut c_void);
    fn i2d_PKCS8_PRIV_KEY_INFO(key: *const sys::PKCS8_PRIV_KEY_INFO, out: *mut *mut c_uchar) -> c_int;
}
