//! A service's settings as JSON, and `lb.yml` with other backends. The playbooks use both.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tocsin_service::yaml::{self, Kind, Node, edit::Editor};

use super::Result;
use crate::service::Service;
use crate::service::flags_file::Flag;
use crate::service::settings::Settings;

#[derive(Debug, clap::Args)]
pub(crate) struct Inspection {
    #[command(flatten)]
    service: Service,
    /// Prefer the files of this directory to the files of /etc/tocsin
    #[arg(long, value_name = "DIR")]
    overlay: Option<PathBuf>,
}

impl Inspection {
    /// A file that is absent or invalid is `null`; `tocsin setup check` names the mistake.
    pub(super) fn json(&self) -> Result<String> {
        let settings = Settings::of(&self.service, self.overlay.as_deref())?;

        let mut json = json!({
            "flags": Vec::from_iter(settings.flags.iter().map(Flag::as_one_word)),
            "variables": self.service.source()?.variables(),
            "environment": settings.environment,
            "ports": Vec::from_iter(settings.listeners()?.iter().map(|listener| listener.port)),
        });
        for (key, flag) in [("web", "web.config.file"), ("access", "web.access-file")] {
            let text = settings.read(settings.value(flag).unwrap_or_default())?;
            let document = yaml::parse(&text, "").ok();
            json[key] = document.and_then(|it| it.root().map(as_json)).unwrap_or_default();
        }

        if self.service.role == "lb" {
            let config = settings.balancer()?;
            let config = config.and_then(|config| serde_json::from_str(&config.to_json()).ok());
            json["lb"] = config.unwrap_or_default();
        }
        Ok(json.to_string())
    }

    pub(super) fn ports(&self) -> Result<String> {
        let listeners = Settings::of(&self.service, self.overlay.as_deref())?.listeners()?;
        let reachable = listeners.iter().filter(|listener| !listener.is_loopback);
        Ok(reachable.map(|listener| format!("{}\n", listener.port)).collect())
    }
}

/// All scalars become strings.
fn as_json(node: &Node) -> Value {
    match node.kind() {
        _ if node.is_null() => Value::Null,
        Kind::Scalar(scalar) => scalar.text().into(),
        Kind::List(nodes) => nodes.iter().map(as_json).collect(),
        Kind::Map(entries) => {
            entries.iter().map(|entry| (entry.key.text(), as_json(&entry.value))).collect()
        }
    }
}

/// The file with the backends on standard input. All other text stays, passwords included.
pub(super) fn with_backends(file: &Path) -> Result<String> {
    let name = file.display().to_string();
    let text = yaml::read_file(file).map_err(|error| format!("{name}: {error}"))?;
    let backends: Value = serde_json::from_reader(std::io::stdin())
        .map_err(|error| format!("standard input: {error}"))?;

    // A block list may begin in the first column, but a flow list may not.
    let mut editor = Editor { text };
    editor
        .set("backends", &format!("  {backends}"))
        .ok_or(format!("{name}: cannot replace the backends; write them without a YAML alias"))?;

    tocsin_lb::config::parse(&editor.text, &name).map_err(|mistakes| mistakes.to_string())?;
    Ok(editor.text)
}
