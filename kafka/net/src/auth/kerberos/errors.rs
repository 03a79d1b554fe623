//! Explains failures of Kerberos: the library's message, the remedy, and whether a retry can help. Pure.

use std::time::Duration;

use kafka_core::error::{Error, ErrorKind, Suspect};

use super::config::Config;
use super::gssapi::Status;
use super::schedule::Cause;

// From krb5.h, without the prefixes. The numbers below 128 are those of RFC 4120, 7.5.9.
const BASE: i32 = -1_765_328_384;
const NAME_EXP: i32 = BASE + 1;
const C_PRINCIPAL_UNKNOWN: i32 = BASE + 6;
const S_PRINCIPAL_UNKNOWN: i32 = BASE + 7;
const NEVER_VALID: i32 = BASE + 11;
const ETYPE_NOSUPP: i32 = BASE + 14;
const CLIENT_REVOKED: i32 = BASE + 18;
const KEY_EXP: i32 = BASE + 23;
const PREAUTH_FAILED: i32 = BASE + 24;
const SVC_UNAVAILABLE: i32 = BASE + 29;
const BAD_INTEGRITY: i32 = BASE + 31;
const TKT_EXPIRED: i32 = BASE + 32;
const TKT_NYV: i32 = BASE + 33;
const SKEW: i32 = BASE + 37;
const WRONG_REALM: i32 = BASE + 68;
const CC_NOTFOUND: i32 = BASE + 141;
const KDCREP_SKEW: i32 = BASE + 148;
const REALM_UNKNOWN: i32 = BASE + 154;
const KDC_UNREACH: i32 = BASE + 156;
const KT_NOTFOUND: i32 = BASE + 181;
const FCC_NOFILE: i32 = BASE + 195;
const REALM_CANT_RESOLVE: i32 = BASE + 220;
const CONFIG_NODEFREALM: i32 = BASE + 224;

/// A broker gives the same reason for each ticket that it refuses.
pub(super) const BROKER_REMEDY: &str = "the broker's log has the cause: check its clock, its keytab, its \
    sasl.kerberos.principal.to.local.rules, and that sasl.kerberos.service.name names its principal";

pub(super) fn cause_of(status: &Status) -> Cause {
    match status.code {
        KDC_UNREACH | SVC_UNAVAILABLE | REALM_CANT_RESOLVE => Cause::Outage,
        PREAUTH_FAILED | BAD_INTEGRITY => Cause::WrongKey,
        S_PRINCIPAL_UNKNOWN => Cause::UnknownService,
        _ => Cause::Refusal,
    }
}

pub(super) fn explain(config: &Config, status: &Status) -> Error {
    let mut cause = status.message.as_str();
    let remedy = match status.code {
        _ if cause_of(status) == Cause::Outage => {
            return Error::new(ErrorKind::Unreachable, format_args!("{config}: {cause}")).with_suspect(Suspect::Kdc);
        }
        REALM_UNKNOWN | WRONG_REALM | CONFIG_NODEFREALM => {
            "check the realm of the principal, and that /etc/krb5.conf or the file in KRB5_CONFIG names its KDC"
        }
        C_PRINCIPAL_UNKNOWN => "check the name and the realm of the principal",
        S_PRINCIPAL_UNKNOWN => {
            "the KDC does not know the broker by this name: check sasl.kerberos.service.name, use the host name in \
             the broker's principal or set it in sasl.kerberos.domain.name, and check rdns and [domain_realm] in \
             krb5.conf; for an alias, set client.dns.lookup=resolve_canonical_bootstrap_servers_only"
        }
        NAME_EXP | CLIENT_REVOKED | KEY_EXP => "the account is locked or has expired: have it enabled at the KDC",
        ETYPE_NOSUPP => "export a keytab with an encryption type that the KDC and krb5.conf permit, such as AES",
        SKEW | KDCREP_SKEW | TKT_NYV | NEVER_VALID => "synchronize the clocks of this host and the KDC",
        _ if !config.has_keytab() => "get a new ticket with kinit, or name a keytab in sasl.jaas.config",
        TKT_EXPIRED => "synchronize the clocks of this host and the KDC",
        PREAUTH_FAILED | BAD_INTEGRITY => "the key in the keytab is wrong or outdated: export the keytab again",
        KT_NOTFOUND | CC_NOTFOUND | FCC_NOFILE => {
            // The library's message is about the empty cache.
            cause = "the keytab has no key for this principal";
            "compare its name and realm with the output of klist -k"
        }
        _ => "check the principal, the keytab and krb5.conf; KRB5_TRACE=/dev/stderr shows each step",
    };
    Error::new(ErrorKind::Authentication, format_args!("{config}: {cause}; {remedy}"))
}

pub(super) fn expired(config: &Config) -> Error {
    explain(config, &Status { code: TKT_EXPIRED, message: "the ticket has expired".to_owned() })
}

pub(super) fn timed_out(config: &Config, timeout: Duration) -> Error {
    let text = format_args!("{config}: the KDC does not respond within {timeout:?}");
    Error::new(ErrorKind::Unreachable, text).with_suspect(Suspect::Kdc)
}

pub(super) fn no_library(reason: String) -> String {
    format!(
        "GSSAPI needs the library of MIT Kerberos: {reason}; install the package libgssapi-krb5-2 (Debian, Ubuntu) or \
         krb5-libs (RHEL)"
    )
}

pub(super) fn invalid_token(status: Status) -> Error {
    let text = format_args!("the broker's Kerberos token is invalid: {}; {BROKER_REMEDY}", status.message);
    Error::new(ErrorKind::Authentication, text)
}
