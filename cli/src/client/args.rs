//! The flags and environment variables that say how to reach a fleet.

use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tls::{Credentials, Secure};

use super::attempt::{Access, Token};
use super::fleet::Fleet;
use super::retry::Client;
use crate::input::values::{duration, host_and_port};
use crate::output::failure::Failure;
use crate::output::print::Format;
use crate::{host, output};

/// The environment variable with the controller addresses. `--controllers` overrides it.
const CONTROLLERS_VARIABLE: &str = "REPLISOME_CONTROLLERS";
/// The environment variable with the folder of certificates. `--tls` overrides it.
const TLS_VARIABLE: &str = "REPLISOME_TLS";
/// The environment variable with a token. It has no flag, because other users can see command lines.
const TOKEN_VARIABLE: &str = "REPLISOME_TOKEN";
/// The controller of a package's default configuration.
const PACKAGE_CONTROLLER: &str = "127.0.0.1:7401";
/// Where `deploy/packages/setup` puts the operator's certificate for that controller.
const PACKAGE_TLS: &str = "/etc/replisome/tls/operator";
/// The default of `--timeout`: twice the longest election.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);
/// Without `--timeout`: how long the leader may work on a request. A plan waits for clusters three times, each for up to
/// half a minute.
const RESPONSE_TIMEOUT_DEFAULT: Duration = Duration::from_secs(120);

/// The options of every fleet command.
#[derive(clap::Args, Clone, Debug)]
pub struct FleetArgs {
    /// Addresses of one or more controllers; the command finds the leader through them [env: REPLISOME_CONTROLLERS]
    #[arg(long, global = true, value_name = "HOST:PORT,...", help_heading = HEADING, display_order = 1000)]
    controllers: Option<String>,

    /// Output format; json is stable for scripts [default: table]
    #[arg(long, short, global = true, value_enum, value_name = "table|json", hide_possible_values = true,
          help_heading = HEADING, display_order = 1001)]
    output: Option<Format>,

    /// How long to search for the leader and wait for its response. Without this flag, the search may take 10s, and the
    /// response 2m
    #[arg(long, global = true, value_name = "TIME", value_parser = duration, help_heading = HEADING,
          display_order = 1002, hide_short_help = true)]
    timeout: Option<Duration>,

    /// Folder with ca.crt, tls.crt and tls.key, if the fleet uses TLS [env: REPLISOME_TLS]
    #[arg(long, global = true, value_name = "DIR", help_heading = HEADING, display_order = 1003, hide_short_help = true)]
    tls: Option<PathBuf>,
}

const HEADING: &str = "Fleet options";

impl FleetArgs {
    /// Creates the client for the controllers that the options or the environment name.
    pub fn fleet(&self) -> Result<Fleet, Failure> {
        let (place, text) = match &self.controllers {
            Some(text) => ("--controllers", text.clone()),
            None => (CONTROLLERS_VARIABLE, std::env::var(CONTROLLERS_VARIABLE).unwrap_or_default()),
        };
        let mut controllers: Vec<String> = Vec::new();
        for address in text.split(',').map(str::trim).filter(|address| !address.is_empty()) {
            let address = host_and_port(address).map_err(|_| {
                Failure::usage(format!(
                    "{place}: {address:?} is not an address: give HOST:PORT, such as 127.0.0.1:7401"
                ))
            })?;
            if !controllers.contains(&address) {
                controllers.push(address);
            }
        }
        // An account that may not look for the certificate learns from the controller whether it needs one.
        let package = if self.tls.is_some() { Some(false) } else { has_package_certificate() };
        if controllers.is_empty() && package != Some(false) {
            controllers.push(PACKAGE_CONTROLLER.to_owned());
        }
        if controllers.is_empty() {
            return Err(Failure::usage(format!(
                "no controllers given: name them with --controllers HOST:PORT,... or in {CONTROLLERS_VARIABLE}, such \
                 as 127.0.0.1:7401"
            )));
        }
        // Other addresses may belong to other fleets, with another CA or without TLS.
        let is_package = package == Some(true) && controllers.iter().any(|address| address == PACKAGE_CONTROLLER);
        let access = self.access(is_package.then(|| PACKAGE_TLS.into()))?;
        let client = match self.timeout {
            Some(timeout) => Client::new(access, controllers, timeout),
            None => Client::new(access, controllers, TIMEOUT_DEFAULT).with_response_timeout(RESPONSE_TIMEOUT_DEFAULT),
        };
        Ok(Fleet { client, format: self.format() })
    }

    /// Uses the certificate and the token that the options and the environment name, or else the certificate in `default`.
    fn access(&self, default: Option<PathBuf>) -> Result<Access, Failure> {
        let variable = || std::env::var_os(TLS_VARIABLE).filter(|dir| !dir.is_empty()).map(PathBuf::from);
        let text = std::env::var(TOKEN_VARIABLE).unwrap_or_default();
        let Some(dir) = self.tls.clone().or_else(variable).or(default) else {
            return match text.is_empty() {
                true => Ok(Access { wire: host::current().wire(), token: Token::default(), credentials: None }),
                false => Err(Failure::usage(format!(
                    "{TOKEN_VARIABLE} needs TLS: name the folder with the fleet's ca.crt in --tls or {TLS_VARIABLE}"
                ))),
            };
        };
        let place = if self.tls.is_some() { "--tls" } else { TLS_VARIABLE };
        let credentials = Credentials::open(&dir).map_err(|error| Failure::usage(format!("{place}: {error}")))?;
        if let Some(warning) = credentials.warning(SystemTime::now()) {
            output::note(format!("note: {warning}"));
        }
        let token = if text.is_empty() { Some(Token::default()) } else { Token::new(&text) };
        let token = token.ok_or_else(|| Failure::usage(format!("{TOKEN_VARIABLE} is not a token")))?;
        Ok(Access { wire: Arc::new(Secure::new(credentials.clone(), false)), token, credentials: Some(credentials) })
    }

    pub fn format(&self) -> Format {
        self.output.unwrap_or(Format::Table)
    }

    /// Rejects these flags for verbs that do not use them. `key` is the key of the verb's configuration file that
    /// replaces `--controllers`, if there is one.
    pub fn check_absent(&self, verb: &str, key: Option<&str>) -> Result<(), Failure> {
        let given = [
            ("--controllers", self.controllers.is_some()),
            ("--output", self.output.is_some()),
            ("--timeout", self.timeout.is_some()),
            ("--tls", self.tls.is_some()),
        ];
        let Some((flag, _)) = given.iter().find(|(_, is_given)| *is_given) else { return Ok(()) };
        let remedy = match (*flag, key) {
            ("--controllers", Some(key)) => {
                format!("set the key {key} in its configuration file, or {CONTROLLERS_VARIABLE}")
            }
            ("--tls", Some(_)) => format!("set the key tls in its configuration file, or {TLS_VARIABLE}"),
            _ => "leave it out; only commands that contact a running fleet use it".to_owned(),
        };
        Err(Failure::usage(format!("{verb} takes no {flag}: {remedy}")))
    }

    /// For a command that takes `--timeout` as another name of `--wait`: each request has the default timeout.
    pub fn without_timeout(self) -> Self {
        Self { timeout: None, ..self }
    }

    /// For a request that takes longer than others, unless `--timeout` is given.
    pub fn with_default_timeout(self, timeout: Duration) -> Self {
        Self { timeout: self.timeout.or(Some(timeout)), ..self }
    }

    /// Runs one command.
    pub fn run<T>(&self, work: impl AsyncFnOnce(Fleet) -> Result<T, Failure>) -> Result<T, Failure> {
        let fleet = self.fleet()?;
        block_on(work(fleet))
    }
}

/// Runs the asynchronous part of a command.
pub fn block_on<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let mut outcome = None;
    let ran = host::current().block_on(pin!(async { outcome = Some(work.await) }));
    ran.map_err(|error| Failure::failed(format!("can't start: {error}")))?;
    outcome.expect("the future has completed")
}

/// Whether a package has created a certificate for operators on this machine. `None` if this account may not see that. The
/// variable replaces the certificate even if it is empty, for a fleet without TLS at the same address.
fn has_package_certificate() -> Option<bool> {
    if std::env::var_os(TLS_VARIABLE).is_some() {
        return Some(false);
    }
    Path::new(PACKAGE_TLS).join("tls.key").try_exists().ok()
}
