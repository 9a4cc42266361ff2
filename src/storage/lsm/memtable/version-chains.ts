import type { Revision } from '../../../base/times.ts';
import { FIRST_VERSION_WORDS, HAS_OLDER, LATER_VERSION_WORDS, ROW_HEADER_WORDS } from './layout.ts';

/** The word at which a version's record starts. */
export function recordWord(words: Int32Array, version: number): number {
  return version + (words[version + 1]! < 0 ? LATER_VERSION_WORDS : FIRST_VERSION_WORDS);
}

function depthOf(words: Int32Array, version: number): number {
  return words[version + 1]! < 0 ? words[version + 5]! : 0;
}

/**
 * The jump link of the version that is one newer than `older`. It passes two jumps when these have
 * equal length, otherwise one version. So from any version each depth is reached in at most 3
 * log2(n) links.
 */
export function jumpLink(words: Int32Array, older: number): number {
  return jumpLength(depthOf(words, older) + 1) === 1 ? older : words[words[older + 4]! + 4]!;
}

/**
 * How many versions the jump from `depth` passes: the last term when `depth` is written as a sum of numbers 2^k - 1,
 * the largest first. Reading it from older versions would cost two cache misses.
 */
function jumpLength(depth: number): number {
  let rest = depth;
  for (;;) {
    const term = (1 << (31 - Math.clz32(rest + 1))) - 1;
    if (term === rest) return term;
    rest -= term;
  }
}

/** The versions of a row, newest first. */
export class VersionChains {
  readonly #words: Int32Array;

  constructor(words: Int32Array) {
    this.#words = words;
  }

  revision(version: number): Revision {
    const words = this.#words;
    return (words[version + 1]! & ~HAS_OLDER) * 0x1_0000_0000 + (words[version]! >>> 0);
  }

  /** The number of older versions. */
  depth(version: number): number {
    return depthOf(this.#words, version);
  }

  /** The next older version, or 0. */
  older(version: number): number {
    const words = this.#words;
    return words[version + 1]! < 0 ? words[version + 3]! : 0;
  }

  /** The row's first version, which lies right after its key. */
  oldest(row: number): number {
    return row + ROW_HEADER_WORDS + ((this.#words[row + 1]! + 3) >>> 2);
  }

  /** The next newer version in the row, or 0. */
  newer(row: number, version: number): number {
    const words = this.#words;
    let found = words[row]!;
    if (found === version) return 0;
    const wanted = depthOf(words, version) + 1;
    while (depthOf(words, found) > wanted) {
      const jump = words[found + 4]!;
      found = depthOf(words, jump) >= wanted ? jump : words[found + 3]!;
    }
    return found;
  }

  /** The newest version from `newest` on that is not above `at`, or 0. */
  find(newest: number, at: Revision): number {
    const words = this.#words;
    let version = newest;
    while (this.revision(version) > at) {
      if (words[version + 1]! >= 0) return 0;
      const jump = words[version + 4]!;
      version = this.revision(jump) > at ? jump : words[version + 3]!;
    }
    return version;
  }
}
