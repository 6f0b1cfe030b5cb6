//! A library that `steady plateau` preloads beside libfaketime, to speed up timed waits as well.
//!
//! Rust passes the deadline of a wait to the kernel, which does not know the fast clock. Without
//! this library, no wait would time out, and records would pile up in the queue of the node's log.

use std::ffi::{c_char, c_int, c_void};

const FUTEX: i64 = if cfg!(target_arch = "aarch64") { 98 } else { 202 };
/// `FUTEX_WAIT_PRIVATE` takes a length, and `FUTEX_WAIT_BITSET_PRIVATE` takes a deadline.
const WAIT_FOR: i64 = 128;
const WAIT_UNTIL: c_int = 137;
const CLOCK_MONOTONIC: c_int = 1;
const RTLD_NEXT: isize = -1;
const SECOND: i64 = 1_000_000_000;

/// Seconds and nanoseconds.
type Time = [i64; 2];
type Syscall = unsafe extern "C" fn(i64, ...) -> i64;

unsafe extern "C" {
    fn dlsym(handle: isize, name: *const c_char) -> Syscall;
    fn clock_gettime(clock: c_int, time: &mut Time) -> c_int;
}

/// # Safety
/// As the C library's `syscall`, on 64-bit Linux. The arguments have their names in `futex`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn syscall(
    number: i64,
    word: *const c_void,
    operation: i64,
    value: i64,
    deadline: *const Time,
    second_word: i64,
    mask: i64,
) -> i64 {
    let next = unsafe { dlsym(RTLD_NEXT, c"syscall".as_ptr()) };
    if number != FUTEX || operation as c_int != WAIT_UNTIL || deadline.is_null() {
        return unsafe { next(number, word, operation, value, deadline, second_word, mask) };
    }

    let mut now = [0; 2];
    unsafe { clock_gettime(CLOCK_MONOTONIC, &mut now) };
    let [seconds, nanoseconds] = unsafe { *deadline };
    let left = (seconds - now[0]).saturating_mul(SECOND).saturating_add(nanoseconds - now[1]);

    let left = left.max(0) / env!("SPEED").parse::<i64>().expect("the speed is a number");
    let length: Time = [left / SECOND, left % SECOND];
    unsafe { next(number, word, WAIT_FOR, value, &length) }
}
