import { readRange } from '../api/keys.js';
import { compareKeys } from './key-order.js';
import { levelOf, type LevelPage } from './grouping.js';

const SEPARATORS = ['/', ':'] as const;
const PAGE_ENTRIES = 200;

/**
 * One page of the keys and groups directly below `prefix`. A range can group by one separator only,
 * so this asks once for each. Each answer alone tells all entries up to its end: what it has
 * grouped or listed may only have to be cut at the other separator. The one that reaches further is
 * taken, so a million keys `user:1` below `user:` don't hide what comes behind them.
 */
export async function readLevel(
  prefix: string,
  from: string,
  at: number | undefined,
  signal: AbortSignal,
): Promise<LevelPage> {
  const pages = await Promise.all(
    SEPARATORS.map((delimiter) =>
      readRange(
        { prefix, delimiter, at, keysOnly: true, limit: PAGE_ENTRIES, ...(from === '' ? {} : { startKey: from }) },
        signal,
      ),
    ),
  );
  const levels = pages.map((page) => levelOf(page, prefix));
  return levels.reduce((best, level) => (reachesFurther(level, best) ? level : best));
}

function reachesFurther(a: LevelPage, b: LevelPage): boolean {
  if (b.next === null) return false;
  return a.next === null || compareKeys(a.next, b.next) > 0;
}
