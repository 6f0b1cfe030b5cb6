//! The allocator, and when it gives memory back.

use std::alloc::{GlobalAlloc, Layout};
use std::time::Duration;

use libmimalloc_sys as mi;

/// How soon a thread that has worked calls [`return_unused`].
pub const RETURN_AFTER: Duration = Duration::from_secs(1);

/// mimalloc. Measured with `tocsin lb`: 18.7 µs of CPU a request against 22.1 with the system's.
///
/// The crate `mimalloc` asks for every block with an alignment, for which the library often takes one of the next larger size.
pub struct Allocator;

/// Whether every block of that size has that alignment, as C demands of `malloc`.
fn is_given(size: usize, align: usize) -> bool {
    align <= size.min(16)
}

// SAFETY: each block has the size and the alignment that are asked for, and `mi_free` and `mi_realloc` take those of all these functions.
#[expect(unsafe_code, reason = "the trait is unsafe, and the library is written in C")]
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let (size, align) = (layout.size(), layout.align());
        match is_given(size, align) {
            true => unsafe { mi::mi_malloc(size) }.cast(),
            false => unsafe { mi::mi_malloc_aligned(size, align) }.cast(),
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        unsafe { mi::mi_zalloc_aligned(layout.size(), layout.align()) }.cast()
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        match is_given(size, layout.align()) {
            true => unsafe { mi::mi_realloc(block.cast(), size) }.cast(),
            false => unsafe { mi::mi_realloc_aligned(block.cast(), size, layout.align()) }.cast(),
        }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, _layout: Layout) {
        unsafe { mi::mi_free(block.cast()) }
    }
}

#[expect(unsafe_code, reason = "the crate declares it only with a further dependency")]
unsafe extern "C" {
    /// May be called on any thread at any time.
    safe fn mi_collect(force: bool);
}

/// Turns transparent huge pages off for this process: they double the memory of a small node. The allocator's feature `no_thp` only
/// does not ask for them, and Debian and RHEL give them unasked.
extern "C" fn refuse_huge_pages() {
    // A sandbox may forbid it, which costs only that memory.
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}

/// The allocator takes its first pages before `main`. Its constructor has the number 101 or none; smaller ones run earlier.
// SAFETY: the function makes one system call, and needs nothing to be set up.
#[expect(unsafe_code, reason = "the section holds functions that run before `main`")]
#[unsafe(link_section = ".init_array.00100")]
#[used]
static BEFORE_THE_ALLOCATOR: extern "C" fn() = refuse_huge_pages;

/// Gives free pages back to the system: those that this thread keeps for itself, and those of no thread. On its own the allocator does
/// so only while it is busy, not after a burst.
pub fn return_unused() {
    mi_collect(true);
}

/// Calls [`return_unused`] from time to time, on a runtime with one thread.
pub async fn keep_returning() {
    loop {
        tokio::time::sleep(RETURN_AFTER).await;
        return_unused();
    }
}

#[cfg(test)]
#[expect(unsafe_code, reason = "as the allocator")]
mod tests {
    use super::*;

    unsafe extern "C" {
        fn mi_usable_size(block: *const u8) -> usize;
    }

    #[test]
    fn blocks_are_aligned_also_after_they_grow_or_shrink() {
        for align in [1, 2, 4, 8, 16, 32, 128, 8192] {
            let layout = |size| Layout::from_size_align(size, align).unwrap();
            let sizes = (1..300).chain([1000, 5000, 70_000, 600_000]);
            let check = |size: usize| unsafe {
                let (block, other) = (Allocator.alloc(layout(size)), size * 7 % 301 + 1);
                assert!(block.addr().is_multiple_of(align), "{size} by {align}");
                let block = Allocator.realloc(block, layout(size), other);
                assert!(block.addr().is_multiple_of(align), "{size} to {other} by {align}");
                (block, layout(other))
            };
            for (block, layout) in Vec::from_iter(sizes.map(check)) {
                unsafe { Allocator.dealloc(block, layout) };
            }
        }
    }

    #[test]
    fn rows_of_a_table_take_no_more_than_their_size() {
        let layout = Layout::new::<[u64; 12]>();
        for row in Vec::from_iter((0..2000).map(|_| unsafe { Allocator.alloc(layout) })) {
            assert_eq!(unsafe { mi_usable_size(row) }, layout.size());
            unsafe { Allocator.dealloc(row, layout) };
        }
    }
}
