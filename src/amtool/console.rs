//! Standard output and standard error, and whether a person looks at them.

use std::io::{IsTerminal as _, Write as _};

use tocsin_service::terminal::printable;

use super::failure::Failure;
use super::table::printable_with_styles;

/// Where answers and notes go.
#[derive(Debug)]
pub(super) struct Console {
    is_terminal: bool,
    colour: bool,
}

impl Console {
    /// Colours are for terminals whose user has not said `NO_COLOR`.
    pub(super) fn new() -> Self {
        let set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
        let dumb = std::env::var_os("TERM").is_none_or(|term| term == "dumb");
        let is_terminal = std::io::stdout().is_terminal();
        Self { is_terminal, colour: is_terminal && !dumb && !set("NO_COLOR") }
    }

    /// Whether a person reads standard output, and no script.
    pub(super) fn is_terminal(&self) -> bool {
        self.is_terminal
    }

    /// Whether colours may be used on standard output.
    pub(super) fn colour(&self) -> bool {
        self.colour
    }

    /// Writes to standard output with control characters escaped: a pipe may end at a terminal too.
    /// # Errors
    /// As [`Console::print_raw`].
    pub(super) fn print(&self, text: &str) -> Result<(), Failure> {
        self.print_raw(&printable(text))
    }

    /// As [`Console::print`], but keeps the colours of a table.
    pub(super) fn print_table(&self, text: &str) -> Result<(), Failure> {
        if self.colour { self.print_raw(&printable_with_styles(text)) } else { self.print(text) }
    }

    /// As [`Console::print`], but a file or pipe gets the exact bytes.
    pub(super) fn print_document(&self, text: &str) -> Result<(), Failure> {
        if self.is_terminal { self.print(text) } else { self.print_raw(text) }
    }

    /// Writes the text as it is to standard output.
    /// # Errors
    /// When it cannot be written; silent when the reader of a pipe has gone.
    pub(super) fn print_raw(&self, text: &str) -> Result<(), Failure> {
        let mut out = std::io::stdout().lock();
        match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
            Ok(()) => Ok(()),
            Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Err(Failure::Told),
            Err(error) => Err(Failure::Why(format!("write to standard output: {error}"))),
        }
    }

    /// Writes a line for people to standard error. Scripts take any word there for a failure.
    pub(super) fn note(&self, line: &str) {
        if std::io::stderr().is_terminal() {
            self.tell(line);
        }
    }

    /// Writes a line to standard error.
    pub(super) fn tell(&self, line: &str) {
        let _nowhere_else_to_say_it =
            writeln!(std::io::stderr(), "{}", printable(line.trim_end_matches('\n')));
    }
}
