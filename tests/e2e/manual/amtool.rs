//! The amtool reference has the commands, flags and defaults that `--help` shows.

use std::collections::BTreeMap;

use super::page;
use super::reference::{Names, assert_same, literal, rows, section, spans};
use crate::harness::tocsin::tocsin;

#[test]
fn reference_has_every_command_with_its_flags_and_an_example() {
    let page = page("reference/amtool.md");
    let commands = commands("");

    let lines = section(&page, "## Commands").lines();
    let headings = lines.filter_map(|line| line.strip_prefix("### ")).map(str::to_owned);
    assert_same("commands", &headings.collect(), &commands.keys().cloned().collect());

    let global = flags(&help(""));
    assert_same("global flags", &documented_flags(section(&page, "## Global flags")), &global);

    for (command, flags) in commands {
        let text = section(&page, &format!("### {command}"));
        assert_same(&command, &documented_flags(text), &(&flags - &global));
        assert!(text.contains(&format!("\ntocsin amtool {command}")), "{command} has no example");
    }
}

fn help(command: &str) -> String {
    let output = tocsin().arg("amtool").args(command.split_whitespace()).arg("--help").output();
    String::from_utf8(output.expect("the binary runs").stdout).expect("UTF-8")
}

/// The runnable commands at or below `parent`, with their flags.
fn commands(parent: &str) -> BTreeMap<String, Names> {
    let help = help(parent);
    let Some((_, list)) = help.split_once("\nCommands:\n") else {
        return BTreeMap::from([(parent.to_owned(), flags(&help))]);
    };

    list.lines()
        .map_while(|line| line.strip_prefix("  ")?.split(' ').next())
        .filter(|name| !name.is_empty())
        .flat_map(|name| commands(format!("{parent} {name}").trim()))
        .collect()
}

/// The flags of a help text, in the form of [`flag`].
fn flags(help: &str) -> Names {
    // Wrapped lines of a description are indented further than any flag.
    let unwrapped = help.replace("\n       ", " ");
    let entry = |line: &str| {
        let words: Vec<_> = line.split_whitespace().collect();
        let names = words.iter().take_while(|word| word.starts_with('-'));
        let text = words.join(" ");
        let default = text.split_once("[default: ").map(|(_, rest)| rest.trim_matches(['"', ']']));
        flag(names.map(|name| name.trim_end_matches(',')), default)
    };

    let is_flag = |line: &&str| line.starts_with("  -") || line.starts_with("      --");
    let lists = unwrapped.split("\nExample").next().unwrap_or_default();
    lists.lines().filter(is_flag).map(entry).collect()
}

fn documented_flags(text: &str) -> Names {
    rows(text).iter().map(|row| flag(spans(&row[0]), literal(&row[1]))).collect()
}

/// Such as `--output -o simple`.
fn flag<'a>(names: impl Iterator<Item = &'a str>, default: Option<&'a str>) -> String {
    let mut words: Vec<_> = names.collect();
    words.sort_unstable();
    words.extend(default);
    words.join(" ")
}
