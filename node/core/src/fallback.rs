//! Which receiver is notified when another one fails: the values of `--notify.fallback`.

use std::fmt;
use std::str::FromStr;

/// One value of the flag.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FallbackRule {
    /// `None` for `*`: every receiver without a rule of its own.
    pub receiver: Option<String>,
    /// `None` opts the receiver out.
    pub fallback: Option<String>,
}

impl FromStr for FallbackRule {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (receiver, fallback) =
            text.split_once('=').filter(|(receiver, _)| !receiver.is_empty()).ok_or(
                "expected RECEIVER=OTHER, *=OTHER for all receivers, or RECEIVER= for no fallback",
            )?;
        if receiver == fallback {
            return Err("a receiver cannot be its own fallback");
        }

        Ok(Self {
            receiver: (receiver != "*").then(|| receiver.to_owned()),
            fallback: (!fallback.is_empty()).then(|| fallback.to_owned()),
        })
    }
}

impl fmt::Display for FallbackRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let receiver = self.receiver.as_deref().unwrap_or("*");
        write!(f, "{receiver}={}", self.fallback.as_deref().unwrap_or_default())
    }
}

/// The fallback of a receiver. Of several rules for one name, the last one counts.
#[must_use]
pub fn fallback_of<'a>(rules: &'a [FallbackRule], receiver: &str) -> Option<&'a str> {
    let rule_for = |name| rules.iter().rfind(|rule| rule.receiver.as_deref() == name);
    let rule = rule_for(Some(receiver)).or_else(|| rule_for(None))?;
    rule.fallback.as_deref().filter(|fallback| *fallback != receiver)
}

/// Whether a rule names the receiver as a fallback.
#[must_use]
pub fn is_fallback(rules: &[FallbackRule], receiver: &str) -> bool {
    rules.iter().any(|rule| rule.fallback.as_deref() == Some(receiver))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_for_a_name_overrides_the_rule_for_all() {
        let rules = ["db=chat", "db=sms", "watchdog=", "*=mail"].map(|text| text.parse().unwrap());
        let found = ["db", "watchdog", "web", "mail"].map(|name| fallback_of(&rules, name));
        assert_eq!(found, [Some("sms"), None, Some("mail"), None]);
    }

    #[test]
    fn a_rule_needs_a_receiver_and_another_fallback() {
        for text in ["", "mail", "=mail", "mail=mail"] {
            assert!(text.parse::<FallbackRule>().is_err(), "{text}");
        }
    }
}
