//! The findings as banners above every page. All nodes show the same ones, since a balancer takes
//! each request to another node.

use tocsin_service::health::{Code, Finding, Severity, relay};

use super::link;
use super::when::When;

/// Findings about undelivered notifications, which come before all others.
const UNDELIVERED: [Code; 3] =
    [Code::ReceiverFailing, Code::NotificationsLost, Code::NotificationsLate];

pub(crate) struct Banner {
    pub(crate) finding: Finding,
    /// The CSS class: `bad` or `odd`.
    pub(crate) kind: &'static str,
    pub(crate) since: Option<When>,
    /// Link to the page with details.
    pub(crate) to: String,
}

/// Any website can cause the note about a refused origin, so only the status page has that note.
pub(crate) fn banners(mut findings: Vec<Finding>, is_status_page: bool) -> Vec<Banner> {
    findings.retain(|finding| is_status_page || !finding.is(Code::OriginRefused));

    let banner = |finding: Finding| Banner {
        kind: if finding.severity == Severity::Error { "bad" } else { "odd" },
        since: finding.since.as_ref().and_then(|since| since.parse().ok()).map(When::moment),
        to: details(&finding),
        finding,
    };

    findings.sort_by_key(|finding| !UNDELIVERED.iter().any(|code| finding.is(*code)));
    findings.into_iter().map(banner).collect()
}

fn details(finding: &Finding) -> String {
    if finding.is(Code::ReloadFailed) && !relay::is_relayed(finding) {
        return "config".to_owned();
    }
    if !finding.is(Code::ReceiverFailing) {
        return "status".to_owned();
    }

    match &*finding.subject {
        "" => "routes#h-rec".to_owned(),
        receiver => format!("history{}", link::query([("receiver", receiver)])),
    }
}
