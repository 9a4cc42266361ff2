// {#row} counts from 1 in every file, so a second file with the same --key would replace the records of the first. Such
// an import therefore stops at a key that exists with another value. A repeated import finds equal values, and passes.

import type { CairnClient } from '../../../../client/index.ts';
import { UsageError } from '../../../exit-code.ts';
import { keyCell, warn, type Terminal } from '../../../terminal/output.ts';
import { entriesOf, KEYS_PER_READ } from '../../backup/lock-filter.ts';
import { keyBytesOf } from '../operation-sender.ts';
import { positionText, type Item } from './format.ts';
import { grouped, nullIfForbidden } from './import-locks.ts';

type Pages = AsyncIterable<readonly Item[]>;

/**
 * Yields the items before the first one that would replace a value, then throws. All keys begin with `prefix`. An item
 * waits for no more items than the `batchSize` that its write waits for.
 */
export async function* untilReplacement(
  terminal: Terminal,
  client: CairnClient,
  prefix: string,
  pages: Pages,
  batchSize: number,
): Pages {
  // A first import needs no further reads. The user may be allowed to read the keys, but not the whole prefix.
  const first = await client.rangeKeys({ prefix, limit: 1 }).next().catch(nullIfForbidden);
  if (first?.done === true) return yield* pages;
  let hasWarned = false;
  for await (const items of grouped(pages, () => true, batchSize)) {
    const parts: Item[][] = [];
    for (let at = 0; at < items.length; at += KEYS_PER_READ) parts.push(items.slice(at, at + KEYS_PER_READ));
    const found = await Promise.all(parts.map((part) => replacingAmong(client, part).catch(nullIfForbidden)));
    if (found.includes(null) && !hasWarned) {
      warn(terminal, 'reads are forbidden, so the import cannot tell whether it replaces the rows of another file');
      hasWarned = true;
    }
    const [item] = found.flatMap((replacing) => replacing ?? []);
    yield item === undefined ? items : items.slice(0, items.indexOf(item));
    if (item === undefined) continue;
    throw new UsageError(
      `${positionText(item)}: the key ${JSON.stringify(keyCell(keyBytesOf(item.operation)))} exists with another value. ` +
        '{#row} counts from 1 in every file, so give this file its own prefix in --key, ' +
        'or replace the stored values with --duplicates last',
    );
  }
}

async function replacingAmong(client: CairnClient, items: readonly Item[]): Promise<Item[]> {
  const keys = items.map(({ operation }) => keyBytesOf(operation));
  const entries = await entriesOf(client, keys);
  return items.filter(({ operation, isExpired }, i) => {
    const stored = entries[i]?.bytes;
    if (stored === undefined || isExpired === true) return false;
    return !('bytes' in operation) || Buffer.compare(stored, operation.bytes) !== 0;
  });
}
