//! An HTTP server on a connection in memory.

use std::io;

use bytes::Bytes;
use http::Response;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio_util::sync::CancellationToken;

use crate::client::Wire;

/// Opens a connection that lasts until `reset`. `respond` gets the path and body of each request;
/// its future is dropped if the connection ends first.
pub(crate) fn connect<F>(
    reset: CancellationToken,
    respond: impl Fn(String, Bytes) -> F + Clone + Send + 'static,
) -> Wire
where
    F: Future<Output = Response<()>> + Send + 'static,
{
    let service = service_fn(move |request: http::Request<Incoming>| {
        let respond = respond.clone();
        async move {
            let path = request.uri().path().to_owned();
            let body = request.into_body().collect().await.map_err(io::Error::other)?;
            let response = respond(path, body.to_bytes()).await;
            io::Result::Ok(response.map(|()| Full::<Bytes>::default()))
        }
    });

    let (client, server) = tokio::io::duplex(64 * 1024);
    let connection = http1::Builder::new().serve_connection(TokioIo::new(server), service);
    tokio::spawn(async move {
        tokio::select! {
            biased;
            () = reset.cancelled() => {}
            // A client may close its connection at any time.
            _ = connection => {}
        }
    });
    Box::new(client)
}
