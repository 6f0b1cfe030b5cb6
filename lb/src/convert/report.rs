//! The report of a conversion: harmless omissions first, and what needs action last.

use std::collections::HashMap;

use super::{JoinedFiles, LeftKind, UnconvertedLine};

const HEADINGS: [(LeftKind, &str); 3] = [
    (LeftKind::Operation, "Omitted (the balancer works without these lines):"),
    (LeftKind::Adapted, "Converted differently (check that the result suits you):"),
    (LeftKind::Traffic, "Needs action (traffic would not be handled as before):"),
];

/// Longer directives, such as lists of ciphers, are shortened.
const DIRECTIVE_MAX_CHARS: usize = 80;

impl JoinedFiles {
    /// Lists the lines by kind. Lines with the same reason are listed together, above the reason.
    #[must_use]
    pub fn report(&self, lines: &[UnconvertedLine]) -> String {
        let mut sections = Vec::new();

        for (kind, heading) in HEADINGS {
            let groups = by_reason(lines.iter().filter(|line| line.kind == kind));
            if groups.is_empty() {
                continue;
            }

            let mut section = format!("{heading}\n");
            for (reason, lines) in groups {
                section.extend(lines.iter().map(|line| format!("  {}\n", self.cite(line))));
                section += &format!("      {reason}\n");
            }
            sections.push(section);
        }
        sections.join("\n")
    }

    fn cite(&self, line: &UnconvertedLine) -> String {
        let (path, number) = self.origin(line.number);
        if number == 0 {
            return "The configuration as a whole:".to_owned();
        }

        let mut directive = line.directive();
        if let Some((end, _)) = directive.char_indices().nth(DIRECTIVE_MAX_CHARS) {
            directive.replace_range(end.., "...");
        }
        format!("{}: line {number}: {directive}", path.display())
    }
}

/// Groups are in the order of their first lines.
fn by_reason<'a>(
    lines: impl Iterator<Item = &'a UnconvertedLine>,
) -> Vec<(&'a str, Vec<&'a UnconvertedLine>)> {
    let mut groups = Vec::new();
    let mut positions = HashMap::new();

    for line in lines {
        let position = *positions.entry(&line.why).or_insert_with(|| {
            groups.push((line.why.as_str(), Vec::new()));
            groups.len() - 1
        });
        groups[position].1.push(line);
    }
    groups
}
