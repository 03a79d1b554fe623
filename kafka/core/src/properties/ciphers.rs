//! TLS 1.2 cipher suites. Java uses the names of the standard, OpenSSL has its own.

/// The list for OpenSSL. TLS 1.3 suites are omitted: they are always enabled.
pub(super) fn openssl_names(list: &str) -> Result<String, String> {
    let names = list.split([',', ':', ' ']).filter(|name| !name.is_empty());
    let names: Vec<String> = names.filter_map(openssl_name).collect();
    if names.is_empty() {
        return Err("must name a cipher suite of TLS 1.2, such as TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384".to_owned());
    }
    Ok(names.join(":"))
}

/// OpenSSL's name of a suite; `None` for TLS 1.3.
fn openssl_name(name: &str) -> Option<String> {
    let Some(standard) = name.strip_prefix("TLS_") else { return Some(name.to_owned()) };
    let (exchange, cipher) = standard.split_once("_WITH_")?;
    let cipher = cipher.replace("_CBC", "").replace("AES_", "AES").replace("POLY1305_SHA256", "POLY1305");
    let name = if exchange == "RSA" { cipher } else { format!("{exchange}-{cipher}") };
    Some(name.replace('_', "-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_the_standard_become_openssls() {
        let java = "TLS_AES_256_GCM_SHA384,TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, TLS_RSA_WITH_AES_128_CBC_SHA,\
                    TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256";
        let openssl = "ECDHE-RSA-AES256-GCM-SHA384:AES128-SHA:ECDHE-ECDSA-CHACHA20-POLY1305";
        assert_eq!(openssl_names(java).as_deref(), Ok(openssl));
        assert_eq!(openssl_names("HIGH:!aNULL").as_deref(), Ok("HIGH:!aNULL"));
        assert!(openssl_names("TLS_AES_256_GCM_SHA384").is_err());
    }
}
