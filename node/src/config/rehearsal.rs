//! The rehearsal of a configuration that no node runs.
//!
//! A rehearsal fails only if the request would fail for every firing alert. A destination from a
//! label passes, and so does a template error under a condition that real alerts can change.

use std::sync::Arc;

use futures_util::FutureExt as _;
use tocsin_core::fallback::is_fallback;
use tocsin_service::clock::SystemClock;
use tocsin_service::mistake::{Code, Mistake};

use super::Config;
use crate::config_reader::Warning;
use crate::message::Templates;
use crate::notify::{Notifier, NotifierEnv, Purpose, Receiver};

impl Config {
    /// The receivers that a route or a fallback names.
    pub(crate) fn receivers_in_use(&self) -> impl Iterator<Item = &Receiver> {
        self.receivers.iter().filter(|receiver| {
            self.routes.leads_to(&receiver.name) || is_fallback(&self.fallbacks, &receiver.name)
        })
    }

    /// Whether anybody can be notified.
    pub(crate) fn has_integration(&self) -> bool {
        let mut integrated = self.receivers.iter().filter(|one| !one.integrations.is_empty());
        integrated.any(|receiver| self.routes.leads_to(&receiver.name))
    }

    /// A warning for each integration whose request cannot be built. Opens no file, and leaves
    /// errors of templates to [`Config::try_out`].
    #[must_use]
    pub fn rehearse(&self, templates: &Templates) -> Vec<Warning> {
        let templates = Arc::new(templates.clone());
        let url = "http://localhost:9093".into();
        let env = NotifierEnv {
            purpose: Purpose::Check,
            variables: Arc::clone(&self.expanded),
            ..NotifierEnv::new(templates, Arc::new(SystemClock), url, Arc::default())
        };

        let mut warnings = Vec::new();
        for receiver in self.receivers_in_use() {
            for integration in &receiver.integrations {
                // Without files, nothing waits.
                let notifier = Notifier::build(&receiver.name, integration, &env).ok();
                let objection = notifier.and_then(|one| one.rehearse().now_or_never()?.err());

                warnings.extend(objection.map(|cause| self.objection(&integration.place, &cause)));
            }
        }
        warnings
    }

    /// The warning about an integration whose rehearsal has failed.
    pub(crate) fn objection(&self, place: &Mistake, cause: &str) -> Warning {
        let place = place.clone().with_code(Code::ReceiverUnusable);
        self.warning(
            &place,
            &format!("no notification will be sent: {cause}"),
            "correct that setting",
        )
    }
}
