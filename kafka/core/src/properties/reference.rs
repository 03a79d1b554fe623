//! References to values in files and environment variables, such as `${file:PATH}`. They are followed only where the
//! value is used, so that fleets store and send the reference, not the value.
//!
//! The format is Kafka's (KIP-297, KIP-421, KIP-887). Its three providers are available under their usual names;
//! `config.providers` is only needed for other names. In addition, `${file:PATH}` stands for a whole file, and
//! `${file:PATH:/POINTER}` for a text in a JSON file (RFC 6901).

use std::env;
use std::path::{Component, Path};

use common::config::ClientProperties;
use common::file::{self, VALUE_MIB_MAX};
use common::text::{self, UNDECODED};
use regex::Regex;

use super::java_file::PropertiesFile;
use super::written;

/// The source of a value.
#[derive(Clone, Copy)]
enum Provider {
    /// `${file:PATH:KEY}`: a key of a properties file. `${file:PATH}`: a whole file.
    File,
    /// `${dir:PATH:NAME}`: a whole file in a directory.
    Directory,
    /// `${env:NAME}`.
    Environment,
}

/// Replaces the references in a value.
///
/// # Errors
/// A text that names the reference, but never its value.
pub(super) fn follow(value: &str, properties: &ClientProperties) -> Result<String, String> {
    let mut followed = String::with_capacity(value.len());
    let mut rest = value;
    while let Some((before, provider, name, after)) = next(rest) {
        followed.push_str(before);
        let wrong = |why: String| format!("${{{provider}:{name}}}: {why}");
        followed.push_str(&look_up(provider, name, properties).map_err(wrong)?);
        rest = after;
    }
    followed.push_str(rest);
    Ok(followed)
}

/// Whether the value contains a reference.
pub(super) fn is_reference(value: &str) -> bool {
    next(value).is_some()
}

/// Whether the value begins with a reference. Then it counts as one reference.
pub(super) fn is_whole(value: &str) -> bool {
    next(value.trim()).is_some_and(|(before, ..)| before.is_empty())
}

/// The first reference: the text before it, its provider, its name, the text after it.
fn next(value: &str) -> Option<(&str, &str, &str, &str)> {
    for (at, _) in value.match_indices("${") {
        let before = &value[..at];
        let body = &value[at + 2..];
        if let Some((body, after)) = body.split_once('}')
            && let Some((provider, name)) = body.split_once(':')
            && !provider.is_empty()
            && provider.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'))
        {
            return Some((before, provider, name, after));
        }
    }
    None
}

fn look_up(provider: &str, name: &str, properties: &ClientProperties) -> Result<String, String> {
    let parameter = |parameter: &str| {
        let value = properties.0.get(&format!("config.providers.{provider}.{parameter}"))?;
        Some(written::value("", value)).filter(|value| !value.is_empty())
    };
    let allowed_paths = parameter("param.allowed.paths");
    match Provider::of(provider, parameter("class"))? {
        // A file with a colon in its name comes first.
        Provider::File if Path::new(name).is_file() => read_whole(Path::new(name), allowed_paths),
        Provider::File => match name.split_once(':') {
            None => read_whole(Path::new(name), allowed_paths),
            Some((path, key)) => read_key(Path::new(path), key, allowed_paths),
        },
        Provider::Directory => {
            let (directory, file) = name.split_once(':').ok_or("give it as ${dir:PATH:FILE}")?;
            let mut parts = Path::new(file).components();
            match (parts.next(), parts.next()) {
                (Some(Component::Normal(_)), None) => read_whole(&Path::new(directory).join(file), allowed_paths),
                _ => Err("give the name of a file in that directory after the last colon".to_owned()),
            }
        }
        Provider::Environment => {
            if let Some(pattern) = parameter("param.allowlist.pattern") {
                let whole = Regex::new(&format!("^(?:{pattern})$"));
                let whole = whole.map_err(|_| format!("allowlist.pattern {pattern:?} is no regular expression"))?;
                if !whole.is_match(name) {
                    return Err(format!("allowlist.pattern {pattern:?} does not allow this variable"));
                }
            }
            env::var(name).map_err(|_| "the environment variable is not set (or not UTF-8)".to_owned())
        }
    }
}

impl Provider {
    /// The provider of a name, by its Java class if one is given.
    fn of(name: &str, class: Option<&str>) -> Result<Self, String> {
        let class = class.map(|class| class.rsplit('.').next().unwrap_or(class));
        match (class, name) {
            (Some("FileConfigProvider"), _) | (None, "file") => Ok(Self::File),
            (Some("DirectoryConfigProvider"), _) | (None, "dir" | "directory") => Ok(Self::Directory),
            (Some("EnvVarConfigProvider"), _) | (None, "env") => Ok(Self::Environment),
            _ => {
                let known = "${file:PATH}, ${file:PATH:KEY}, ${dir:PATH:FILE} and ${env:NAME} are known";
                Err(format!("there is no provider {name:?}: {known}"))
            }
        }
    }
}

/// The text of a file without its last line end.
fn read_whole(path: &Path, allowed_paths: Option<&str>) -> Result<String, String> {
    let text = text::decode(&read(path, allowed_paths)?)?;
    if text.contains(UNDECODED) {
        return Err(text::SAVE_AS_UTF_8.to_owned());
    }
    Ok(text.trim_end_matches('\n').to_owned())
}

fn read_key(path: &Path, key: &str, allowed_paths: Option<&str>) -> Result<String, String> {
    if key.is_empty() {
        return read_whole(path, allowed_paths);
    }
    let bytes = read(path, allowed_paths)?;
    if key.starts_with('/')
        && let Ok(json) = serde_json::from_str::<serde_json::Value>(&text::decode(&bytes)?)
    {
        let text = |value: &serde_json::Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        return json.pointer(key).map(text).ok_or_else(|| format!("the file has no value at {key:?}"));
    }
    let file = PropertiesFile::parse(&bytes).map_err(|wrong| wrong.join("; "))?;
    file.properties.0.get(key).cloned().ok_or_else(|| format!("the file has no property {key:?}"))
}

fn read(path: &Path, allowed_paths: Option<&str>) -> Result<Vec<u8>, String> {
    if let Some(allowed) = allowed_paths {
        let is_plain = !path.components().any(|part| part == Component::ParentDir);
        if !is_plain || !allowed.split(',').any(|allowed| path.starts_with(allowed.trim())) {
            return Err(format!("allowed.paths ({allowed}) does not allow this file"));
        }
    }
    file::read(path, VALUE_MIB_MAX).map_err(|error| format!("could not read the file: {error}"))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn followed(value: &str, properties: &[(&str, &str)]) -> Result<String, String> {
        follow(value, &properties.iter().copied().collect())
    }

    #[test]
    fn references_are_replaced_wherever_they_stand() {
        let package = env!("CARGO_PKG_NAME");
        for (value, expected) in [
            ("plain", "plain".to_owned()),
            ("a${b", "a${b".to_owned()),
            ("${} $ { ${:x}", "${} $ { ${:x}".to_owned()),
            ("${env:CARGO_PKG_NAME}", package.to_owned()),
            ("<${env:CARGO_PKG_NAME}|${env:CARGO_PKG_NAME}>", format!("<{package}|{package}>")),
        ] {
            assert_eq!(followed(value, &[]).as_ref(), Ok(&expected), "{value}");
        }
    }

    #[test]
    fn a_pointer_selects_a_value_of_a_json_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, r#"[{"config": {"a.password": "s3cret"}}]"#).unwrap();
        let at = |pointer| followed(&format!("${{file:{}:{pointer}}}", file.path().display()), &[]);
        assert_eq!(at("/0/config/a.password").as_deref(), Ok("s3cret"));
        assert!(at("/0/other").is_err_and(|error| error.contains("no value") && !error.contains("s3cret")));
    }

    #[test]
    fn files_are_read_whole_or_by_key_as_kafkas_providers_read_them() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name).display().to_string();
        fs::write(path("login"), "user=mirror\npassword = s3cret\n").unwrap();
        fs::write(path("token"), "\u{FEFF}s3cret\r\n").unwrap();
        fs::write(path("a:b"), "named with a colon").unwrap();
        let login = path("login");
        let token = path("token");
        let root = directory.path().display().to_string();
        let class = |class: &str| format!("org.apache.kafka.common.config.provider.{class}ConfigProvider");
        let file = class("File");
        let directories = class("Directory");
        let variables = class("EnvVar");
        let aliases = [
            ("config.providers", "vault,disk,os"),
            ("config.providers.vault.class", file.as_str()),
            ("config.providers.disk.class", &directories),
            ("config.providers.os.class", &variables),
            ("config.providers.vault.param.allowed.paths", &root),
            ("config.providers.os.param.allowlist.pattern", "CARGO_.*"),
        ];
        for (value, expected) in [
            (format!("${{file:{login}:password}}"), "s3cret"),
            (format!("${{file:{token}}}"), "s3cret"),
            (format!("${{file:{token}:}}"), "s3cret"),
            (format!("${{file:{}}}", path("a:b")), "named with a colon"),
            (format!("${{dir:{root}:token}}"), "s3cret"),
            (format!("${{directory:{root}:token}}"), "s3cret"),
            (format!("${{vault:{login}:user}}"), "mirror"),
            (format!("${{disk:{root}:token}}"), "s3cret"),
            ("${os:CARGO_PKG_NAME}".to_owned(), env!("CARGO_PKG_NAME")),
        ] {
            assert_eq!(followed(&value, &aliases).as_deref(), Ok(expected), "{value}");
        }
        for (value, part) in [
            (format!("${{file:{login}:pasword}}"), "no property \"pasword\""),
            (format!("${{dir:{root}:../token}}"), "name of a file"),
            (format!("${{dir:{root}:/etc/hostname}}"), "name of a file"),
            ("${vault:/etc/hostname}".to_owned(), "allowed.paths"),
            (format!("${{vault:{root}/../x}}"), "allowed.paths"),
            ("${os:HOME}".to_owned(), "allowlist.pattern"),
        ] {
            let error = followed(&value, &aliases).unwrap_err();
            assert!(error.starts_with(&value) && error.contains(part) && !error.contains("s3cret"), "{error}");
        }
    }

    #[test]
    fn a_reference_that_leads_nowhere_is_named() {
        let vault = [("config.providers.vault.class", "com.example.VaultConfigProvider")];
        for (value, part) in [
            ("${env:REPLISOME_NOT_SET}", "REPLISOME_NOT_SET"),
            ("${file:/not/there}", "/not/there"),
            ("${file:/dev/zero}", "more than 16 MiB"),
            ("${vault:a:b}", "no provider \"vault\""),
        ] {
            assert!(followed(value, &vault).unwrap_err().contains(part), "{value}");
        }
    }
}
