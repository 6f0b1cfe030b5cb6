//! HAProxy reads its files as one, so that defaults hold in the files that follow.

use std::io;
use std::path::{Path, PathBuf};

/// The files that `haproxy -f PATH` reads: that file, or the `*.cfg` in that directory by name.
/// # Errors
/// The directory cannot be listed.
pub fn files_of(path: &Path) -> io::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }

    let mut files =
        path.read_dir()?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    files.retain(|file| {
        let is_hidden =
            file.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
        !is_hidden && file.extension().is_some_and(|ending| ending == "cfg")
    });
    files.sort();
    Ok(files)
}

/// The texts of several files.
#[derive(Debug, Default)]
pub struct JoinedFiles {
    text: String,
    /// Each file with the number of lines before it.
    starts: Vec<(usize, PathBuf)>,
}

impl JoinedFiles {
    /// Appends a file.
    pub fn add(&mut self, path: &Path, text: &str) {
        self.starts.push((self.text.lines().count(), path.to_owned()));
        self.text.push_str(text);
        if !self.text.ends_with('\n') {
            self.text.push('\n');
        }
    }

    /// All files as one.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The file of a line of the joined text, and the line's number in that file.
    pub(super) fn origin(&self, number: usize) -> (&Path, usize) {
        let file = self.starts.iter().rfind(|(start, _)| *start < number).or(self.starts.first());
        file.map_or((Path::new(""), number), |(start, path)| (path.as_path(), number - start))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_is_one_configuration_whose_lines_keep_their_files() {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in [
            ("10.cfg", "listen a\n bind :1\n server a 192.0.2.1:1\n cookie A"),
            ("00.cfg", "defaults\n mode http\n timeout server 31s"),
            ("20.cfg.bak", "nonsense"),
        ] {
            std::fs::write(folder.path().join(name), text).unwrap();
        }

        let mut files = JoinedFiles::default();
        for file in files_of(folder.path()).unwrap() {
            files.add(&file, &std::fs::read_to_string(&file).unwrap());
        }
        let converted = crate::convert::convert(files.text());

        let report = files.report(&converted.left);
        assert!(converted.yaml.contains("31s"), "{}", converted.yaml);
        assert!(report.contains("10.cfg: line 4"), "{report}");
    }
}
