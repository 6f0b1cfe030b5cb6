//! A service's settings as JSON, and `lb.yml` with other backends. The playbooks use both.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tocsin_service::optional;
use tocsin_service::yaml::{self, Kind, Node, edit::Editor};

use super::flags_file::Flag;
use super::{Result, Service};

const CONFIG_DIRECTORY: &str = "/etc/tocsin";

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
        let source = self.service.source()?;
        let start = self.service.start(&source.text)?;
        let flags = self.with_included(start.flags)?;
        let value = |name| flags.iter().rfind(|flag| flag.name() == name).and_then(Flag::value);

        let mut settings = json!({
            "flags": Vec::from_iter(flags.iter().map(Flag::as_one_word)),
            "variables": source.variables(),
            "environment": start.variables,
        });
        for (key, flag) in [("web", "web.config.file"), ("access", "web.access-file")] {
            let text = self.read(value(flag).unwrap_or_default())?;
            let document = yaml::parse(&text, "").ok();
            settings[key] = document.and_then(|it| it.root().map(as_json)).unwrap_or_default();
        }

        if self.service.role == "lb" {
            let config = tocsin_lb::config::parse(&self.read("lb.yml")?, "lb.yml").ok();
            let config = config.and_then(|config| serde_json::from_str(&config.to_json()).ok());
            settings["lb"] = config.unwrap_or_default();
        }
        Ok(settings.to_string())
    }

    /// Replaces each `@FILE` by its flags.
    fn with_included(&self, flags: Vec<Flag>) -> Result<Vec<Flag>> {
        let mut words = Vec::new();
        for word in flags.into_iter().flat_map(|flag| flag.words) {
            match word.strip_prefix('@') {
                Some(path) => words.extend(self.read(path)?.lines().map(str::to_owned)),
                None => words.push(word),
            }
        }

        words.retain(|word| !word.is_empty() && !word.starts_with('#'));
        Ok(Flag::list(words))
    }

    /// An absent file is empty.
    fn read(&self, name: &str) -> Result<String> {
        if name.is_empty() {
            return Ok(String::new());
        }

        let path = Path::new(CONFIG_DIRECTORY).join(name);
        let new = self.overlay.as_ref().zip(path.strip_prefix(CONFIG_DIRECTORY).ok());
        let new = new.map(|(overlay, name)| overlay.join(name));
        let path =
            new.filter(|new| optional::may_exist(new)).unwrap_or(self.service.below_root(path));
        Ok(optional::present(&path, yaml::read_file(&path))?.unwrap_or_default())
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
