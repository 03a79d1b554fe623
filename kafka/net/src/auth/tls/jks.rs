//! Reads Java's own formats for trust stores and key stores, JKS and JCEKS. Pure.
//!
//! A store is a header, its entries and a digest. Only the keys are encrypted, each with its own password:
//!
//! ```text
//!   magic (4 bytes) version (4) count (4) { tag (4) alias (2 + n) date (8) key or certificates }... SHA-1 (20)
//! ```
//!
//! Format and algorithm: `sun.security.provider.JavaKeyStore` and `KeyProtector` of OpenJDK.

use openssl::sha::Sha1;

/// The content of a store, in DER.
#[derive(Default)]
pub(super) struct Entries {
    /// All certificates, including those of keys.
    pub certificates: Vec<Vec<u8>>,
    /// The keys, still encrypted.
    pub keys: Vec<Vec<u8>>,
}

/// Why a store cannot be read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ReadError {
    /// It ends too early, or contains something unknown.
    Damaged,
    /// The digest differs: the password is wrong, or the file was changed.
    Password,
    /// The key has the encryption of JCEKS, which is not supported.
    KeyOfJceks,
}

const JKS: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
const JCEKS: [u8; 4] = [0xce, 0xce, 0xce, 0xce];
const DIGEST_BYTES: usize = 20;
/// The algorithm of a key in a JKS store: 1.3.6.1.4.1.42.2.17.1.1.
const KEY_PROTECTOR: [u8; 12] = [0x06, 0x0a, 0x2b, 0x06, 0x01, 0x04, 0x01, 0x2a, 0x02, 0x11, 0x01, 0x01];

/// Whether the bytes begin like a store.
pub(super) fn is_store(bytes: &[u8]) -> bool {
    bytes.starts_with(&JKS) || bytes.starts_with(&JCEKS)
}

/// Reads a store. Without a password its digest is not checked, as in Java.
pub(super) fn read(bytes: &[u8], password: Option<&str>) -> Result<Entries, ReadError> {
    let (content, digest) = bytes.split_last_chunk::<DIGEST_BYTES>().ok_or(ReadError::Damaged)?;
    if let Some(password) = password {
        let mut sha = Sha1::new();
        sha.update(&utf16(password));
        sha.update(b"Mighty Aphrodite");
        sha.update(content);
        if sha.finish() != *digest {
            return Err(ReadError::Password);
        }
    }
    let mut rest = Reader(content);
    let mut entries = Entries::default();
    let _magic = rest.read_u32()?;
    let version = rest.read_u32()?;
    let count = rest.read_u32()?;
    for _ in 0..count {
        let tag = rest.read_u32()?;
        rest.read_utf()?; // the alias
        rest.take(8)?; // the date
        match tag {
            1 => {
                entries.keys.push(rest.read_bytes()?.to_vec());
                for _ in 0..rest.read_u32()? {
                    entries.certificates.push(rest.certificate(version)?);
                }
            }
            2 => entries.certificates.push(rest.certificate(version)?),
            // A secret key of JCEKS is a serialized Java object of unknown length.
            _ => return Err(ReadError::Damaged),
        }
    }
    Ok(entries)
}

/// Decrypts a key. The result is in PKCS8 format.
pub(super) fn decrypt(key: &[u8], password: &str) -> Result<Vec<u8>, ReadError> {
    // EncryptedPrivateKeyInfo: a sequence of the algorithm and an octet string
    let (info, _) = element(0x30, key).ok_or(ReadError::Damaged)?;
    let (algorithm, rest) = element(0x30, info).ok_or(ReadError::Damaged)?;
    if !algorithm.starts_with(&KEY_PROTECTOR) {
        return Err(ReadError::KeyOfJceks);
    }
    let (sealed, _) = element(0x04, rest).ok_or(ReadError::Damaged)?;
    let (salt, sealed) = sealed.split_first_chunk::<DIGEST_BYTES>().ok_or(ReadError::Damaged)?;
    let (encrypted, check) = sealed.split_last_chunk::<DIGEST_BYTES>().ok_or(ReadError::Damaged)?;
    let password = utf16(password);
    let digest = |data: &[u8]| {
        let mut sha = Sha1::new();
        sha.update(&password);
        sha.update(data);
        sha.finish()
    };
    let mut pad = *salt;
    let mut plain = Vec::with_capacity(encrypted.len());
    for chunk in encrypted.chunks(DIGEST_BYTES) {
        pad = digest(&pad);
        plain.extend(chunk.iter().zip(pad).map(|(byte, pad)| byte ^ pad));
    }
    if digest(&plain) == *check { Ok(plain) } else { Err(ReadError::Password) }
}

/// Java hashes the two bytes of each character.
fn utf16(password: &str) -> Vec<u8> {
    password.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

/// The content of the first DER element, if it has this tag, and what follows it.
fn element(tag: u8, bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (&found, rest) = bytes.split_first()?;
    let (&first, rest) = rest.split_first()?;
    let (length, rest) = match first {
        0..0x80 => (usize::from(first), rest),
        _ => {
            let (length, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
            let length = length.iter().try_fold(0_usize, |sum, byte| Some(sum.checked_mul(256)? + usize::from(*byte)));
            (length?, rest)
        }
    };
    (found == tag).then(|| rest.split_at_checked(length)).flatten()
}

/// The unread rest of a store.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, length: usize) -> Result<&'a [u8], ReadError> {
        let (taken, rest) = self.0.split_at_checked(length).ok_or(ReadError::Damaged)?;
        self.0 = rest;
        Ok(taken)
    }

    fn read_u32(&mut self) -> Result<u32, ReadError> {
        let bytes = self.take(4)?;
        Ok(u32::from_be_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]))
    }

    fn read_bytes(&mut self) -> Result<&'a [u8], ReadError> {
        let length = self.read_u32()? as usize;
        self.take(length)
    }

    fn read_utf(&mut self) -> Result<&'a [u8], ReadError> {
        let length = self.take(2)?;
        self.take(usize::from(u16::from_be_bytes([length[0], length[1]])))
    }

    fn certificate(&mut self, version: u32) -> Result<Vec<u8>, ReadError> {
        if version == 2 {
            self.read_utf()?; // the type, X.509
        }
        Ok(self.read_bytes()?.to_vec())
    }
}
