//! Does nothing. `packaging/demo` and `tests/faults` build it beside the program: with an example among its targets, cargo gives libraries the features
//! that tests give them, so that `tests/run` does not build them again.

fn main() {}
