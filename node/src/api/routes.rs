//! What a table of routes is made of: the API and the pages have one each.

use http::Method;
use tocsin_core::rights::Role;

/// A path that is served.
pub(crate) struct Endpoint {
    /// In metrics and traces, as upstream has it where it serves the same.
    pub(crate) name: &'static str,
    /// In alphabetical order.
    pub(crate) methods: &'static [Method],
    /// The role that a method needs; `None` lets anybody in.
    pub(crate) roles: fn(&Method) -> Option<Role>,
}

impl Endpoint {
    pub(crate) fn role(&self, method: &Method) -> Option<Role> {
        (self.roles)(method)
    }

    /// The header `Allow` as upstream writes it: API v2 without OPTIONS and without spaces.
    pub(crate) fn allow(&self) -> String {
        let mut names: Vec<&str> = self.methods.iter().map(Method::as_str).collect();
        if self.name.starts_with("/api/v2/") {
            return names.join(",");
        }
        names.push("OPTIONS");
        names.sort_unstable();
        names.join(", ")
    }
}

/// Makes of one table the functions `endpoint`, which finds what is served at a path, and `answer`, which answers a request.
/// A path is cut at its slashes; a name in the place of a part stands for any text.
/// Each method names the [`Role`] that it needs, or `Anybody`.
macro_rules! routes {
    (@role Anybody) => { None };
    (@role $role:ident) => { Some(tocsin_core::rights::Role::$role) };
    (|$app:ident, $request:ident, $body:ident| $(
        $name:literal: $path:pat => { $($($method:ident)|+ : $role:ident => $answer:expr,)+ }
    )+) => {
        /// Names and paths.
        #[cfg(test)]
        pub(crate) const ROUTES: &[(&str, &str)] = &[$(($name, stringify!($path))),+];

        /// The endpoint of a path, cut at its slashes.
        #[expect(unused_variables, reason = "names in paths are for `answer`")]
        pub(crate) fn endpoint(path: &[&str]) -> Option<$crate::api::Endpoint> {
            match path {
                $($path => Some($crate::api::Endpoint {
                    name: $name,
                    methods: &[$($(http::Method::$method),+),+],
                    roles: |method| match *method {
                        $($(http::Method::$method)|+ => $crate::api::routes!(@role $role),)+
                        // Other methods reach no handler, and only learn the allowed methods.
                        _ => None,
                    },
                }),)+
                _ => None,
            }
        }

        /// Answers a request for a path and a method that [`endpoint`] knows.
        pub(crate) async fn answer(
            $app: &std::sync::Arc<$crate::app::App>,
            $request: &$crate::app::HttpRequest<'_>,
            $body: hyper::body::Incoming,
        ) -> Result<http::Response<tocsin_service::web::Body>, $crate::api::ApiError> {
            match $request.path {
                $($path => match *$request.method {
                    // In a box: otherwise every request would copy the room for the largest handler about.
                    $($(http::Method::$method)|+ => Box::pin(async { $answer }).await,)+
                    _ => Err($crate::api::ApiError::not_found()),
                },)+
                _ => Err($crate::api::ApiError::not_found()),
            }
        }
    };
}
pub(crate) use routes;
