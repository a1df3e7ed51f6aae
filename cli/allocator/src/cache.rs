//! A per-thread cache of small blocks in front of mimalloc.
//!
//! mimalloc hands out every free block of a page before it reuses one. After a burst has filled its pages, a node therefore
//! cycles through more memory than a core's cache holds, and the first write to a new block is the hottest instruction of the write path.
//! This cache reuses the most recently freed block instead.
//!
//! A cached block keeps its whole page resident, and the blocks that a burst leaves behind are spread over thousands of pages. So
//! [`expire`] makes each thread empty its cache.
//!
//! For the same reason, medium blocks come from the system's allocator. mimalloc has large pages for each of their sizes and
//! each thread, whereas the C library can return every free 4 KiB between its blocks.

#![expect(unsafe_code, reason = "an allocator is unsafe by its interface")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::ptr;
use std::sync::atomic::{AtomicUsize, Ordering};

use mimalloc::MiMalloc;

/// The alignment of cached blocks, and the step between their sizes.
const STEP: usize = 16;

/// The number of cached sizes, which cover up to 1 KiB.
const CLASSES: usize = 64;

/// The most blocks of one size that a thread keeps: enough for a batch of requests.
const CLASS_BLOCKS_MAX: usize = 128;

/// The most bytes of one size that a thread keeps, which bounds its cache to 2 MiB.
const CLASS_BYTES_MAX: usize = 32 * 1024;

/// The largest medium block. mimalloc gives each larger one a page of its own.
const MEDIUM_BYTES_MAX: usize = 80 * 1024;

/// The number of calls of [`expire`].
static EPOCH: AtomicUsize = AtomicUsize::new(0);

/// mimalloc with the cache.
#[derive(Debug)]
pub struct Allocator;

/// Free blocks of one size. Each begins with a pointer to the next.
struct Stack {
    top: Cell<*mut u8>,
    blocks: Cell<usize>,
}

struct Cache {
    stacks: [Stack; CLASSES],
    /// The [`EPOCH`] in which it was last emptied.
    epoch: Cell<usize>,
}

thread_local! {
    static CACHE: Cache = const {
        Cache {
            stacks: [const { Stack { top: Cell::new(ptr::null_mut()), blocks: Cell::new(0) } }; CLASSES],
            epoch: Cell::new(0),
        }
    };
}

/// Makes each thread return its cached blocks and its empty pages, at its next allocation that misses the cache.
pub(crate) fn expire() {
    EPOCH.fetch_add(1, Ordering::Relaxed);
}

/// The class of a small layout. All blocks of a class come from mimalloc with [`layout_of`] that class, so they are interchangeable.
#[inline]
fn class_of(layout: Layout) -> Option<usize> {
    let class = layout.size().wrapping_sub(1) / STEP;
    (class < CLASSES && layout.align() <= STEP).then_some(class)
}

#[inline]
fn is_medium(layout: Layout) -> bool {
    (CLASSES * STEP + 1..=MEDIUM_BYTES_MAX).contains(&layout.size())
}

#[inline]
fn layout_of(class: usize) -> Layout {
    // SAFETY: `STEP` is a power of two, and the size is at most 1 KiB.
    unsafe { Layout::from_size_align_unchecked((class + 1) * STEP, STEP) }
}

impl Cache {
    #[inline]
    fn pop(&self, class: usize) -> Option<*mut u8> {
        let stack = &self.stacks[class];
        let block = stack.top.get();
        stack.blocks.set(stack.blocks.get().checked_sub(1)?);
        // SAFETY: the stack was not empty, so it owns `block`, in which `push` has stored a pointer.
        stack.top.set(unsafe { block.cast::<*mut u8>().read() });
        Some(block)
    }

    /// Takes a block, unless its stack is full.
    ///
    /// # Safety
    ///
    /// The block must be of this class, and no longer in use.
    #[inline]
    unsafe fn push(&self, class: usize, block: *mut u8) -> bool {
        let stack = &self.stacks[class];
        let blocks = stack.blocks.get() + 1;
        let has_capacity = blocks <= CLASS_BLOCKS_MAX && blocks * layout_of(class).size() <= CLASS_BYTES_MAX;
        if has_capacity {
            // SAFETY: the block is unused, and its size and alignment of at least `STEP` suffice for a pointer.
            unsafe { block.cast::<*mut u8>().write(stack.top.replace(block)) };
            stack.blocks.set(blocks);
        }
        has_capacity
    }

    #[inline]
    fn clear_if_expired(&self) {
        let epoch = EPOCH.load(Ordering::Relaxed);
        if self.epoch.replace(epoch) != epoch {
            self.clear();
            mimalloc::collect(false);
        }
    }

    #[cold]
    fn clear(&self) {
        for class in 0..CLASSES {
            while let Some(block) = self.pop(class) {
                // SAFETY: the block is unused, and came from mimalloc with this layout.
                unsafe { MiMalloc.dealloc(block, layout_of(class)) };
            }
        }
    }
}

impl Drop for Cache {
    fn drop(&mut self) {
        self.clear();
    }
}

// SAFETY: the requested size alone selects a block's allocator. Its layout there covers the requested one, and it is either in use or in
// one thread's cache. Both allocators free a block on any thread. A thread whose cache has been dropped uses mimalloc directly.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let class = class_of(layout);
        let cached = class.and_then(|class| CACHE.try_with(|cache| cache.pop(class)).ok()?);
        cached.unwrap_or_else(|| {
            let _ = CACHE.try_with(Cache::clear_if_expired);
            // SAFETY: neither layout is empty.
            unsafe {
                match is_medium(layout) {
                    true => System.alloc(layout),
                    false => MiMalloc.alloc(class.map_or(layout, layout_of)),
                }
            }
        })
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        let class = class_of(layout);
        // SAFETY: the caller gives up a block that was allocated for this layout, and so has its class.
        unsafe {
            if is_medium(layout) {
                System.dealloc(block, layout);
            } else if !class.is_some_and(|class| CACHE.try_with(|cache| cache.push(class, block)) == Ok(true))
            {
                MiMalloc.dealloc(block, class.map_or(layout, layout_of));
            }
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: neither layout is empty.
        unsafe {
            match is_medium(layout) {
                true => System.alloc_zeroed(layout),
                false => MiMalloc.alloc_zeroed(class_of(layout).map_or(layout, layout_of)),
            }
        }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller guarantees that `size` is valid with this alignment, and that `block` was allocated for `layout`. A new block
        // does not overlap it, and both hold the bytes that are copied.
        unsafe {
            let new_layout = Layout::from_size_align_unchecked(size, layout.align());
            match (class_of(layout), class_of(new_layout)) {
                (None, None) if is_medium(layout) && is_medium(new_layout) => {
                    System.realloc(block, layout, size)
                }
                (None, None) if !is_medium(layout) && !is_medium(new_layout) => {
                    MiMalloc.realloc(block, layout, size)
                }
                (Some(old), Some(new)) if old == new => block,
                _ => {
                    let moved = self.alloc(new_layout);
                    if !moved.is_null() {
                        ptr::copy_nonoverlapping(block, moved, layout.size().min(size));
                        self.dealloc(block, layout);
                    }
                    moved
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[global_allocator]
    static ALLOCATOR: Allocator = Allocator;

    #[test]
    fn the_last_freed_block_is_reused_first_and_the_cache_is_bounded_and_expires() {
        for (size, max) in [(1, CLASS_BLOCKS_MAX), (CLASSES * STEP, 32)] {
            let mut blocks: Vec<Vec<u8>> = (0..2 * max).map(|_| vec![1; size]).collect();
            let last_cached = blocks[max - 1].as_ptr();
            blocks.clear();
            let class = class_of(Layout::array::<u8>(size).unwrap()).unwrap();
            assert_eq!(CACHE.with(|cache| cache.stacks[class].blocks.get()), max);
            let reused = std::hint::black_box(vec![1_u8; size]);
            assert_eq!(reused.as_ptr(), last_cached);

            expire();
            drop(std::hint::black_box(vec![1_u8; CLASSES * STEP + 1]));
            assert_eq!(CACHE.with(|cache| cache.stacks[class].blocks.get()), 0);
        }
    }

    #[test]
    fn blocks_keep_their_contents_and_alignment_across_sizes_and_threads() {
        #[repr(align(64))]
        struct Aligned(u8);

        let filled = |size: usize| (0..size).map(move |at| (at + size) as u8);
        let sizes = (1..CLASSES * STEP + 3 * STEP).chain(MEDIUM_BYTES_MAX..MEDIUM_BYTES_MAX + 3);
        let grown = |size| {
            let mut bytes = Vec::new();
            for byte in filled(size) {
                bytes.reserve_exact(1);
                bytes.push(byte);
            }
            (bytes, Box::new(Aligned(size as u8)))
        };
        let all: Vec<_> = std::thread::scope(|scope| {
            let thread = scope.spawn(|| sizes.clone().map(grown).collect());
            thread.join().unwrap()
        });
        for (size, (mut bytes, aligned)) in sizes.zip(all) {
            bytes.truncate(size / 2);
            bytes.shrink_to_fit();
            assert!(bytes.into_iter().eq(filled(size).take(size / 2)), "{size}");
            assert_eq!((ptr::from_ref(&*aligned).addr() % 64, aligned.0), (0, size as u8));
            assert!(vec![0_u8; size].iter().all(|byte| *byte == 0), "{size}");
        }
    }
}
