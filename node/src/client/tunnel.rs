//! Tunnels through an HTTP proxy. Unlike hyper-util's tunnel, a refusal names the proxy's status.

use bytes::Bytes;
use http::HeaderMap;
use http::header::HOST;
use http_body_util::Empty;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;

use super::{BoxError, HEADERS_MAX, Wire};

/// Sends `CONNECT` for `target`, a host with its port.
/// # Errors
/// When the connection fails or the proxy refuses.
pub(super) async fn open(proxy: Wire, target: &str, headers: HeaderMap) -> Result<Wire, BoxError> {
    let mut request = http::Request::connect(target).body(Empty::<Bytes>::new())?;
    request.headers_mut().insert(HOST, target.parse()?);
    request.headers_mut().extend(headers);

    let (mut sender, connection) = http1::Builder::new()
        .title_case_headers(true)
        .allow_obsolete_multiline_headers_in_responses(true)
        .ignore_invalid_headers_in_responses(true)
        .max_headers(HEADERS_MAX)
        .handshake(TokioIo::new(proxy))
        .await?;

    let exchange = async {
        let response = sender.send_request(request).await?;
        if !response.status().is_success() {
            return Err(BoxError::from(format!("CONNECT refused: {}", response.status())));
        }
        Ok(hyper::upgrade::on(response).await?)
    };
    let drive = async {
        // A failure of the connection also fails the exchange.
        let _ = connection.with_upgrades().await;
        Ok(())
    };

    let (tunnel, ()) = tokio::try_join!(exchange, drive)?;
    Ok(Box::new(TokioIo::new(tunnel)))
}
