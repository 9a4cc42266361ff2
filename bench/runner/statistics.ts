import { endedChildrenCpuMs } from './child.ts';
import type { Bar, Figure, Series } from './row.ts';

export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

export function median(values: readonly number[]): number {
  if (values.length === 0) throw new Error('expected at least one value, found none');
  const sorted = values.toSorted((a, b) => a - b);
  const middle = sorted.length >> 1;
  const upper = sorted[middle] ?? Number.NaN;
  return sorted.length % 2 === 1 ? upper : ((sorted[middle - 1] ?? Number.NaN) + upper) / 2;
}

/** The value at this share (0 to 1) of the sorted values; NaN without values. */
export function percentile(values: readonly number[], share: number): number {
  const sorted = values.toSorted((a, b) => a - b);
  return sorted[Math.max(0, Math.ceil(sorted.length * share) - 1)] ?? Number.NaN;
}

/** The median of ours over the median of the reference. */
export function ratioFigure(name: string, title: string, bar: Bar | null, ours: Series, reference: Series): Figure {
  const value = median(ours.rounds) / median(reference.rounds);
  return { name, title, against: reference.name, value, unit: 'x', bar, ours, reference };
}

/** The median of the rounds, without a reference or a bar. */
export function plainFigure(name: string, title: string, unit: Figure['unit'], rounds: readonly number[]): Figure {
  const ours = { name: 'Cairn', unit, rounds };
  return { name, title, against: '', value: median(rounds), unit, bar: null, ours, reference: null };
}

/** The range of single rounds: of their ratios if the figure has a reference. */
export function spread({ ours, reference }: Figure): { readonly lowest: number; readonly highest: number } {
  const values = ours.rounds.map((value, round) => value / (reference?.rounds[round] ?? 1));
  return { lowest: Math.min(...values), highest: Math.max(...values) };
}

/** 'aim', 'reach' or 'short': the best bar that the value clears. */
export function verdict({
  value,
  bar,
  flaw,
}: Pick<Figure, 'value' | 'bar' | 'flaw'>): 'aim' | 'reach' | 'short' | null {
  if (bar === null || flaw !== undefined) return null;
  const clears = (limit: number): boolean => (bar.better === 'higher' ? value >= limit : value <= limit);
  return clears(bar.aim) ? 'aim' : clears(bar.reach) ? 'reach' : 'short';
}

export interface Contestant {
  readonly name: string;
  /** Runs one round and resolves with its figure. */
  readonly run: (seconds: number) => Promise<number>;
}

/**
 * Runs the rounds of all contestants in turn, after a short round each to warm up. So other work on
 * the machine slows all of them alike. Returns one array per contestant, in their order. A single
 * round only checks that everything runs, and needs no warm-up.
 */
export async function interleave(
  rounds: number,
  seconds: number,
  contestants: readonly Contestant[],
  say: (text: string) => void,
): Promise<number[][]> {
  if (rounds > 1) for (const { run } of contestants) await run(Math.min(seconds, 2));
  const results: number[][] = contestants.map(() => []);
  for (let round = 0; round < rounds; round++) {
    for (const [index, { name, run }] of contestants.entries()) {
      const before = endedChildrenCpuMs();
      const value = await run(seconds);
      const clientMs = endedChildrenCpuMs() - before;
      const client = clientMs > 0 ? `; the client took ${clientMs} ms of CPU` : '';
      results[index]?.push(value);
      say(`${name}: ${Math.round(value).toLocaleString('en')} (round ${round + 1} of ${rounds}${client})`);
    }
  }
  return results;
}
