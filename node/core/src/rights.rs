//! Roles, and the alerts and silences that a grant covers. Knows no credentials and no routes.

use crate::label::{Labels, Lookup};
use crate::matcher::{MatchOp, Matchers};
use crate::silence::Silence;

/// A set of permitted actions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Posts alerts.
    Sender,
    /// Reads pages, API and metrics.
    Viewer,
    /// Views, silences and acknowledges.
    Responder,
    /// Does everything.
    Admin,
}

impl Role {
    /// All roles.
    pub const ALL: [Self; 4] = [Self::Sender, Self::Viewer, Self::Responder, Self::Admin];

    /// The name in the access file.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Sender => "sender",
            Self::Viewer => "viewer",
            Self::Responder => "responder",
            Self::Admin => "admin",
        }
    }

    fn includes(self, other: Self) -> bool {
        self == other || matches!((self, other), (Self::Admin, _) | (Self::Responder, Self::Viewer))
    }
}

/// The roles of one identity, each with its scope: the labels that an alert must have.
/// The default permits nothing.
#[derive(Debug, Clone, Default)]
pub struct Rights(Vec<(Role, Labels)>);

impl FromIterator<(Role, Labels)> for Rights {
    fn from_iter<I: IntoIterator<Item = (Role, Labels)>>(grants: I) -> Self {
        Self(grants.into_iter().collect())
    }
}

impl Rights {
    /// One role for all alerts.
    #[must_use]
    pub fn of(role: Role) -> Self {
        Self(vec![(role, Labels::default())])
    }

    /// These rights without any that change something.
    #[must_use]
    pub fn read_only(&self) -> Self {
        if self.has(Role::Viewer) { Self::of(Role::Viewer) } else { Self::default() }
    }

    /// The scopes in which the role is granted; an empty scope covers everything.
    pub fn scopes(&self, role: Role) -> impl Iterator<Item = &Labels> {
        self.0.iter().filter(move |(own, _)| own.includes(role)).map(|(_, scope)| scope)
    }

    /// Whether the role is granted in any scope.
    #[must_use]
    pub fn has(&self, role: Role) -> bool {
        self.scopes(role).next().is_some()
    }

    /// Whether the role is granted for all alerts.
    #[must_use]
    pub fn has_everywhere(&self, role: Role) -> bool {
        self.scopes(role).any(Labels::is_empty)
    }

    /// Whether the role is granted for this alert.
    #[must_use]
    pub fn covers_alert(&self, role: Role, alert: &(impl Lookup + ?Sized)) -> bool {
        self.scopes(role).any(|scope| scope.iter().all(|(name, value)| alert.get(name) == value))
    }

    /// Whether a responder may write this silence, because it can only mute alerts in scope.
    #[must_use]
    pub fn covers_silence(&self, silence: &Silence) -> bool {
        if self.has_everywhere(Role::Responder) {
            return true;
        }

        // With two matchers for one label, an acknowledgement names an alert by only one of them.
        let acknowledged = silence.acknowledged_labels();
        silence.matcher_sets.iter().all(|set| self.covers_matchers(set))
            && acknowledged.is_none_or(|alert| self.covers_alert(Role::Responder, &alert))
    }

    /// Whether the set contains all labels of one of a responder's scopes, each with `=`.
    #[must_use]
    pub fn covers_matchers(&self, set: &Matchers) -> bool {
        let contains = |label: (&str, &str)| {
            set.iter().any(|one| one.op() == MatchOp::Equal && (one.name(), one.value()) == label)
        };
        self.scopes(Role::Responder).any(|scope| scope.iter().all(contains))
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::matcher::{Mode, NameRule, parse_matchers};
    use crate::silence::{SilenceInput, edit};

    fn rights() -> Rights {
        Rights::from_iter([
            (Role::Responder, Labels::from([("team", "db"), ("env", "prod")])),
            (Role::Responder, Labels::from([("team", "ops"), ("env", "test")])),
            (Role::Sender, Labels::from([("team", "web")])),
        ])
    }

    fn acknowledgement(sets: &[&str]) -> Silence {
        let alert = Labels::from([("a", "b")]);
        let input = SilenceInput::acknowledgement(&alert, "ann", "", Timestamp::MAX);
        let edit = edit(input, None, Timestamp::UNIX_EPOCH, NameRule::Utf8, Box::default).unwrap();
        let parse = |text: &&str| parse_matchers(text, Mode::default()).unwrap().value;
        Silence { matcher_sets: sets.iter().map(parse).collect(), ..edit.silence().clone() }
    }

    #[test]
    fn every_set_of_a_silence_needs_all_matchers_of_one_grant() {
        let covers = |sets: &[&str]| {
            let silence = Silence { annotations: Labels::default(), ..acknowledgement(sets) };
            rights().covers_silence(&silence)
        };

        assert!(covers(&["team=db,env=prod,job=~a.*"]));
        assert!(covers(&["team=ops,env=test"]));
        for set in
            ["team=db", "team=db,env=test", "team=~db,env=prod", "team!=db,env=prod", "team=web"]
        {
            assert!(!covers(&[set]), "{set}");
            assert!(!covers(&["team=db,env=prod", set]), "{set}");
        }
    }

    #[test]
    fn a_repeated_label_does_not_acknowledge_an_alert_of_another_team() {
        let silence = acknowledgement(&["env=prod,team=db,team=web"]);

        assert_eq!(silence.acknowledged_labels().unwrap().get("team"), "web");
        assert!(!rights().covers_silence(&silence));
    }

    #[test]
    fn read_only_rights_never_gain_a_role() {
        let roles = |role| Role::ALL.map(|other| Rights::of(role).read_only().has(other));

        assert_eq!(roles(Role::Admin), [false, true, false, false]);
        assert_eq!(roles(Role::Sender), [false; 4]);
    }
}
