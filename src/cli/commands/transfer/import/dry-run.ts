import { MAX_USER_KEY_BYTES } from '../../../../lsm/row-key.js';
import { UsageError } from '../../../exit-code.js';
import { keyBytesOf } from '../operation-sender.js';
import { jsonObject, keyMembers, say, valueMembers, write, type Terminal } from '../../../terminal/output.js';
import type { Progress } from '../../../terminal/progress.js';
import { hasExpired } from '../write-lines.js';
import { positionOf, type Item } from './format.js';

const SHOWN_KEYS = 10;
const MAX_SHOWN_VALUE_BYTES = 2_000;

/**
 * Reads and checks all items, and prints the first ones as lines of an export. It needs no node.
 */
export async function dryRun(
  terminal: Terminal,
  pages: AsyncIterable<readonly Item[]>,
  progress: Progress,
): Promise<void> {
  const shown: string[] = [];
  let count = 0;
  let expired = 0;
  try {
    for await (const items of pages) {
      for (const item of items) {
        checkKey(item);
        if (hasExpired(item)) expired++;
        else if (++count <= SHOWN_KEYS) shown.push(`${lineOf(item)}\n`);
        progress.update(item.number);
      }
    }
  } finally {
    progress.stop();
    await write(terminal, shown.join(''));
  }
  const skipped = expired === 0 ? '' : `, and skip ${expired} that expired`;
  say(terminal, `dry run: an import would write ${count} ${count === 1 ? 'key' : 'keys'}${skipped}`);
}

function checkKey(item: Item): void {
  const { length } = keyBytesOf(item.operation);
  if (length >= 1 && length <= MAX_USER_KEY_BYTES) return;
  throw new UsageError(`${positionOf(item)}: expected a key of 1 to ${MAX_USER_KEY_BYTES} bytes, found ${length}`);
}

function lineOf({ operation }: Item): string {
  const key = keyMembers(keyBytesOf(operation));
  if ('delete' in operation) return jsonObject({ delete: key['key'], deleteBase64: key['keyBase64'] });
  const { bytes, contentType = 'application/octet-stream' } =
    'bytes' in operation
      ? operation
      : { bytes: Buffer.from(JSON.stringify(operation.value)), contentType: 'application/json' };
  return jsonObject({
    ...key,
    ...(bytes.length > MAX_SHOWN_VALUE_BYTES
      ? { valueBytes: String(bytes.length) }
      : valueMembers({ bytes, contentType, revision: 0 })),
    ttl: operation.ttlSeconds?.toString(),
    expiresAt: operation.expiresAt && JSON.stringify(operation.expiresAt),
  });
}
