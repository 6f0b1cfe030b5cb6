//! The variables `OTEL_EXPORTER_OTLP_*`, which set what `tracing` leaves open.

use std::time::Duration;

use percent_encoding::percent_decode_str;
use tocsin_service::secret::Secret;
use tracing::warn;
use url::Url;

use crate::config::Tracing;
use crate::config_reader::http::Source;

const PREFIX: &str = "OTEL_EXPORTER_OTLP_";
const PATH: &str = "/v1/traces";

/// Looks a variable up.
pub(super) type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// The settings with those of the environment, and the path for exports by HTTP.
pub(super) fn completed(config: &Tracing, env: Variables<'_>) -> (Tracing, String) {
    let mut config = config.clone();
    if config.headers.is_empty() {
        config.headers = read(env, "HEADERS", "NAME=VALUE,…", headers).unwrap_or_default();
    }
    if config.timeout.is_zero() {
        let timeout = read(env, "TIMEOUT", "milliseconds", |text| text.parse::<u32>().ok());
        config.timeout = Duration::from_millis(timeout.unwrap_or(0).into());
    }
    let is = |name, yes: &str, no: &str| {
        let word = |text: &str| [yes, no].into_iter().find(|word| text.eq_ignore_ascii_case(word));
        read(env, name, &format!("{yes} or {no}"), word) == Some(yes)
    };
    config.gzip |= is("COMPRESSION", "gzip", "none");
    let url = collector(&config.endpoint, env);
    let tls = &mut config.tls;
    if tls.ca.is_none() && tls.cert.is_none() {
        let file = |name| read(env, name, "a file", |path| Some(Source::File(path.into())));
        [tls.ca, tls.cert, tls.key] = ["CERTIFICATE", "CLIENT_CERTIFICATE", "CLIENT_KEY"]
            .map(|name| file(name).unwrap_or_default());
        let is_plain = url.as_ref().is_some_and(|url| url.scheme() == "http");
        config.insecure |= is_plain || is("INSECURE", "true", "false");
    }
    (config, url.as_ref().map_or(PATH, Url::path).to_owned())
}

/// The variable for traces, or else that for all signals. Its value is never logged: it may be a secret.
fn read<T>(
    env: Variables<'_>,
    name: &str,
    expected: &str,
    parse: impl Fn(&str) -> Option<T>,
) -> Option<T> {
    let names = [format!("{PREFIX}TRACES_{name}"), format!("{PREFIX}{name}")];
    let (variable, text) = names.iter().find_map(|name| Some((name, env(name)?)))?;
    let value = parse(text.trim());
    if value.is_none() {
        warn!(
            component = "tracing",
            variable, expected, "ignoring an environment variable with an unexpected value"
        );
    }
    value
}

/// The URL for traces, if it is at the configured endpoint: that of another collector must not turn TLS off for this one.
fn collector(endpoint: &str, env: Variables<'_>) -> Option<Url> {
    let is_base = env(&format!("{PREFIX}TRACES_ENDPOINT")).is_none();
    read(env, "ENDPOINT", "a URL with the same host and port as tracing.endpoint", |text| {
        let mut url = Url::parse(text).ok()?;
        if is_base {
            url.set_path(&format!("{}{PATH}", url.path().trim_end_matches('/')));
        }
        let configured = Url::parse(&format!("{}://{endpoint}", url.scheme())).ok()?;
        (url.origin() == configured.origin()).then_some(url)
    })
}

fn headers(text: &str) -> Option<Vec<(String, Vec<Source>)>> {
    let header = |pair: &str| {
        let (name, value) = pair.split_once('=')?;
        let name = http::HeaderName::try_from(name.trim()).ok()?;
        let value = percent_decode_str(value.trim()).decode_utf8().ok()?;
        http::HeaderValue::from_str(&value).ok()?;
        Some((name.to_string(), vec![Source::Inline(Secret::new(value))]))
    };
    text.split(',').filter(|pair| !pair.trim().is_empty()).map(header).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::Features;

    fn with(keys: &str, variables: &[(&str, &str)]) -> (Tracing, String) {
        let text = format!(
            "route: {{receiver: a}}\nreceivers: [{{name: a}}]\ntracing: {{endpoint: 'otel:4318', {keys}}}"
        );
        let config = crate::config::check(&text, "am.yml", Features::default()).unwrap();
        let env = |name: &str| {
            let found = variables.iter().find(|(end, _)| name.strip_prefix(PREFIX) == Some(end));
            found.map(|(_, value)| (*value).to_owned())
        };
        completed(config.tracing.as_ref().unwrap(), &env)
    }

    #[test]
    fn the_file_outweighs_variables_for_traces_and_they_the_others() {
        let both = [("TIMEOUT", "1000"), ("TRACES_TIMEOUT", "2000")];
        assert_eq!(with("", &both[..1]).0.timeout.as_secs(), 1);
        assert_eq!(with("", &both).0.timeout.as_secs(), 2);
        assert_eq!(with("timeout: 3s", &both).0.timeout.as_secs(), 3);
        assert!(with("", &[("TIMEOUT", "soon")]).0.timeout.is_zero());
        assert!(with("", &[("INSECURE", "True")]).0.insecure);
        assert!(!with("tls_config: {ca_file: ca.pem}", &[("INSECURE", "true")]).0.insecure);
        let (config, _) = with("", &[("CERTIFICATE", "ca.pem")]);
        std::assert_matches!(config.tls.ca, Source::File(path) if path.ends_with("ca.pem"));
    }

    #[test]
    fn only_a_url_of_the_same_collector_sets_scheme_and_path() {
        for (variable, expected) in [
            (("ENDPOINT", "http://otel:4318"), (true, "/v1/traces")),
            (("ENDPOINT", "https://otel:4318/otlp/"), (false, "/otlp/v1/traces")),
            (("TRACES_ENDPOINT", "https://otel:4318/spans"), (false, "/spans")),
            (("ENDPOINT", "http://other:4318/otlp"), (false, "/v1/traces")),
        ] {
            let (config, path) = with("", &[variable]);
            assert_eq!((config.insecure, &*path), expected, "{variable:?}");
        }
    }
}
