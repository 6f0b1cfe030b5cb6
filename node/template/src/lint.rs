//! Finds mistakes in a template without data, in all branches and in the templates that it calls.

use std::collections::HashSet;

use jiff::tz::TimeZone;

use crate::eval::Lookup;
use crate::time::Time;
use crate::tree::{Command, Node, NodeKind, Op, Pipe, Template};
use crate::{funcs, regexp};

/// A mistake that no data can avoid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Flaw {
    /// `FILE:LINE:COLUMN`, unless the mistake is in the checked text itself.
    pub place: Option<String>,
    /// The mistake.
    pub kind: FlawKind,
}

/// The kinds of [`Flaw`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FlawKind {
    /// A call of a template that does not exist.
    #[error("template {0:?} not defined")]
    Undefined(String),
    /// A call without an argument of a template that reads its argument.
    #[error("template {0:?} reads data but is called without any")]
    MissingDot(String),
    /// The error of `tz` for a constant.
    #[error("{0}")]
    TimeZone(String),
    /// The error of a constant regular expression.
    #[error("{0}")]
    Regex(String),
}

/// The first flaw in `main` and the templates that it can reach.
pub(crate) fn first_flaw(main: &Template, lookup: &dyn Lookup) -> Option<Flaw> {
    let mut seen = HashSet::new();
    let mut pending = vec![main];

    while let Some(template) = pending.pop() {
        let source = &template.source;
        let flaw =
            |pos, kind| Flaw { place: (!source.name.is_empty()).then(|| source.place(pos)), kind };

        for op in &template.ops {
            for command in commands(op) {
                if let Some(kind) = bad_constant(template, command) {
                    return Some(flaw(command.pos, kind));
                }
            }

            let Op::Call { pos, name, pipe } = op else { continue };
            let Some(called) = lookup.template(name) else {
                return Some(flaw(*pos, FlawKind::Undefined(name.to_string())));
            };
            if pipe.is_none() && reads_data(called, lookup) {
                return Some(flaw(*pos, FlawKind::MissingDot(name.to_string())));
            }
            if seen.insert(name) {
                pending.push(called);
            }
        }
    }
    None
}

fn bad_constant(template: &Template, command: &Command) -> Option<FlawKind> {
    let [Node { kind: NodeKind::Function(name), .. }, first, ..] = &command.args[..] else {
        return None;
    };

    match &**name {
        "tz" => {
            let zone = constant(template, first)?;
            funcs::in_zone(zone, &Time::zero(), &TimeZone::UTC).err().map(FlawKind::TimeZone)
        }
        "match" | "reReplaceAll" => {
            let error = regexp::compile(constant(template, first)?).err()?;
            Some(FlawKind::Regex(error.to_string()))
        }
        _ => None,
    }
}

/// The value of a string literal, or of a variable that is set once, to such a literal.
fn constant<'t>(template: &'t Template, node: &'t Node) -> Option<&'t str> {
    let mut kind = &node.kind;
    if let NodeKind::Variable(names) = kind {
        let pipes = template.ops.iter().filter_map(pipe_of);
        let mut settings = pipes.filter(|pipe| pipe.decl.contains(&names[0]));
        kind = sole_operand(settings.next()?).filter(|_| settings.next().is_none())?;
    }

    let NodeKind::Str { value, .. } = kind else { return None };
    value.as_text()
}

/// Whether a template uses its argument outside of `{{ if . }}` and `{{ with . }}`.
fn reads_data(template: &Template, lookup: &dyn Lookup) -> bool {
    let is_dot = |pipe| matches!(sole_operand(pipe), Some(NodeKind::Dot));
    let mut seen = HashSet::new();
    let mut pending = vec![template];

    while let Some(template) = pending.pop() {
        let mut next = 0;
        // In the body of `with` or `range`, the dot is another value.
        let mut rebound_until = 0;

        while let Some(op) = template.ops.get(next) {
            let dot_is_data = next >= rebound_until;
            next += 1;

            match op {
                Op::If { pipe, otherwise } | Op::With { pipe, otherwise }
                    if dot_is_data && is_dot(pipe) =>
                {
                    next = next.max(*otherwise);
                }
                Op::Call { name, pipe: Some(pipe), .. } if dot_is_data && is_dot(pipe) => {
                    pending.extend(lookup.template(name).filter(|_| seen.insert(name)));
                }
                _ if has_data_operand(op, dot_is_data) => return true,
                Op::With { otherwise, .. } | Op::Range { otherwise, .. } => {
                    rebound_until = rebound_until.max(*otherwise);
                }
                _ => {}
            }
        }
    }
    false
}

fn has_data_operand(op: &Op, dot_is_data: bool) -> bool {
    commands(op).iter().flat_map(|command| &command.args).any(|node| match &node.kind {
        NodeKind::Dot | NodeKind::Field(_) => dot_is_data,
        NodeKind::Variable(names) => &*names[0] == "$",
        _ => false,
    })
}

fn sole_operand(pipe: &Pipe) -> Option<&NodeKind> {
    let [command] = &pipe.cmds[..] else { return None };
    let [node] = &command.args[..] else { return None };
    Some(&node.kind)
}

fn pipe_of(op: &Op) -> Option<&Pipe> {
    match op {
        Op::Action(pipe) | Op::If { pipe, .. } | Op::With { pipe, .. } | Op::Range { pipe, .. } => {
            Some(pipe)
        }
        Op::Call { pipe, .. } => pipe.as_ref(),
        Op::Text(_) | Op::Next { .. } | Op::Leave { .. } => None,
    }
}

/// The commands of an operation, including those in parentheses.
fn commands(op: &Op) -> Vec<&Command> {
    let mut found = Vec::new();
    let mut pending = Vec::from_iter(pipe_of(op));

    while let Some(pipe) = pending.pop() {
        found.extend(&pipe.cmds);
        for mut node in pipe.cmds.iter().flat_map(|command| &command.args) {
            while let NodeKind::Chain(inner, _) = &node.kind {
                node = inner;
            }
            if let NodeKind::Pipe(inner) = &node.kind {
                pending.push(inner);
            }
        }
    }
    found
}
