//! Decides whether other alerts might avoid an error. Runs only after the error, so a rendering
//! keeps no state for it.
//!
//! An expression is *fixed* if a block that tests it takes the same branch for all notifications
//! with one status. Every notification has an alert, so `.Alerts` is fixed.

use std::collections::BTreeSet;

use crate::eval::{At, Frame};
use crate::tree::{Command, Node, NodeKind, Op, Pipe};

/// Bounds the work after a deep recursion.
const FRAMES_MAX: usize = 32;

const FIXED_FIELDS: [&str; 4] = ["Status", "Alerts", "Firing", "Resolved"];
const FIXED_FUNCTIONS: [&str; 8] = ["eq", "ne", "not", "and", "or", "toUpper", "toLower", "title"];

/// `frames` are the running templates, the last of which has failed `at` a place.
pub(crate) fn is_conditional(frames: &[Frame<'_>], at: At<'_>) -> bool {
    if frames.len() > FRAMES_MAX {
        return true;
    }

    let mut is_dot_fixed = true;
    for (depth, frame) in frames.iter().enumerate() {
        let ops = &frame.template.ops[..];
        let current = frame.next.saturating_sub(1);
        let mut values = Values::new(ops, is_dot_fixed);
        if !values.always_reach(ops, current) {
            return true;
        }

        let Some(pipe) = ops.get(current).and_then(pipe_of) else { continue };
        if depth + 1 == frames.len() {
            return values.may_avoid(pipe, at);
        }
        if values.may_change_type(pipe) {
            return true;
        }
        is_dot_fixed = values.is_fixed(pipe);
    }
    false
}

/// What is known about the dot and the variables of one template.
struct Values<'t> {
    is_dot_fixed: bool,
    /// Variables that are not fixed.
    varying: BTreeSet<&'t str>,
    /// Variables whose type may vary too.
    untyped: BTreeSet<&'t str>,
}

impl<'t> Values<'t> {
    fn new(ops: &'t [Op], is_dot_fixed: bool) -> Self {
        let assignments = ops.iter().filter_map(pipe_of).filter(|pipe| pipe.assign);
        let untyped = BTreeSet::from_iter(assignments.flat_map(declared));

        let mut varying = untyped.clone();
        varying.extend((!is_dot_fixed).then_some("$"));
        Self { is_dot_fixed, varying, untyped }
    }

    /// Whether only fixed blocks enclose the operation. Notes the variables on the way.
    fn always_reach(&mut self, ops: &'t [Op], current: usize) -> bool {
        // The ends of the enclosing loops. An earlier jump to an end is `break` or `continue`.
        let mut loop_ends = BTreeSet::new();

        for op in ops.iter().take(current) {
            if let Op::If { pipe, otherwise }
            | Op::With { pipe, otherwise }
            | Op::Range { pipe, otherwise } = op
                && let Some(end) = ops.get(otherwise.saturating_sub(1)).and_then(jump_target)
                && current < end
            {
                let list = measured_list(pipe).filter(|_| matches!(op, Op::If { .. }));
                let tests_fixed_list = matches!(list, Some([list]) if self.is_fixed_node(list));
                if !tests_fixed_list && !self.is_fixed(pipe) {
                    return false;
                }
                loop_ends.extend(matches!(op, Op::Range { .. }).then_some(end));
            }

            if jump_target(op).is_some_and(|target| loop_ends.contains(&target)) {
                return false;
            }
            if let Some(pipe) = pipe_of(op) {
                self.declare(pipe);
            }
        }
        true
    }

    fn declare(&mut self, pipe: &'t Pipe) {
        if self.may_change_type(pipe) {
            self.untyped.extend(declared(pipe));
        }

        if !self.is_fixed(pipe) {
            self.varying.extend(declared(pipe));
        } else if let [index, _element] = &pipe.decl[..] {
            self.varying.insert(index);
        }
    }

    fn is_fixed(&self, pipe: &Pipe) -> bool {
        pipe.cmds.iter().all(|command| {
            let operands = tested_list(command).unwrap_or(&command.args);
            operands.iter().all(|node| self.is_fixed_node(node))
        })
    }

    fn is_fixed_node(&self, node: &Node) -> bool {
        let are_fixed =
            |names: &[Box<str>]| names.iter().all(|name| FIXED_FIELDS.contains(&&**name));

        match &node.kind {
            NodeKind::Nil | NodeKind::Bool(_) | NodeKind::Number(_) | NodeKind::Str { .. } => true,
            NodeKind::Dot => self.is_dot_fixed,
            NodeKind::Field(names) => self.is_dot_fixed && are_fixed(names),
            NodeKind::Variable(names) => {
                !self.varying.contains(&*names[0]) && are_fixed(&names[1..])
            }
            NodeKind::Chain(inner, names) => self.is_fixed_node(inner) && are_fixed(names),
            NodeKind::Function(name) => FIXED_FUNCTIONS.contains(&&**name),
            NodeKind::Pipe(pipe) => self.is_fixed(pipe),
        }
    }

    /// Whether other data might avoid the error in a pipeline that always runs.
    fn may_avoid(&self, pipe: &Pipe, at: At<'_>) -> bool {
        let is_independent = match at {
            At::Call(_) | At::Node(Node { kind: NodeKind::Field(_), .. }) => true,
            At::Node(Node { kind: NodeKind::Variable(names), .. }) => {
                names.len() > 1 && !self.untyped.contains(&*names[0])
            }
            _ => false,
        };

        any_command(pipe, &|command| {
            self.first_optional(command).is_some_and(|node| node.pos <= at.pos())
                || (!is_independent && self.uses_untyped(command))
        })
    }

    fn may_change_type(&self, pipe: &Pipe) -> bool {
        any_command(pipe, &|command| {
            self.uses_untyped(command) || self.first_optional(command).is_some()
        })
    }

    fn uses_untyped(&self, command: &Command) -> bool {
        command.args.iter().any(|node| {
            matches!(&node.kind, NodeKind::Variable(names) if self.untyped.contains(&*names[0]))
        })
    }

    /// The first operand of `and` or `or` that only some notifications evaluate.
    fn first_optional<'c>(&self, command: &'c Command) -> Option<&'c Node> {
        let operands = arguments(command, &["and", "or"])?;
        operands.iter().skip_while(|node| self.is_fixed_node(node)).nth(1)
    }
}

/// The list in a comparison such as `gt (len .Alerts) 0`.
fn tested_list(command: &Command) -> Option<&[Node]> {
    let [left, right] = arguments(command, &["gt", "eq", "ne"])? else { return None };
    let (NodeKind::Pipe(pipe), NodeKind::Number(number)) = (&left.kind, &right.kind) else {
        return None;
    };

    measured_list(pipe).filter(|_| number.int == Some(0))
}

/// The list in `len .Alerts` or `.Alerts | len`.
fn measured_list(pipe: &Pipe) -> Option<&[Node]> {
    match &pipe.cmds[..] {
        [length] => arguments(length, &["len"]),
        [list, length] => arguments(length, &["len"])?.is_empty().then_some(&list.args[..]),
        _ => None,
    }
}

/// The arguments of a call of one of these functions.
fn arguments<'c>(command: &'c Command, functions: &[&str]) -> Option<&'c [Node]> {
    let (first, rest) = command.args.split_first()?;
    matches!(&first.kind, NodeKind::Function(name) if functions.contains(&&**name)).then_some(rest)
}

/// Also tests the commands in parentheses.
fn any_command(pipe: &Pipe, test: &dyn Fn(&Command) -> bool) -> bool {
    pipe.cmds.iter().any(|command| {
        test(command)
            || command.args.iter().filter_map(inner_pipe).any(|pipe| any_command(pipe, test))
    })
}

fn inner_pipe(node: &Node) -> Option<&Pipe> {
    match &node.kind {
        NodeKind::Pipe(pipe) => Some(pipe),
        NodeKind::Chain(inner, _) => inner_pipe(inner),
        _ => None,
    }
}

fn declared(pipe: &Pipe) -> impl Iterator<Item = &str> {
    pipe.decl.iter().map(|name| &**name)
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

fn jump_target(op: &Op) -> Option<usize> {
    match op {
        Op::Leave { to: target, .. } | Op::Next { end: target, .. } => Some(*target),
        _ => None,
    }
}
