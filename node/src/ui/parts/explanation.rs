//! The sentences that say whether a receiver was notified of a group or an alert, why not, and when it will be.

use super::when::When;

/// A text and the time with which it ends, without the full stop.
pub(crate) struct Sentence {
    pub(crate) text: String,
    pub(crate) at: Option<When>,
}

fn say(text: impl Into<String>, at: Option<When>) -> Sentence {
    Sentence { text: text.into(), at }
}

/// What holds for all alerts of a group.
#[derive(Default)]
pub(crate) struct GroupFacts {
    pub(crate) receiver: String,
    pub(crate) has_integrations: bool,
    /// Such as `outside office-hours`, and until when, unless that is far away.
    pub(crate) muted: Option<(String, Option<When>)>,
    /// An integration that fails, and since when.
    pub(crate) failing: Option<(String, When)>,
    /// The next notification if nothing changes; `None` before the first one.
    pub(crate) repeat: Option<When>,
}

/// What holds for one alert of the group.
#[derive(Default)]
pub(crate) struct AlertFacts {
    /// When the receiver was notified that it fires.
    pub(crate) notified: Option<When>,
    /// The name of the fallback, if there still is one, and when a fallback was notified.
    pub(crate) fallback: Option<(Option<Box<str>>, When)>,
    /// When it will be for the first time.
    pub(crate) upcoming: Option<When>,
    pub(crate) is_acknowledged: bool,
    /// The end of its last silence.
    pub(crate) silenced_until: Option<When>,
    pub(crate) is_inhibited: bool,
}

impl GroupFacts {
    /// The kind of the group's state, and its sentences. `is_suppressed`: all its alerts are.
    pub(crate) fn of_group(&self, is_suppressed: bool) -> (&'static str, Vec<Sentence>) {
        if is_suppressed && self.has_integrations {
            return (
                "held",
                vec![say(
                    "Every alert is acknowledged, silenced or inhibited, so nobody is notified now",
                    None,
                )],
            );
        }
        self.obstacle().unwrap_or_else(|| match self.repeat {
            None => (
                "waiting",
                vec![say("Not notified yet: the group is waiting for more alerts to join", None)],
            ),
            Some(_) => ("notified", Vec::new()),
        })
    }

    /// As [`GroupFacts::of_group`], for one of its alerts.
    pub(crate) fn of_alert(&self, alert: &AlertFacts) -> (&'static str, Vec<Sentence>) {
        if !self.has_integrations {
            return self.of_group(false);
        }
        let receiver = &self.receiver;
        let (was, again) =
            if alert.notified.is_some() { ("was", " again") } else { ("was not", "") };
        let held = |why: &str, end: &str, at| {
            ("held", vec![say(format!("{why}, so {receiver} is not notified{again}{end}"), at)])
        };
        let (kind, mut sentences) = if alert.is_inhibited {
            held("This alert is inhibited", "", None)
        } else if alert.silenced_until.is_some() {
            held("This alert is silenced", " before", alert.silenced_until)
        } else if alert.is_acknowledged {
            held("This alert is acknowledged", "", None)
        } else {
            self.obstacle().unwrap_or_else(|| match (alert.notified, alert.upcoming, self.repeat) {
                (Some(_), None, Some(repeat)) => {
                    ("notified", vec![say("It is notified again", Some(repeat))])
                }
                (_, Some(at), _) => ("waiting", vec![say("It will be notified", Some(at))]),
                _ => ("waiting", Vec::new()),
            })
        };
        sentences.insert(
            0,
            say(format!("Receiver {receiver} {was} notified of this alert"), alert.notified),
        );
        if let Some((name, at)) = &alert.fallback {
            let name = name.as_ref().map(|name| format!(" {name}")).unwrap_or_default();
            sentences.insert(1, say(format!("Its fallback{name} was notified"), Some(*at)));
        }
        (kind, sentences)
    }

    /// What keeps every notification of the group from arriving.
    fn obstacle(&self) -> Option<(&'static str, Vec<Sentence>)> {
        if !self.has_integrations {
            let text =
                format!("Receiver “{}” has no integrations: nobody is notified", self.receiver);
            return Some(("held", vec![say(text, None)]));
        }
        if let Some((why, opens)) = &self.muted {
            let next = if opens.is_some() {
                "Notifies from"
            } else {
                "Notifies nobody for more than a week"
            };
            return Some(("held", vec![say(format!("Muted {why}"), None), say(next, *opens)]));
        }
        let (integration, since) = self.failing.as_ref()?;
        Some((
            "trouble",
            vec![say(
                format!("Notifications by {integration} have been failing since"),
                Some(*since),
            )],
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(group: &GroupFacts, alert: &AlertFacts, expected: &str) {
        let shown =
            |one: &Sentence| format!("{}{}.", one.text, if one.at.is_some() { " T" } else { "" });
        assert_eq!(
            group.of_alert(alert).1.iter().map(shown).collect::<Vec<_>>().join(" "),
            expected
        );
    }

    #[test]
    fn sentences_are_about_the_alert_and_say_when() {
        let at = Some(When::moment(jiff::Timestamp::UNIX_EPOCH));
        let ops = || GroupFacts {
            receiver: "ops".into(),
            has_integrations: true,
            repeat: at,
            ..GroupFacts::default()
        };
        let (new, known) =
            (AlertFacts::default, || AlertFacts { notified: at, ..AlertFacts::default() });
        let (was, not) = (
            "Receiver ops was notified of this alert T.",
            "Receiver ops was not notified of this alert.",
        );
        check(&ops(), &known(), &format!("{was} It is notified again T."));
        check(
            &ops(),
            &AlertFacts { upcoming: at, ..new() },
            &format!("{not} It will be notified T."),
        );
        check(
            &ops(),
            &AlertFacts { is_inhibited: true, ..new() },
            &format!("{not} This alert is inhibited, so ops is not notified."),
        );
        check(
            &ops(),
            &AlertFacts { silenced_until: at, ..known() },
            &format!("{was} This alert is silenced, so ops is not notified again before T."),
        );
        check(
            &ops(),
            &AlertFacts { is_acknowledged: true, ..known() },
            &format!("{was} This alert is acknowledged, so ops is not notified again."),
        );
        let hours =
            |opens| GroupFacts { muted: Some(("outside office-hours".into(), opens)), ..ops() };
        check(&hours(at), &new(), &format!("{not} Muted outside office-hours. Notifies from T."));
        check(
            &hours(None),
            &new(),
            &format!("{not} Muted outside office-hours. Notifies nobody for more than a week."),
        );
        let failing = GroupFacts { failing: at.map(|at| ("slack".into(), at)), ..ops() };
        check(
            &failing,
            &new(),
            &format!("{not} Notifications by slack have been failing since T."),
        );
        let nobody = GroupFacts { receiver: "nobody".into(), ..GroupFacts::default() };
        check(
            &nobody,
            &AlertFacts { is_inhibited: true, ..new() },
            "Receiver “nobody” has no integrations: nobody is notified.",
        );
    }
}
