//! Evaluates the expressions of a template: pipelines, chains, calls and their arguments.

use tocsin_go::quote::quoted;

use crate::builtin;
use crate::call::{Signature, Type};
use crate::eval::{At, Eval, Exec};
use crate::method::{self, Method};
use crate::time::Duration;
use crate::tree::{Command, Node, NodeKind, Pipe};
use crate::value::{CallError, Kind, Value};

/// The arguments of a call: those that are written, and the value that comes down the pipeline.
#[derive(Default)]
struct Arguments<'t> {
    written: &'t [Node],
    piped: Option<Value>,
}

impl Arguments<'_> {
    fn count(&self) -> usize {
        self.written.len() + usize::from(self.piped.is_some())
    }
}

impl<'t> Exec<'t> {
    /// Evaluates a pipeline and sets the variables it declares.
    pub(crate) fn pipeline(&mut self, pipe: &'t Pipe) -> Eval<Value> {
        let value = self.commands(pipe, pipe.cmds.len())?.unwrap_or(Value::Nil);
        for name in &pipe.decl {
            if pipe.assign {
                self.assign(name, value.clone())?;
            } else {
                self.vars.push((name, value.clone()));
            }
        }
        Ok(value)
    }

    /// Evaluates the first commands of a pipeline; `None` when there are none.
    pub(crate) fn commands(&mut self, pipe: &'t Pipe, count: usize) -> Eval<Option<Value>> {
        self.at = At::Pipe(pipe);
        let mut value = None;
        for command in &pipe.cmds[..count] {
            value = Some(self.command(command, value)?);
        }
        Ok(value)
    }

    pub(crate) fn assign(&mut self, name: &str, value: Value) -> Eval<()> {
        match self.find_var(name) {
            Some(index) => {
                self.vars[index].1 = value;
                Ok(())
            }
            None => self.fail(&format!("undefined variable: {name}")),
        }
    }

    fn find_var(&self, name: &str) -> Option<usize> {
        let base = self.frames.last().map_or(0, |frame| frame.vars);
        let found = self.vars[base..].iter().rposition(|(var, _)| *var == name)?;
        Some(base + found)
    }

    fn command(&mut self, command: &'t Command, piped: Option<Value>) -> Eval<Value> {
        let first = &command.args[0];
        let arguments = Arguments { written: &command.args[1..], piped };
        match &first.kind {
            NodeKind::Field(_) | NodeKind::Chain(..) | NodeKind::Variable(_) => {
                return self.chain(first, arguments);
            }
            NodeKind::Function(name) => {
                return self.function(first, At::Command(command), name, arguments);
            }
            NodeKind::Pipe(pipe) => {
                self.refuse_arguments(first, &arguments)?;
                return self.pipeline(pipe);
            }
            _ => {}
        }
        self.at = At::Node(first);
        self.refuse_arguments(first, &arguments)?;
        match &first.kind {
            NodeKind::Dot => Ok(self.dot()),
            NodeKind::Bool(value) => Ok(Value::Bool(*value)),
            NodeKind::Number(_) => self.constant(first),
            NodeKind::Str { value, .. } => Ok(value.clone()),
            _ => self.fail("nil is not a command"),
        }
    }

    fn refuse_arguments(&self, node: &Node, arguments: &Arguments<'_>) -> Eval<()> {
        match arguments.count() {
            0 => Ok(()),
            _ => self.fail(&format!("can't give argument to non-function {node}")),
        }
    }

    /// The value of a number where no type is required.
    fn constant(&mut self, node: &'t Node) -> Eval<Value> {
        self.at = At::Node(node);
        let NodeKind::Number(number) = &node.kind else { return Ok(Value::Nil) };
        match (number.floating, number.int, number.float) {
            (true, _, Some(float)) => Ok(Value::Float(float)),
            (_, Some(int), _) => Ok(Value::Int(int)),
            _ => self.fail(&format!("{} overflows int", number.text)),
        }
    }

    /// `.A.B`, `$x.A.B` or `(pipe).A.B`, of which the last may take arguments.
    fn chain(&mut self, node: &'t Node, arguments: Arguments<'t>) -> Eval<Value> {
        self.at = At::Node(node);
        let (mut value, names) = match &node.kind {
            NodeKind::Field(names) => (self.dot(), &names[..]),
            NodeKind::Variable(names) => {
                let Some(index) = self.find_var(&names[0]) else {
                    return self.fail(&format!("undefined variable: {}", names[0]));
                };
                (self.vars[index].1.clone(), &names[1..])
            }
            NodeKind::Chain(inner, _) if matches!(inner.kind, NodeKind::Nil) => {
                return self.fail(&format!("indirection through explicit nil in {node}"));
            }
            NodeKind::Chain(inner, names) => (self.argument(Type::Any, inner)?, &names[..]),
            _ => (Value::Nil, &[][..]),
        };
        let Some((final_name, path)) = names.split_last() else {
            self.refuse_arguments(node, &arguments)?;
            return Ok(value);
        };
        let mut from_any = false;
        for name in path {
            let is_any = matches!(value, Value::Map(_));
            value = self.step_into(value, from_any, node, name, Arguments::default())?;
            from_any = is_any;
        }
        self.step_into(value, from_any, node, final_name, arguments)
    }

    /// One step of a chain: a method, a field or a key of `value`. A nil that comes `from_any`, a map of anything, is an error.
    fn step_into(
        &mut self,
        value: Value,
        from_any: bool,
        node: &'t Node,
        name: &str,
        arguments: Arguments<'t>,
    ) -> Eval<Value> {
        if matches!(value, Value::Nil) {
            if from_any {
                return self.fail(&format!("nil pointer evaluating interface {{}}.{name}"));
            }
            return Ok(Value::Nil);
        }
        if let Some(method) = method::find(&value, name) {
            return self.method(&value, method, node, name, arguments);
        }
        let (found, refusal) = match &value {
            Value::Map(map) => {
                (Some(map.entries().get(name).cloned()), "is not a method but has arguments")
            }
            Value::Object(object) if object.kind() == Kind::Map => {
                (Some(object.field(name)), "is not a method but has arguments")
            }
            Value::Object(object) => {
                (object.field(name).map(Some), "has arguments but cannot be invoked as function")
            }
            _ => (None, ""),
        };
        let Some(found) = found else {
            let type_name = if from_any { "interface {}".to_owned() } else { value.type_name() };
            return self.fail(&format!("can't evaluate field {name} in type {type_name}"));
        };
        if !value.is_map() && name.starts_with(char::is_lowercase) {
            let type_name = value.type_name();
            return self.fail(&format!("{name} is an unexported field of struct type {type_name}"));
        }
        match arguments.count() {
            0 => Ok(found.unwrap_or(Value::Nil)),
            _ => self.fail(&format!("{name} {refusal}")),
        }
    }

    fn method(
        &mut self,
        receiver: &Value,
        method: Method,
        node: &'t Node,
        name: &str,
        arguments: Arguments<'t>,
    ) -> Eval<Value> {
        let signature = match (method, arguments.count()) {
            (Method::Known(signature), _) => signature,
            (Method::Unchecked, _) => Signature::variadic(&[], Type::Any),
            (Method::Refused(message), 0) => return self.fail(message),
            (Method::Refused(_), given) => {
                let message = format!("wrong number of args for {name}: want 0 got {given}");
                return self.fail(&message);
            }
        };
        let values = self.arguments(name, signature, arguments)?;
        self.spend_step()?;
        let result = method::call(receiver, name, &values);
        self.answer(At::Node(node), name, result)
    }

    fn function(
        &mut self,
        node: &'t Node,
        whole: At<'t>,
        name: &'t str,
        arguments: Arguments<'t>,
    ) -> Eval<Value> {
        self.at = At::Node(node);
        self.spend_step()?;
        if let Some(function) = self.functions.get(name) {
            let values = self.arguments(name, function.signature(), arguments)?;
            return self.answer(whole, name, function.call(&values, self.limits.output_bytes));
        }
        let Some(function) = builtin::find(name) else {
            return self.fail(&format!("{} is not a defined function", quoted(name)));
        };
        if matches!(name, "and" | "or") {
            return self.short_circuit(name, function.signature, arguments);
        }
        let callee = arguments.written.first();
        let values = self.arguments(name, function.signature, arguments)?;
        let result = match name {
            "call" => Err(builtin::not_callable(callee, &values)),
            _ => (function.body)(&values, self.limits.output_bytes),
        };
        self.answer(whole, name, result.map_err(CallError::Failed))
    }

    fn short_circuit(
        &mut self,
        name: &str,
        signature: Signature,
        arguments: Arguments<'t>,
    ) -> Eval<Value> {
        self.check_count(name, signature, &arguments)?;
        let mut value = Value::Nil;
        for argument in arguments.written {
            value = self.argument(Type::Any, argument)?;
            if value.is_true() == (name == "or") {
                return Ok(value);
            }
        }
        Ok(arguments.piped.unwrap_or(value))
    }

    fn answer(&mut self, at: At<'t>, name: &str, result: Result<Value, CallError>) -> Eval<Value> {
        match result {
            Ok(value) => {
                self.spend_made(&value)?;
                self.check_budget()?;
                Ok(value)
            }
            Err(CallError::Arguments(message)) => self.fail(&message),
            Err(CallError::Failed(message)) => {
                self.at = at;
                self.fail(&format!("error calling {name}: {message}"))
            }
        }
    }

    fn check_count(&self, name: &str, signature: Signature, arguments: &Arguments<'_>) -> Eval<()> {
        let piped = arguments.piped.is_some();
        let checked = signature.check_count(name, arguments.written.len(), piped);
        checked.or_else(|message| self.fail(&message))
    }

    fn arguments(
        &mut self,
        name: &str,
        signature: Signature,
        arguments: Arguments<'t>,
    ) -> Eval<Vec<Value>> {
        self.check_count(name, signature, &arguments)?;
        let mut values = Vec::with_capacity(arguments.count());
        for (index, argument) in arguments.written.iter().enumerate() {
            values.push(self.argument(signature.parameter(index), argument)?);
        }
        if let Some(piped) = arguments.piped {
            let param = signature.parameter(arguments.written.len());
            values.push(param.fit(piped).or_else(|message| self.fail(&message))?);
        }
        Ok(values)
    }

    pub(crate) fn argument(&mut self, param: Type, node: &'t Node) -> Eval<Value> {
        self.at = At::Node(node);
        let value = match &node.kind {
            NodeKind::Dot => self.dot(),
            NodeKind::Nil => {
                let message = || format!("cannot assign nil to {}", param.type_name());
                return param.of_nil().map_or_else(|| self.fail(&message()), Ok);
            }
            NodeKind::Field(_) | NodeKind::Variable(_) | NodeKind::Chain(..) => {
                self.chain(node, Arguments::default())?
            }
            NodeKind::Pipe(pipe) => self.pipeline(pipe)?,
            NodeKind::Function(name) => {
                self.function(node, At::Node(node), name, Arguments::default())?
            }
            NodeKind::Bool(_) | NodeKind::Number(_) | NodeKind::Str { .. } => {
                return self.literal(param, node);
            }
        };
        param.fit(value).or_else(|message| self.fail(&message))
    }

    /// A literal where a type is required.
    fn literal(&mut self, param: Type, node: &'t Node) -> Eval<Value> {
        let expected = match (param, &node.kind) {
            (Type::Any, NodeKind::Number(_)) => return self.constant(node),
            (Type::Any | Type::Bool, NodeKind::Bool(value)) => return Ok(Value::Bool(*value)),
            (Type::Any | Type::Text, NodeKind::Str { value, .. }) => return Ok(value.clone()),
            (Type::Int, NodeKind::Number(number)) if number.int.is_some() => {
                return Ok(Value::Int(number.int.unwrap_or_default()));
            }
            (Type::Duration, NodeKind::Number(number)) if number.int.is_some() => {
                return Ok(Value::Duration(Duration(number.int.unwrap_or_default())));
            }
            (Type::Float, NodeKind::Number(number)) if number.float.is_some() => {
                return Ok(Value::Float(number.float.unwrap_or_default()));
            }
            (Type::Bool, _) => "bool",
            (Type::Text, _) => "string",
            (Type::Int | Type::Duration, _) => "integer",
            (Type::Float, _) => "float",
            _ => {
                let type_name = param.type_name();
                return self.fail(&format!("can't handle {node} for arg of type {type_name}"));
            }
        };
        self.fail(&format!("expected {expected}; found {node}"))
    }
}
