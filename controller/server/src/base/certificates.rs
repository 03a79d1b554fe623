//! When the certificates of connected workers expire, for `status`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::SystemTime;

use common::command;
use model::condition::{Code, Condition};
use parking_lot::{Mutex, MutexGuard};
use tls::{Member, Peer, Validity, Who};

type All = BTreeMap<u64, (Member, Validity)>;

/// The certificates of all open connections, by a number for each connection.
#[derive(Clone, Default)]
pub struct Certificates(Arc<Mutex<All>>);

/// Forgets a connection when it is dropped.
pub struct Noted {
    certificates: Certificates,
    number: u64,
}

impl Certificates {
    /// Remembers the certificate of a connection while the result exists.
    pub fn note(&self, peer: Option<&Peer>) -> Option<Noted> {
        let Who::Member { member, life } = &peer?.who else { return None };
        let mut all = self.all();
        let number = all.last_key_value().map_or(0, |(number, _)| number + 1);
        all.insert(number, (member.clone(), *life));
        Some(Noted { certificates: self.clone(), number })
    }

    /// The workers whose certificates expire soon.
    pub fn conditions(&self, now: SystemTime) -> Vec<Condition> {
        let problem = |(member, life): &(Member, Validity)| {
            let what = format!("the certificate of {member} {}", tls::expiry(*life, now)?);
            let issue = command!("replisome tls issue DIR {}", member);
            let remedy = format!("replace tls.crt and tls.key there, for example with: {issue}");
            Some(Condition::failed(Code::CertificateExpiring, what, remedy))
        };
        // Workers can share a certificate.
        BTreeSet::from_iter(self.all().values()).into_iter().filter_map(problem).collect()
    }

    fn all(&self) -> MutexGuard<'_, All> {
        self.0.lock()
    }
}

impl Drop for Noted {
    fn drop(&mut self) {
        self.certificates.all().remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_connected_workers_with_old_certificates_are_problems() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000_000);
        let day = Duration::from_secs(86_400);
        let peer = |name: &str, left: u32| {
            let life = (now - 300 * day, now + left * day);
            Peer::new(None, Who::Member { member: name.parse().unwrap(), life })
        };
        let certificates = Certificates::default();
        let _new = certificates.note(Some(&peer("worker/w1", 60)));
        let old = [(); 2].map(|()| certificates.note(Some(&peer("worker/eu-*", 3))));
        assert!(certificates.note(Some(&Peer::new(None, Who::Anyone))).is_none());
        let problems = certificates.conditions(now);
        assert_eq!(problems.len(), 1);
        assert_eq!(problems[0].detail, "the certificate of worker/eu-* expires in 3 days");
        assert!(problems[0].remedy.contains("DIR 'worker/eu-*'"), "{}", problems[0].remedy);
        drop(old);
        assert!(certificates.conditions(now).is_empty());
    }
}
