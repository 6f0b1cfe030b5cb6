//! Reads files of a configuration.

use std::io;
use std::path::{Path, PathBuf};

use tocsin_service::mistake::{Code, Mistake, Mistakes};
use tocsin_service::yaml;

/// A file's text, its name as errors have it, and its directory.
pub(crate) struct File {
    pub(crate) text: String,
    /// The content before it was decoded.
    pub(crate) bytes: Vec<u8>,
    pub(crate) name: String,
    pub(crate) directory: PathBuf,
}

pub(crate) fn file(path: &Path) -> Result<File, Mistakes> {
    let name = path.display().to_string();
    let bytes = yaml::read_bytes(path).map_err(|error| {
        Mistake::of_file("", format!("open {name}: {}", reason(&error)))
            .with_code(Code::of_needed_file(&error))
    })?;
    let text =
        yaml::decode(&bytes).map_err(|error| Mistake::of_file(name.as_str(), error.to_string()))?;

    let directory = path.parent().unwrap_or(Path::new("")).to_owned();
    Ok(File { text, bytes, name, directory })
}

/// Go's text of a system error, for people and tools that search for it.
pub(crate) fn reason(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::NotFound => "no such file or directory".to_owned(),
        io::ErrorKind::PermissionDenied => "permission denied".to_owned(),
        io::ErrorKind::IsADirectory => "is a directory".to_owned(),
        _ => error.to_string(),
    }
}
