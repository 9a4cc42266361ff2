import { readSystemFile } from './machine-limits.ts';

/** Names the library that replaces the system's `malloc` in a process. Null if there is none, or outside Linux. */
export function loadedAllocator(pid: number | 'self' = 'self'): string | null {
  // `LD_PRELOAD` is no proof, because a process also starts if that library is missing.
  return /\/lib(jemalloc|tcmalloc|mimalloc)[\w-]*\.so/.exec(readSystemFile(`/proc/${pid}/maps`))?.[1] ?? null;
}
