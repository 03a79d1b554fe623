use openssl::pkey::PKey;
use openssl::symm::Cipher;
use openssl::x509::X509;

use super::stores::{Password, certificates, choose, private_keys};

/// The files of `kafka/net/tests/stores`; see `make.sh` there.
macro_rules! store {
    ($name:literal) => {
        include_bytes!(concat!("../../../tests/stores/", $name)).as_slice()
    };
}

const NONE: Password<'_> = Password { property: "x.password", value: None };
const STORE: Password<'_> = Password { value: Some("store-secret"), ..NONE };
const KEY: Password<'_> = Password { value: Some("key-secret"), ..NONE };
const WRONG: Password<'_> = Password { value: Some("c4nary"), ..NONE };

/// The common names of the certificates, sorted.
fn names(certificates: &[X509]) -> Vec<String> {
    let name = |certificate: &X509| certificate.subject_name().entries().next().unwrap().data().to_string().unwrap();
    certificates.iter().map(name).collect()
}

fn trusted(bytes: &[u8], password: Password<'_>) -> Result<Vec<String>, String> {
    certificates(bytes, password).map(|found| {
        let mut names = names(&found);
        names.sort();
        names
    })
}

/// The chain of the key that is used.
fn shown(bytes: &[u8], store: Password<'_>, key: Password<'_>) -> Result<Vec<String>, String> {
    let keys = private_keys(bytes, store, key)?;
    let chosen = choose(keys, &certificates(bytes, store)?).expect("the store holds certificates for its keys");
    assert!(chosen.key_pem()?.starts_with("-----BEGIN PRIVATE KEY-----"));
    Ok(names(&chosen.chain))
}

#[test]
fn trust_stores_of_every_format_are_read() {
    for (what, bytes, passwords) in [
        ("JKS", store!("trust.jks"), &[STORE, NONE][..]),
        ("JCEKS", store!("trust.jceks"), &[STORE, NONE]),
        ("PKCS12", store!("trust.p12"), &[STORE]),
        ("PKCS12 with RC2", store!("trust-legacy.p12"), &[STORE]),
        ("PKCS12 without password", store!("trust-open.p12"), &[STORE, NONE]),
    ] {
        for password in passwords {
            assert_eq!(trusted(bytes, *password), Ok(vec!["issuer".to_owned(), "root".to_owned()]), "{what}");
        }
    }
    let root = X509::from_der(store!("root.der")).unwrap();
    let pem = String::from_utf8(root.to_pem().unwrap()).unwrap();
    let one_line = pem.replace('\n', " ");
    let with_text = format!("subject: root\n{pem}\nsubject: root\r\n{pem}\n");
    let old_name = pem.replace(" CERTIFICATE", " TRUSTED CERTIFICATE");
    for (what, text, count) in [
        ("PEM", &pem, 1),
        ("PEM in one line", &one_line, 1),
        ("PEM with text", &with_text, 2),
        ("trusted", &old_name, 1),
    ] {
        assert_eq!(trusted(text.as_bytes(), NONE), Ok(vec!["root".to_owned(); count]), "{what}");
    }
    assert_eq!(trusted(store!("root.der"), NONE), Ok(vec!["root".to_owned()]));
}

#[test]
fn key_stores_give_the_valid_key_with_its_chain_in_order() {
    let chain = ["client", "issuer", "root"].map(str::to_owned).to_vec();
    for (what, bytes, key) in [
        ("JKS", store!("keys.jks"), KEY),
        ("PKCS12", store!("keys.p12"), NONE),
        ("PKCS12 with a needless key password", store!("keys.p12"), KEY),
        ("PKCS12 with RC2", store!("keys-legacy.p12"), NONE),
        ("PKCS12 with two passwords", store!("keys-two-passwords.p12"), KEY),
    ] {
        assert_eq!(shown(bytes, STORE, key), Ok(chain.clone()), "{what}");
    }
}

#[test]
fn keys_in_pem_format_are_read_with_and_without_encryption() {
    let chain = certificates(store!("keys.p12"), STORE).unwrap();
    let keys = private_keys(store!("keys.p12"), STORE, NONE).unwrap();
    let key = choose(keys, &chain).unwrap().key_pem().unwrap();
    let key = PKey::private_key_from_pem(key.as_bytes()).unwrap();
    let ec = key.ec_key().unwrap();
    let cipher = Cipher::aes_256_cbc();
    let rsa = PKey::from_rsa(openssl::rsa::Rsa::generate(2048).unwrap()).unwrap();
    for (what, pem, password) in [
        ("PKCS8", key.private_key_to_pem_pkcs8().unwrap(), NONE),
        ("encrypted PKCS8", key.private_key_to_pem_pkcs8_passphrase(cipher, b"key-secret").unwrap(), KEY),
        ("EC", ec.private_key_to_pem().unwrap(), NONE),
        ("encrypted EC", ec.private_key_to_pem_passphrase(cipher, b"key-secret").unwrap(), KEY),
        ("PKCS1", rsa.rsa().unwrap().private_key_to_pem().unwrap(), NONE),
        ("DER", key.private_key_to_der().unwrap(), NONE),
    ] {
        let found = private_keys(&pem, NONE, password).unwrap();
        assert!(found[0].public_eq(&key) || found[0].public_eq(&rsa), "{what}");
        if password.value.is_some() {
            let refused = |key| private_keys(&pem, NONE, key).unwrap_err();
            assert!(
                refused(NONE).contains("set ssl.key.password") && refused(WRONG).contains("cannot be decrypted"),
                "{what}"
            );
        }
    }
}

#[test]
fn what_cannot_be_read_is_explained_without_a_password() {
    let mut changed = store!("trust.jks").to_vec();
    changed[60] ^= 1;
    let truncated = &store!("trust.jks")[..200];
    let cases: [(&[u8], Password<'_>, &str); 10] = [
        (b" \n", NONE, "it is empty"),
        (b"ssl=1", NONE, "none of the formats"),
        (store!("trust.jks"), WRONG, "does not open it: correct x.password"),
        (store!("trust.p12"), WRONG, "does not open it: correct x.password"),
        (store!("trust.p12"), NONE, "set x.password"),
        (&changed, STORE, "does not open it: correct x.password"),
        (truncated, NONE, "damaged"),
        (&store!("trust.p12")[..200], STORE, "damaged"),
        (b"-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n", NONE, "damaged"),
        (b"-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n", NONE, "holds no certificate"),
    ];
    for (bytes, password, part) in cases {
        let error = trusted(bytes, password).expect_err(part);
        assert!(error.contains(part) && !error.contains("c4nary"), "{error}");
    }
    for (bytes, store, key, part) in [
        (store!("keys.jks"), STORE, NONE, "its key cannot be decrypted"),
        (store!("keys.jks"), STORE, WRONG, "its key cannot be decrypted"),
        (store!("keys.jks"), NONE, NONE, "its key cannot be decrypted"),
        (store!("keys.p12"), WRONG, KEY, "does not open it: correct x.password"),
        (store!("keys-two-passwords.p12"), STORE, NONE, "its key cannot be decrypted"),
        (store!("trust.jks"), STORE, NONE, "holds no private key"),
        (store!("root.der"), NONE, NONE, "holds no private key"),
    ] {
        let error = shown(bytes, store, key).expect_err(part);
        assert!(error.contains(part) && !error.contains("c4nary"), "{error}");
    }
}

#[test]
fn damaged_stores_are_refused_without_a_panic() {
    for store in [store!("keys.jks"), store!("trust.jceks")] {
        for at in 0..store.len() {
            let mut damaged = store.to_vec();
            damaged[at] ^= 0xff;
            let _ = (certificates(&damaged, NONE), private_keys(&damaged, NONE, KEY), certificates(&store[..at], NONE));
        }
    }
}
