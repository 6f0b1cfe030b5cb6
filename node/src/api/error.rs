//! Errors of the API, with upstream's codes, messages and JSON.

use http::{HeaderValue, Response, StatusCode, header};
use serde::Serialize;
use tocsin_go::json;
use tocsin_service::web::{Body, BodyError};

/// An error answer. The text is for the client; a cause that it should not see is logged where the error is made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ApiError {
    /// API v2, refused by the framework of upstream, before its handler: `{"code":N,"message":"..."}`.
    Framework {
        /// From 600 on the status is 422.
        code: u16,
        /// For the client.
        message: String,
        /// Value of `Allow`, for 405.
        allow: Option<String>,
    },
    /// API v2, refused by the handler: a JSON string.
    Said {
        /// Status of the answer.
        status: StatusCode,
        /// For the client.
        text: String,
    },
    /// API v2, without a body.
    Bare(StatusCode),
    /// Outside of the API: plain text, as Go's `http.Error` sends it.
    Plain {
        /// Status of the answer.
        status: StatusCode,
        /// For the client, with the line break at its end.
        text: String,
    },
    /// API v1, `bad_data`.
    BadData(String),
    /// API v1, `forbidden`.
    Forbidden(String),
}

impl ApiError {
    /// A status of 400 with a JSON string.
    pub(super) fn bad(text: impl Into<String>) -> Self {
        Self::Said { status: StatusCode::BAD_REQUEST, text: text.into() }
    }

    /// An error of the framework of API v2.
    pub(crate) fn framework(code: u16, message: impl Into<String>) -> Self {
        Self::Framework { code, message: message.into(), allow: None }
    }

    /// A body of API v2 that is not the expected JSON.
    pub(super) fn parsing(body: &str, error: &serde_json::Error) -> Self {
        Self::framework(400, format!("parsing {body} body from \"\" failed, because {error}"))
    }

    /// A missing field of API v2.
    pub(super) fn required(field: &str) -> Self {
        Self::framework(602, format!("{field} in body is required"))
    }

    /// Go's answer for an unknown path.
    pub(crate) fn not_found() -> Self {
        let text = "404 page not found\n".to_owned();
        Self::Plain { status: StatusCode::NOT_FOUND, text }
    }

    /// A body that could not be read.
    pub(super) fn body(error: &BodyError) -> Self {
        Self::Plain { status: error.status(), text: format!("{error}\n") }
    }

    /// Too many alerts in one request.
    pub(super) fn too_many(most: usize) -> Self {
        let text =
            format!("more than {most} alerts in one request: split them across several requests\n");
        Self::Plain { status: StatusCode::PAYLOAD_TOO_LARGE, text }
    }

    pub(crate) fn response(self) -> Response<Body> {
        match self {
            Self::Framework { code, message, allow } => {
                let status = if code < 600 { code } else { 422 };
                let status =
                    StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
                let body = format!("{{\"code\":{code},\"message\":{}}}", json::string(&message));
                let mut response = json_response(status, body);
                if let Some(allow) = allow.and_then(|allow| HeaderValue::try_from(allow).ok()) {
                    response.headers_mut().insert(header::ALLOW, allow);
                }
                response
            }
            Self::Said { status, text } => json_response(status, json::string(&text) + "\n"),
            Self::Bare(status) => {
                let mut response = Response::new(Body::empty());
                *response.status_mut() = status;
                response
            }
            Self::Plain { status, text } => plain_response(status, text),
            Self::BadData(text) => v1_response(StatusCode::BAD_REQUEST, "bad_data", &text),
            Self::Forbidden(text) => v1_response(StatusCode::FORBIDDEN, "forbidden", &text),
        }
    }
}

fn v1_response(status: StatusCode, kind: &str, text: &str) -> Response<Body> {
    let text = json::string(text);
    let body = format!("{{\"status\":\"error\",\"errorType\":\"{kind}\",\"error\":{text}}}");
    json_response(status, body)
}

/// Status 200 with this value, as Go's encoder writes it.
pub(super) fn value_response(value: &impl Serialize) -> Response<Body> {
    let mut body = Vec::new();
    json::push_value(&mut body, value);
    body.push(b'\n');

    json_response(StatusCode::OK, body)
}

pub(super) fn json_response(status: StatusCode, body: impl Into<bytes::Bytes>) -> Response<Body> {
    let mut response = Response::new(Body::full(body));
    *response.status_mut() = status;
    let json = HeaderValue::from_static("application/json");
    response.headers_mut().insert(header::CONTENT_TYPE, json);
    response
}

/// An answer of plain text, which browsers must not interpret as anything else.
pub(crate) fn plain_response(status: StatusCode, text: impl Into<bytes::Bytes>) -> Response<Body> {
    let mut response = Response::new(Body::full(text));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

/// Asks for credentials of an authentication scheme.
pub(crate) fn unauthorized(scheme: &'static str, text: String) -> Response<Body> {
    let mut response = plain_response(StatusCode::UNAUTHORIZED, text);
    response.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static(scheme));
    response
}
