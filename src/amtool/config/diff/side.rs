//! One of the two configurations. Both are read from the text that a server shows for them, so
//! neither has a secret.

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};

use serde::Serialize;
use tocsin_core::route::{GroupBy, Route, RouteIndex};
use tocsin_node::config::{self, Config, RoutePlace};
use tocsin_node::options::Features;
use tocsin_service::yaml::{self, Value};

use crate::amtool::failure::Failure;

pub(super) struct Side {
    pub(super) config: Config,
    /// The kinds of each receiver's integrations.
    pub(super) integrations: HashMap<String, Vec<&'static str>>,
    /// The shown text as a tree.
    pub(super) settings: Value,
    /// For an Alertmanager: the same with the defaults that its version does not show.
    pub(super) completed_settings: Option<Value>,
    /// The directories of the files, in each form with which a shown path can begin.
    pub(super) directories: BTreeSet<PathBuf>,
    /// By the route's index.
    pub(super) routes: Vec<RouteView>,
}

/// A route as the report names it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RouteView {
    #[serde(rename = "route")]
    pub(super) key: String,
    pub(super) receiver: String,
    pub(super) has_integrations: bool,
    /// The kind of each integration.
    #[serde(skip)]
    pub(super) integrations: Vec<&'static str>,
    /// Only in the changed configuration.
    #[serde(flatten)]
    pub(super) place: Option<Place>,
    #[serde(skip)]
    pub(super) route: Route,
}

#[derive(Serialize)]
pub(super) struct Place {
    pub(super) file: String,
    pub(super) line: u32,
}

impl Side {
    pub(super) fn read(shown: &str, features: Features) -> Result<Self, Failure> {
        let config = config::load_shown(shown, features).map_err(|errors| unreadable(&errors))?;
        let settings = tree(shown)?;

        let kinds: HashMap<_, _> = config
            .receivers
            .iter()
            .map(|receiver| {
                (
                    receiver.name.to_string(),
                    Vec::from_iter(receiver.integrations.iter().map(|one| one.kind)),
                )
            })
            .collect();

        let routes = Vec::from_iter(config.routes.iter().map(|(_, route)| {
            let integrations = kinds.get(&*route.receiver).cloned().unwrap_or_default();
            RouteView {
                key: route.key.to_string(),
                receiver: route.receiver.to_string(),
                has_integrations: !integrations.is_empty(),
                integrations,
                place: None,
                route: route.clone(),
            }
        }));
        Ok(Self {
            config,
            integrations: kinds,
            settings,
            completed_settings: None,
            directories: BTreeSet::new(),
            routes,
        })
    }

    pub(super) fn complete_settings(&mut self) -> Result<(), Failure> {
        self.completed_settings = Some(tree(&self.config.original)?);
        Ok(())
    }

    /// Whether a receiver has a name of the form `TEAM/NAME`.
    pub(super) fn has_team_receivers(&self) -> bool {
        self.config.receivers.iter().any(|receiver| receiver.name.contains('/'))
    }

    pub(super) fn set_places(&mut self, main_file: &Path, places: &[RoutePlace]) {
        let main_file = main_file.to_string_lossy();

        for (view, place) in self.routes.iter_mut().zip(places) {
            let file = place.team_file.as_deref().unwrap_or(&main_file).to_owned();
            self.directories.extend(Path::new(&file).parent().map(Path::to_owned));
            view.place = Some(Place { file, line: place.line });
        }

        for directory in self.directories.clone() {
            self.directories.extend(std::path::absolute(directory.join(".")));
            self.directories.extend(directory.join(".").canonicalize());
        }
    }

    /// See [`Config::ungrouped_routes`].
    pub(super) fn set_ungrouped(&mut self, indexes: &[u32]) {
        for &index in indexes {
            if let Some(view) = self.routes.get_mut(index as usize) {
                view.route.group_by = GroupBy::Names(Vec::new());
            }
        }
    }

    pub(super) fn views(&self, indexes: &[RouteIndex]) -> Vec<&RouteView> {
        indexes.iter().map(|index| &self.routes[index.0 as usize]).collect()
    }
}

fn tree(shown: &str) -> Result<Value, Failure> {
    let text = tocsin_node::for_all_versions(shown);
    let document = yaml::parse(&text, "").map_err(|errors| unreadable(&errors))?;

    Ok(document.root().map_or(Value::Null, Value::from))
}

fn unreadable(errors: &config::Mistakes) -> Failure {
    format!(
        "cannot parse the configuration in the form that the status API returns: {}",
        errors.summary()
    )
    .into()
}
