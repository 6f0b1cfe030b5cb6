//! Advice about settings that may be right. Unlike a warning, advice does not fail `--strict`.

use tocsin_service::clock::{Clock as _, SystemClock};

use super::{Config, aliases};
use crate::config_reader::Warning;
use crate::message::Templates;
use crate::notify::{Settings, SmtpAccounts};

impl Config {
    /// Likely slips, and advice for the receivers in use. Only a node knows `accounts`.
    #[must_use]
    pub fn advice(&self, templates: &Templates, accounts: Option<&SmtpAccounts>) -> Vec<Warning> {
        let mut advice = self.slips.clone();

        for receiver in self.receivers_in_use() {
            let templates = templates.of_receiver(&receiver.name);
            for integration in &receiver.integrations {
                let Settings::Email(email) = &integration.config else { continue };
                let mut add =
                    |message, hint| advice.push(self.warning(&integration.place, message, hint));

                if email.hides_text(templates) {
                    add(
                        "most mail programs will show the built-in HTML instead of `text`",
                        "add `html: ''` to send only the text",
                    );
                }
                if email.lacks_oauth2(accounts) {
                    add(
                        "Microsoft 365 disables SMTP passwords by default from the end of 2026",
                        "use OAuth2: list the user in --receivers.smtp-oauth2-file",
                    );
                }
            }
        }

        for (integration, first) in aliases::merged(self, SystemClock.now()) {
            let message = format!(
                "Opsgenie ignores this `priority` and these `tags` while an alert of receiver \
                 {first} is open, because the two routes share an alias"
            );
            let hint = "to open separate alerts, add a matcher that only this route has, such as \
                        `alertname=~\".+\"`";
            advice.push(self.warning(&integration.place, &message, hint));
        }
        advice
    }
}
