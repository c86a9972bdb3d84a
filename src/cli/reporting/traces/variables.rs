//! Reads the trace settings from the `OTEL_*` variables, as OpenTelemetry specifies them. Unsupported settings are
//! reported, so that nobody waits for traces in vain.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use hyper::Uri;

use crate::security::tls::IdentityFiles;

/// The default time limit for a request of the exporter.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// The path that is added to an endpoint for all signals, over HTTP.
const TRACES_PATH: &str = "/v1/traces";

/// Prefixes of the variables about traces, and of those among them that are about other signals.
const ABOUT_TRACES: [&str; 5] =
    ["OTEL_TRACES_", "OTEL_EXPORTER_OTLP_", "OTEL_BSP_", "OTEL_SPAN_", "OTEL_PROPAGATORS"];
const ABOUT_OTHERS: [&str; 2] = ["OTEL_EXPORTER_OTLP_METRICS_", "OTEL_EXPORTER_OTLP_LOGS_"];

/// The settings of an exporter, each in a variable `OTEL_EXPORTER_OTLP_…` and `OTEL_EXPORTER_OTLP_TRACES_…`.
const OF_EXPORTER: [&str; 9] = [
    "ENDPOINT",
    "PROTOCOL",
    "HEADERS",
    "TIMEOUT",
    "COMPRESSION",
    "INSECURE",
    "CERTIFICATE",
    "CLIENT_CERTIFICATE",
    "CLIENT_KEY",
];

/// Variables whose numbers the library reads. It ignores those that are invalid.
const NUMBERS: [&str; 3] =
    ["OTEL_BSP_SCHEDULE_DELAY", "OTEL_BSP_MAX_QUEUE_SIZE", "OTEL_BSP_MAX_EXPORT_BATCH_SIZE"];

const SAMPLERS: [&str; 6] = [
    "always_on",
    "always_off",
    "traceidratio",
    "parentbased_always_on",
    "parentbased_always_off",
    "parentbased_traceidratio",
];

/// The variables `OTEL_*` that are set and not empty.
#[derive(Debug)]
pub(super) struct Variables(BTreeMap<String, String>);

/// Where traces are sent, and how.
#[derive(Debug, PartialEq)]
pub(super) struct Destination {
    pub(super) protocol: Protocol,
    /// The address with its port. For gRPC it may also be a Unix socket.
    pub(super) endpoint: String,
    pub(super) timeout: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    Grpc,
    /// Protobuf in bodies of HTTP/1.1.
    Http,
}

impl Destination {
    pub(super) fn is_encrypted(&self) -> bool {
        self.endpoint.starts_with("https://")
    }
}

impl Variables {
    pub(super) fn of_process() -> Variables {
        Variables::of(std::env::vars_os())
    }

    fn of(all: impl Iterator<Item = (OsString, OsString)>) -> Variables {
        let text = |text: OsString| text.to_string_lossy().trim().to_owned();
        let all = all.map(|(name, value)| (text(name), text(value)));
        Variables(
            all.filter(|(name, value)| name.starts_with("OTEL_") && !value.is_empty()).collect(),
        )
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// The name and the value of a setting: the one for traces, else the one for all signals.
    fn of_exporter(&self, what: &str) -> Option<(String, &str)> {
        let names = ["TRACES_", ""].map(|signal| format!("OTEL_EXPORTER_OTLP_{signal}{what}"));
        names.into_iter().find_map(|name| Some((name.clone(), self.get(&name)?)))
    }

    /// Where to send traces. `None` if there are to be none.
    pub(super) fn destination(&self) -> Result<Option<Destination>, String> {
        if self.is_true("OTEL_SDK_DISABLED") {
            return Ok(None);
        }
        match (self.get("OTEL_TRACES_EXPORTER"), self.of_exporter("ENDPOINT")) {
            (Some("none"), _) | (None, None) => return Ok(None),
            (Some("otlp"), None) => {
                return Err(
                    "OTEL_TRACES_EXPORTER is `otlp`, but OTEL_EXPORTER_OTLP_ENDPOINT isn't set"
                        .into(),
                );
            }
            (None | Some("otlp"), Some(_)) => {}
            (Some(other), _) => {
                return Err(format!("OTEL_TRACES_EXPORTER is `{other}`: use `otlp` or `none`"));
            }
        }
        let protocol = self.protocol()?;
        self.check_compression()?;
        self.check_headers()?;
        Ok(Some(Destination {
            protocol,
            endpoint: self.endpoint(protocol)?,
            timeout: self.timeout()?,
        }))
    }

    fn protocol(&self) -> Result<Protocol, String> {
        match self.of_exporter("PROTOCOL") {
            None | Some((_, "grpc")) => Ok(Protocol::Grpc),
            Some((_, "http/protobuf")) => Ok(Protocol::Http),
            Some((name, other)) => {
                Err(format!("{name} is `{other}`: use `grpc` or `http/protobuf`"))
            }
        }
    }

    fn endpoint(&self, protocol: Protocol) -> Result<String, String> {
        let (name, said) = self.of_exporter("ENDPOINT").unwrap_or_default();
        if protocol == Protocol::Grpc && said.starts_with("unix:") {
            return Ok(said.to_owned());
        }
        let mut endpoint = said.to_owned();
        if protocol == Protocol::Grpc && !said.contains("://") {
            let insecure = self.of_exporter("INSECURE");
            let is_plain = insecure.is_some_and(|(_, value)| value.eq_ignore_ascii_case("true"));
            endpoint.insert_str(0, if is_plain { "http://" } else { "https://" });
        }
        if protocol == Protocol::Http && !name.contains("TRACES") {
            endpoint = format!("{}{TRACES_PATH}", endpoint.trim_end_matches('/'));
        }
        let wrong = || {
            format!("{name} is `{said}`, which is not an address such as `http://localhost:4317`")
        };
        let endpoint = endpoint.parse().ok().and_then(with_port);
        endpoint.map(|endpoint| endpoint.to_string()).ok_or_else(wrong)
    }

    fn timeout(&self) -> Result<Duration, String> {
        let Some((name, said)) = self.of_exporter("TIMEOUT") else { return Ok(DEFAULT_TIMEOUT) };
        let millis = said.parse().ok().filter(|millis| *millis > 0);
        let wrong = || format!("{name} is `{said}`, which is not a number of milliseconds");
        millis.map(Duration::from_millis).ok_or_else(wrong)
    }

    fn check_compression(&self) -> Result<(), String> {
        match self.of_exporter("COMPRESSION") {
            None | Some((_, "none" | "gzip")) => Ok(()),
            Some((name, other)) => Err(format!("{name} is `{other}`: use `gzip` or `none`")),
        }
    }

    /// Checks the headers. The message doesn't quote them, because they may hold secrets.
    fn check_headers(&self) -> Result<(), String> {
        let Some((name, said)) = self.of_exporter("HEADERS") else { return Ok(()) };
        let is_good = |header: &str| {
            let (key, value) = header.split_once('=').unwrap_or_default();
            hyper::header::HeaderName::try_from(key.trim()).is_ok() && !value.trim().is_empty()
        };
        if said.split_terminator(',').all(is_good) {
            return Ok(());
        }
        Err(format!("{name} has to be `name=value`, several with commas between them"))
    }

    pub(super) fn ca_file(&self) -> Option<PathBuf> {
        self.of_exporter("CERTIFICATE").map(|(_, path)| path.into())
    }

    pub(super) fn identity(&self) -> Result<Option<IdentityFiles>, String> {
        match (self.of_exporter("CLIENT_CERTIFICATE"), self.of_exporter("CLIENT_KEY")) {
            (None, None) => Ok(None),
            (Some((_, cert)), Some((_, key))) => {
                Ok(Some(IdentityFiles { cert: cert.into(), key: key.into() }))
            }
            (Some((name, _)), None) | (None, Some((name, _))) => Err(format!(
                "{name} is set alone: set both OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE and _CLIENT_KEY"
            )),
        }
    }

    pub(super) fn service_name(&self) -> Option<&str> {
        self.get("OTEL_SERVICE_NAME")
    }

    /// A sentence for each variable about traces that has no effect.
    pub(super) fn not_followed(&self) -> Vec<String> {
        self.0.iter().filter_map(|(name, value)| self.not_followed_of(name, value)).collect()
    }

    fn not_followed_of(&self, name: &str, value: &str) -> Option<String> {
        let starts = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
        if !starts(&ABOUT_TRACES) || starts(&ABOUT_OTHERS) {
            return None;
        }
        let of_exporter = name.strip_prefix("OTEL_EXPORTER_OTLP_");
        let of_exporter = of_exporter.map(|what| what.strip_prefix("TRACES_").unwrap_or(what));
        let is_known = of_exporter.is_some_and(|what| OF_EXPORTER.contains(&what));
        match name {
            _ if is_known => None,
            "OTEL_TRACES_EXPORTER" => None,
            "OTEL_TRACES_SAMPLER" if SAMPLERS.contains(&value) => None,
            "OTEL_TRACES_SAMPLER_ARG"
                if value.parse().is_ok_and(|n: f64| (0.0..=1.0).contains(&n)) =>
            {
                None
            }
            "OTEL_PROPAGATORS" if value.split(',').any(|name| name.trim() == "tracecontext") => {
                None
            }
            _ if NUMBERS.contains(&name) && value.parse::<usize>().is_ok() => None,
            _ => Some(format!("{name} is `{value}`, which has no effect: see docs/monitoring.md")),
        }
    }

    fn is_true(&self, name: &str) -> bool {
        self.get(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }
}

/// Adds the default port if the address has none. `None` if it isn't an address of HTTP.
fn with_port(endpoint: Uri) -> Option<Uri> {
    let default = match endpoint.scheme_str()? {
        "http" => 80,
        "https" => 443,
        _ => return None,
    };
    let host = endpoint.host().filter(|host| !host.is_empty())?;
    let authority = format!("{host}:{}", endpoint.port_u16().unwrap_or(default));
    let mut parts = endpoint.into_parts();
    parts.authority = Some(authority.parse().ok()?);
    Uri::from_parts(parts).ok()
}

#[cfg(test)]
mod tests;
