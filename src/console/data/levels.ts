import { readRange } from '../api/keys.js';
import { compareKeys } from './key-order.js';
import { levelOf, type LevelPage } from './grouping.js';

const SEPARATORS = ['/', ':'] as const;
const PAGE_ENTRIES = 200;

/**
 * Reads one page of the keys and groups directly below `prefix`. A range can group by only one separator, so this
 * function sends a request for each separator. Either response is complete up to its last entry, once its entries are
 * cut at the other separator. The response that reaches further is used, so that a million keys below `user:` do not
 * hide the groups after them.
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
