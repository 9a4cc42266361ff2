import { REVISIONS_PER_MS, revisionAtMs, revisionToMs } from '../../src/base/times.ts';
import { InvariantViolation } from './invariant-violation.ts';

/** How far ahead of the voters' median clock a leader may be (`groups/host/cluster-clocks.ts`). */
const AHEAD_MS = 500;
/** Whole milliseconds, and residues of partitions. */
const ROUNDING_MS = 10;

export interface ClockCeilingOptions {
  /** What the clocks of all nodes show now. */
  readonly wallMs: () => ReadonlyMap<string, number>;
  /** The voters of each group, or only their number if any nodes may become voters. */
  readonly groups: readonly (readonly string[])[] | number;
  readonly nowMs: () => number;
  /** How fast a clock may run at most. */
  readonly fastestRate: number;
}

/**
 * Checks that a minority of wrong clocks moves no revision and no instant of a read ahead (rule
 * revisions-only-rise). Each clock counts with the highest time that it has shown, and has gone on
 * from there: other nodes may have heard nothing newer. After a restart a node may go on at its
 * durable bound, up to 3 s ahead.
 */
export class ClockCeiling {
  readonly #options: ClockCeilingOptions;
  readonly #peaksMs = new Map<string, number>();
  #lookedMs = 0;
  /** How high the ceiling was at each look at which it had risen. */
  readonly #heights: { readonly atMs: number; readonly highestMs: number }[] = [];
  #allowedMs = AHEAD_MS + ROUNDING_MS;

  constructor(options: ClockCeilingOptions) {
    this.#options = options;
  }

  /** To be called whenever a clock was moved. */
  look(): void {
    const { wallMs, nowMs, fastestRate } = this.#options;
    const sinceMs = (nowMs() - this.#lookedMs) * fastestRate;
    this.#lookedMs = nowMs();
    for (const [node, peakMs] of this.#peaksMs) this.#peaksMs.set(node, peakMs + sinceMs);
    for (const [node, shownMs] of wallMs()) {
      this.#peaksMs.set(node, Math.max(this.#peaksMs.get(node) ?? 0, shownMs));
    }
    this.#measure();
  }

  #measure(): void {
    const highestMs = this.#highestMedianMs() + this.#allowedMs;
    if (highestMs > this.highestMs) this.#heights.push({ atMs: this.#lookedMs, highestMs });
  }

  /** What the clocks of a quorum may show at most, at the last look. */
  get highestMs(): number {
    return this.#heights.at(-1)?.highestMs ?? 0;
  }

  /** The first moment of the world at which a node could believe that it is `wallMs`. */
  reachedAtMs(wallMs: number): number {
    const next = this.#heights.findIndex(({ highestMs }) => highestMs >= wallMs);
    const before = this.#heights.at(next < 0 ? -1 : next - 1);
    if (next === 0 || before === undefined) return -Infinity;
    const steadyMs = before.atMs + (wallMs - before.highestMs) / this.#options.fastestRate;
    return next < 0 ? steadyMs : Math.min(steadyMs, this.#heights[next]!.atMs);
  }

  /** A process has crashed. After the restart its clock begins at its durable bound. */
  crashed(leadMs: number): void {
    this.#allowedMs += leadMs;
    this.look();
  }

  check(instant: number, what: string): void {
    this.look();
    const { highestMs } = this;
    if (instant <= revisionAtMs(highestMs) + REVISIONS_PER_MS) return;
    const ahead = Math.round(revisionToMs(instant) - highestMs);
    throw new InvariantViolation(
      'Rule revisions-only-rise',
      `${what} ${instant} is ${ahead} ms ahead of what most clocks allow`,
    );
  }

  #highestMedianMs(): number {
    const { groups } = this.#options;
    const peaksMs = this.#peaksMs;
    if (typeof groups === 'number') return median(ascending([...peaksMs.values()]).slice(-groups));
    return Math.max(...groups.map((voters) => median(ascending(voters.map((node) => peaksMs.get(node)!)))));
  }
}

function ascending(values: readonly number[]): number[] {
  return [...values].sort((a, b) => a - b);
}

/**
 * The higher one of an even number, but the lower one of two: one wrong clock must not move time.
 */
function median(sorted: readonly number[]): number {
  return sorted.length === 2 ? sorted[0]! : sorted[sorted.length >> 1]!;
}
