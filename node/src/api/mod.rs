//! The HTTP API of the node: API v2, API v1 and operations, as one table of routes. All state is the engine's.

mod acknowledgements;
mod alerts;
mod arrival;
mod cluster;
mod deliveries;
mod error;
mod export;
mod filter;
mod groups;
mod health;
mod history;
mod list;
mod ops;
mod original;
pub(crate) mod outages;
mod outside;
pub mod posted;
mod preview;
mod receivers;
mod reload;
mod routes;
pub mod shapes;
mod silences;
mod status;
mod times;
mod uri;
mod v1;
mod wire;

pub(crate) use alerts::{LimitReached, alerts_json};
pub(crate) use error::{ApiError, plain_response, unauthorized};
pub use export::exported_silences;
pub(crate) use history::export_report;
pub use original::for_all_versions;
pub(crate) use outside::{alerts_of, link_and_moment, silence_input, silence_of};
pub(crate) use routes::{Endpoint, routes};
pub(crate) use silences::status_of;
pub(crate) use v1::{finish as finish_v1, gone as v1_gone};

routes! { |app, request, body|
    "/api/v2/status": ["api", "v2", "status"] => { GET: Viewer => Ok(status::v2(app)), }
    "/api/v2/status/ha": ["api", "v2", "status", "ha"] => { GET: Viewer => Ok(status::ha(app)), }
    "/api/v2/status/health": ["api", "v2", "status", "health"] => {
        GET: Viewer => Ok(health::get(app, request)),
    }
    "/api/v2/openapi.json": ["api", "v2", "openapi.json"] => {
        GET: Viewer => Ok(status::openapi()),
    }
    "/api/v2/receivers": ["api", "v2", "receivers"] => {
        GET: Viewer => receivers::list(app, request.query),
    }
    "/api/v2/receivers/test": ["api", "v2", "receivers", first, rest @ .., "test"] => {
        POST: Admin => receivers::test(app, request, &[&[*first], rest].concat().join("/")).await,
    }
    "/api/v2/alerts": ["api", "v2", "alerts"] => {
        GET: Viewer => alerts::list(app, request.query)
            .map(|list| filter::with_warning(request.query, list)),
        POST: Sender => alerts::post(app, request, body).await,
    }
    "/api/v2/alerts/groups": ["api", "v2", "alerts", "groups"] => {
        GET: Viewer => groups::list(app, request.query).await
            .map(|list| filter::with_warning(request.query, list)),
    }
    "/api/v2/alerts/preview": ["api", "v2", "alerts", "preview"] => {
        GET: Viewer => preview::get(app, request.query),
    }
    "/api/v2/alerts/deliveries": ["api", "v2", "alerts", "deliveries"] => {
        GET: Viewer => deliveries::list(app, request.query),
    }
    "/api/v2/alerts/upcoming": ["api", "v2", "alerts", "upcoming"] => {
        GET: Viewer => alerts::upcoming(app, request.query),
    }
    "/api/v2/acknowledgements": ["api", "v2", "acknowledgements"] => {
        DELETE: Responder => acknowledgements::withdraw(app, request).await,
        GET: Viewer => acknowledgements::list(app, request.query),
        POST: Responder => acknowledgements::post(app, request, body).await,
    }
    "/api/v2/history": ["api", "v2", "history"] => {
        GET: Viewer => history::list(app, request.query),
    }
    "/api/v2/history/alerts": ["api", "v2", "history", "alerts"] => {
        GET: Viewer => history::alerts(app, request.query),
    }
    "/api/v2/history/log": ["api", "v2", "history", "log"] => {
        GET: Viewer => Ok(history::log(app)),
    }
    "/api/v2/history/outages": ["api", "v2", "history", "outages"] => {
        GET: Viewer => outages::list(app, request.query).await,
    }
    "/api/v2/history/report": ["api", "v2", "history", "report"] => {
        GET: Viewer => history::report(app, request.query),
    }
    "/api/v2/reload": ["api", "v2", "reload"] => {
        POST: Admin => Ok(reload::all(app, request).await),
    }
    "/api/v2/cluster/credentials": ["api", "v2", "cluster", "credentials"] => {
        GET: Viewer => Ok(cluster::credentials(app)),
    }
    "/api/v2/cluster/forget": ["api", "v2", "cluster", "forget"] => {
        POST: Admin => cluster::forget(app, request).await,
    }
    "/api/v2/silences": ["api", "v2", "silences"] => {
        GET: Viewer => silences::list(app, request.query, request.now),
        POST: Responder => silences::post(app, request, body).await,
    }
    "/api/v2/silence/{silenceID}": ["api", "v2", "silence", id] => {
        DELETE: Responder => silences::expire(app, request, id).await,
        GET: Viewer => silences::get(app, id, request.now),
    }

    "/status": ["api", "v1", "status"] => { GET: Viewer => Ok(v1::status(app)), }
    "/receivers": ["api", "v1", "receivers"] => { GET: Viewer => Ok(v1::receivers(app)), }
    "/alerts": ["api", "v1", "alerts"] => {
        GET: Viewer => v1::alerts(app, request.query),
        POST: Sender => v1::post_alerts(app, request, body).await,
    }
    "/silences": ["api", "v1", "silences"] => {
        GET: Viewer => v1::silences(app, request.query, request.now),
        POST: Responder => v1::post_silence(app, request, body).await,
    }
    "/silence/:sid": ["api", "v1", "silence", id] => {
        DELETE: Responder => v1::expire(app, request, id).await,
        GET: Viewer => v1::silence(app, id, request.now),
    }

    "/-/healthy": ["-", "healthy"] => { GET | HEAD: Anybody => Ok(ops::healthy(app)), }
    "/-/ready": ["-", "ready"] => { GET | HEAD: Anybody => Ok(ops::ready(app)), }
    "/-/reload": ["-", "reload"] => { POST: Admin => ops::reload(app, request).await, }
    "/metrics": ["metrics"] => { GET: Viewer => Ok(ops::metrics(app, request)), }
    "/debug/*subpath": ["debug", "pprof"] => {
        GET: Viewer => Ok(ops::pprof()),
        POST: Admin => Ok(ops::pprof()),
    }
}

#[cfg(test)]
mod tests {
    use http::Method;
    use serde_json::Value;

    use super::*;

    /// The document and the table of routes agree.
    #[test]
    fn document_has_every_path_and_method_of_api_v2() {
        let document: Value = serde_json::from_str(include_str!("openapi.json")).unwrap();
        let paths = document["paths"].as_object().unwrap();
        for (path, operations) in paths {
            let full = format!("api/v2{}", path.replace("{silenceID}", "x").replace("{name}", "x"));
            let parts: Vec<&str> = full.split('/').collect();
            let endpoint = endpoint(&parts).unwrap_or_else(|| panic!("{path} is not served"));
            let listed = operations.as_object().unwrap().keys().filter(|key| *key != "parameters");
            let mut listed: Vec<String> = listed.map(|method| method.to_uppercase()).collect();
            listed.sort_unstable();
            let mut served: Vec<&str> = endpoint.methods.iter().map(Method::as_str).collect();
            served.sort_unstable();
            assert_eq!(listed, served, "{path}");
        }
        assert_eq!(paths.len(), 22);
    }

    #[test]
    fn every_route_of_api_v2_is_in_the_document() {
        let document: Value = serde_json::from_str(include_str!("openapi.json")).unwrap();
        let parts = |path: &str| -> Vec<String> {
            let parts = path.split('/').skip(1);
            parts.map(|part| if part.starts_with('{') { "_" } else { part }.to_owned()).collect()
        };
        let listed: Vec<_> =
            document["paths"].as_object().unwrap().keys().map(|path| parts(path)).collect();
        let of_v2 = |(_, path): &&(_, &'static str)| path.starts_with(r#"["api", "v2""#);
        for (name, path) in ROUTES.iter().filter(of_v2) {
            let path = path.trim_matches(['[', ']']).split(", ").skip(2);
            // A team's receiver has a slash in its name.
            let path = path.filter(|part| *part != "rest @ ..");
            let path: Vec<&str> = path
                .map(|part| part.strip_prefix('"').map_or("_", |part| &part[..part.len() - 1]))
                .collect();
            assert!(listed.iter().any(|one| *one == path), "{name} is not in openapi.json");
        }
    }
}
