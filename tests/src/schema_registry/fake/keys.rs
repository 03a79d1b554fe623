//! `/dek-registry/v1/keks`: the data keys (DEKs) of encrypted fields, and the keys that encrypt them (KEKs).

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::error::{Error, NO_PATH};
use super::server::Request;

const NO_KEY: Error = Error::new(40470, "Key not found");
const KEY_EXISTS: Error = Error::new(40971, "The key exists already");
const DEFAULT_ALGORITHM: &str = "AES256_GCM";

#[derive(Clone, Debug, Default)]
pub struct Keys {
    keks: BTreeMap<String, Value>,
    /// By the name of the KEK, subject and algorithm, and then by version.
    deks: BTreeMap<[String; 3], BTreeMap<i64, Value>>,
}

impl Keys {
    /// `subject` is the one in the path, with its context and without its alias.
    pub fn call(
        &mut self,
        request: &Request,
        path: &[&str],
        subject: &str,
        length_max: Option<usize>,
    ) -> Result<Value, Error> {
        if path.first().is_some_and(|kek| !self.keks.contains_key(*kek)) {
            return Err(NO_KEY);
        }
        let body = request.json();
        match (request.method.as_str(), path) {
            ("GET", []) => Ok(request.page(self.keks.keys().cloned(), None)),
            ("POST", []) => self.create_kek(body),
            ("GET", [kek]) => Ok(self.keks[*kek].clone()),
            ("GET", [kek, "deks"]) => {
                let subjects = self.deks.keys().filter(|key| key[0] == *kek).map(|key| key[1].as_str());
                Ok(request.page(BTreeSet::from_iter(subjects), None))
            }
            ("POST", [kek, "deks"]) => self.create_dek(kek, body["subject"].as_str().unwrap_or_default(), &body),
            ("POST", [kek, "deks", _]) => self.create_dek(kek, subject, &body),
            ("GET", [kek, "deks", _, rest @ ..]) => self.read_dek(request, kek, subject, rest, length_max),
            _ => Err(NO_PATH),
        }
    }

    fn create_kek(&mut self, mut kek: Value) -> Result<Value, Error> {
        let name = kek["name"].as_str().ok_or(Error::new(42271, "The key has no name"))?.to_owned();
        if self.keks.contains_key(&name) {
            return Err(KEY_EXISTS);
        }
        kek["shared"] = json!(kek["shared"].as_bool().unwrap_or(false));
        self.keks.insert(name, kek.clone());
        Ok(kek)
    }

    fn create_dek(&mut self, kek: &str, subject: &str, body: &Value) -> Result<Value, Error> {
        let algorithm = body["algorithm"].as_str().unwrap_or(DEFAULT_ALGORITHM);
        let version = body["version"].as_i64().unwrap_or(1);
        let versions = self.deks.entry([kek, subject, algorithm].map(str::to_owned)).or_default();
        if versions.contains_key(&version) {
            return Err(KEY_EXISTS);
        }
        let mut dek = json!({"kekName": kek, "subject": subject, "version": version, "algorithm": algorithm});
        dek["encryptedKeyMaterial"] = body["encryptedKeyMaterial"].clone();
        versions.insert(version, dek.clone());
        Ok(dek)
    }

    fn read_dek(
        &self,
        request: &Request,
        kek: &str,
        subject: &str,
        path: &[&str],
        length_max: Option<usize>,
    ) -> Result<Value, Error> {
        let algorithm = request.query.get("algorithm").map_or(DEFAULT_ALGORITHM, String::as_str);
        let versions = self.deks.get(&[kek, subject, algorithm].map(str::to_owned)).cloned().unwrap_or_default();
        let found = match path {
            [] => versions.get(&1),
            ["versions"] => return Ok(request.page(versions.keys().copied(), length_max)),
            ["versions", "latest" | "-1"] => versions.values().next_back(),
            ["versions", number] => number.parse::<i64>().ok().and_then(|number| versions.get(&number)),
            _ => return Err(NO_PATH),
        };
        found.cloned().ok_or(NO_KEY)
    }
}
