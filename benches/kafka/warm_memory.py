"""Keeps a virtual machine from returning its free memory to the host, after which touching it again is slow."""

import mmap
from collections import deque

# Linux returns only whole free blocks of 2 MiB, so one used page in each MiB keeps them all.
STRIDE_BYTES = 1 << 20
# The earlier mappings keep the memory that a run has used and freed.
mappings: deque[mmap.mmap] = deque(maxlen=8)


def warm_memory(n_mib: int) -> None:
    """Touches so much memory, and frees nearly all of it for the next run's page cache."""
    memory = mmap.mmap(-1, n_mib << 20, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS)
    memory.madvise(mmap.MADV_NOHUGEPAGE)
    memory[:: mmap.PAGESIZE] = bytes(len(memory) // mmap.PAGESIZE)
    for start in range(0, len(memory), STRIDE_BYTES):
        memory.madvise(mmap.MADV_DONTNEED, start + mmap.PAGESIZE, STRIDE_BYTES - mmap.PAGESIZE)
    mappings.append(memory)
