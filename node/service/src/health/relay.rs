//! The request header in which a balancer tells a node its own findings.
//!
//! Any viewer can send the header, and its content appears in banners. It therefore carries no
//! free text, only known codes and short names: `server_down=n1 reload_failed=`.

use std::net::IpAddr;

use super::{Code, Finding};

/// The name of the header.
pub const HEADER: &str = "tocsin-findings";

const OBSERVER: &str = "the balancer at ";
const FINDINGS_MAX: usize = 16;
const NAME_MAX_BYTES: usize = 64;

/// The header's value for the faults among a balancer's findings.
#[must_use]
pub fn encode(findings: &[Finding]) -> String {
    let faults = findings.iter().filter(|finding| finding.is_fault()).take(FINDINGS_MAX);
    let words = faults.map(|fault| format!("{}={}", fault.code, name(&fault.subject)));
    Vec::from_iter(words).join(" ")
}

/// The findings in a header from `sender`. Unknown codes are skipped.
#[must_use]
pub fn decode(value: &str, sender: IpAddr) -> Vec<Finding> {
    let finding = |word: &str| {
        let (code, subject) = word.split_once('=')?;
        let code = *Code::ALL.iter().find(|known| known.as_str() == code)?;

        let subject = name(subject);
        let summary = match subject {
            // The subject of that finding is a cause, and no server.
            _ if code == Code::PostsRefused => {
                format!("The balancer at {sender} keeps refusing posts of alerts.")
            }
            "" => format!("The balancer at {sender} reports a problem."),
            _ => format!("The balancer at {sender} reports a problem with {subject}."),
        };
        let remedy = "Open the balancer's stats dashboard, or run `tocsin doctor` on its host.";
        let finding = Finding::new(code, subject, &summary, code.meaning(), remedy);
        Some(finding.by(&format!("{OBSERVER}{sender}")))
    };

    value.split(' ').take(FINDINGS_MAX).filter_map(finding).collect()
}

/// Whether the finding came from [`decode`].
#[must_use]
pub fn is_relayed(finding: &Finding) -> bool {
    finding.observed_by.iter().any(|observer| observer.starts_with(OBSERVER))
}

/// The text if it is a plain name or address, otherwise nothing.
fn name(text: &str) -> &str {
    let is_plain =
        text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-:[]".contains(&byte));
    if is_plain && text.len() <= NAME_MAX_BYTES { text } else { "" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_codes_and_plain_names_pass() {
        let sender = [10, 0, 0, 1].into();
        let findings = decode("server_down=n1 later=x junk check_path=http://a/b", sender);

        assert_eq!(encode(&findings), "server_down=n1 check_path=");
        assert!(findings.iter().all(is_relayed));
        assert_eq!(decode(&"server_down=n1 ".repeat(99), sender).len(), FINDINGS_MAX);
    }

    #[test]
    fn a_summary_names_a_server_but_no_cause() {
        let findings = decode("server_down=n1 posts_refused=unavailable", [10, 0, 0, 1].into());

        assert!(findings[0].summary.ends_with("reports a problem with n1."));
        assert!(findings[1].summary.ends_with("keeps refusing posts of alerts."));
    }
}
