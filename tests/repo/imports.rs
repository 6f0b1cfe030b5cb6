//! Which modules of its own crate a Rust file names: every path that begins with `crate`, `self` or `super`, in imports, in the
//! middle of a line, in macros. Comments and texts do not count.

use std::iter::Peekable;

use proc_macro2::token_stream::IntoIter;
use proc_macro2::{Delimiter, Ident, TokenStream, TokenTree};

/// A path from the root of the crate, and the line on which it is named. `*` and `as` stand for all that is there.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Import {
    pub path: Vec<String>,
    pub line: usize,
}

/// Everything that the file of `module` names.
pub(super) fn imports(text: &str, module: &[&str]) -> Vec<Import> {
    let tokens: TokenStream = text.parse().expect("Rust");
    let mut found = Vec::new();
    let module: Vec<_> = module.iter().map(|name| (*name).to_owned()).collect();
    walk(tokens, &module, &mut found);
    found
}

fn walk(tokens: TokenStream, module: &[String], found: &mut Vec<Import>) {
    let mut tokens = tokens.into_iter().peekable();
    let mut opens = None;
    while let Some(token) = tokens.next() {
        match token {
            TokenTree::Ident(word) if word == "mod" => {
                opens = match tokens.peek() {
                    Some(TokenTree::Ident(name)) => Some(name.to_string()),
                    _ => None,
                };
            }
            TokenTree::Ident(word) => {
                if let Some(base) = base(&word, module) {
                    path(&word, base, &mut tokens, found);
                }
            }
            TokenTree::Group(group) if group.delimiter() == Delimiter::Brace => {
                let inner: Vec<_> = module.iter().cloned().chain(opens.take()).collect();
                walk(group.stream(), &inner, found);
            }
            TokenTree::Group(group) => walk(group.stream(), module, found),
            TokenTree::Punct(mark) if mark.as_char() == ';' => opens = None,
            TokenTree::Punct(_) | TokenTree::Literal(_) => {}
        }
    }
}

/// Where a path begins that begins with this word.
fn base(word: &Ident, module: &[String]) -> Option<Vec<String>> {
    match word.to_string().as_str() {
        "crate" => Some(Vec::new()),
        "self" => Some(module.to_vec()),
        "super" => Some(module[..module.len().saturating_sub(1)].to_vec()),
        _ => None,
    }
}

/// Follows a path to its ends: there are several where it has braces.
fn path(
    first: &Ident,
    mut path: Vec<String>,
    tokens: &mut Peekable<IntoIter>,
    found: &mut Vec<Import>,
) {
    let mut line = first.span().start().line;
    loop {
        if matches!(tokens.peek(), Some(TokenTree::Ident(word)) if word == "as") {
            path.push("as".to_owned());
        }
        if !matches!(tokens.peek(), Some(TokenTree::Punct(mark)) if mark.as_char() == ':') {
            break;
        }
        tokens.next();
        if !matches!(tokens.peek(), Some(TokenTree::Punct(mark)) if mark.as_char() == ':') {
            break;
        }
        tokens.next();
        match tokens.peek() {
            Some(TokenTree::Ident(word)) => {
                line = word.span().start().line;
                match word.to_string().as_str() {
                    "super" => {
                        path.pop();
                    }
                    "self" => {}
                    name => path.push(name.to_owned()),
                }
                tokens.next();
            }
            Some(TokenTree::Group(group)) if group.delimiter() == Delimiter::Brace => {
                let group = group.stream();
                tokens.next();
                return tree(group, &path, found);
            }
            Some(TokenTree::Punct(mark)) if mark.as_char() == '*' => {
                path.push("*".to_owned());
                break;
            }
            _ => break,
        }
    }
    // `crate` alone is the one of `pub(crate)`.
    if !path.is_empty() {
        found.push(Import { path, line });
    }
}

/// The parts of `{a, b::c, self}`.
fn tree(group: TokenStream, base: &[String], found: &mut Vec<Import>) {
    let mut tokens = group.into_iter().peekable();
    while let Some(token) = tokens.next() {
        match token {
            TokenTree::Ident(word) => {
                let mut start = base.to_vec();
                if word != "self" {
                    start.push(word.to_string());
                }
                path(&word, start, &mut tokens, found);
            }
            TokenTree::Punct(mark) if mark.as_char() == '*' => {
                let path = base.iter().cloned().chain(["*".to_owned()]).collect();
                found.push(Import { path, line: mark.span().start().line });
            }
            _ => {}
        }
    }
}
