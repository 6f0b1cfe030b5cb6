//! `/login`: makes a browser ask for a password where anonymous visitors may view the pages.

use http::Response;
use tocsin_service::web::Body;

use crate::api::unauthorized;
use crate::app::HttpRequest;
use crate::ui::parts::frame::see_other;

pub(crate) fn page(request: &HttpRequest<'_>) -> Response<Body> {
    if request.can_log_in() {
        return unauthorized("Basic", "Unauthorized: log in as a user of web.yml\n".to_owned());
    }
    see_other("alerts")
}
