import { jsonProblem } from '../../../../encoding/codec/json-scan.js';
import { valueProblem } from '../../../../database/commands/write-limits.js';
import { MAX_USER_KEY_BYTES } from '../../../../storage/lsm/row-key.js';
import { UsageError } from '../../../exit-code.js';
import { keyBytesOf } from '../operation-sender.js';
import { jsonObject, keyMembers, say, valueMembers, warn, write, type Terminal } from '../../../terminal/output.js';
import type { Progress } from '../../../terminal/progress.js';
import { hasExpired } from '../write-lines.js';
import { positionOf, type Item } from './format.js';

const SHOWN_KEYS = 10;
const MAX_SHOWN_VALUE_BYTES = 2_000;
/** The default of a node's --max-value-mb, and its upper limit. */
const DEFAULT_VALUE_BYTES = 1 << 20;
const MAX_VALUE_BYTES = 16 << 20;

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
  let largestBytes = 0;
  try {
    for await (const items of pages) {
      for (const item of items) {
        checkKey(item);
        if (!hasExpired(item)) largestBytes = Math.max(largestBytes, checkValue(item));
        if (hasExpired(item)) expired++;
        else if (++count <= SHOWN_KEYS) shown.push(`${lineOf(item)}\n`);
        progress.update(item.number);
      }
    }
  } finally {
    progress.stop();
    await write(terminal, shown.join(''));
  }
  if (largestBytes > DEFAULT_VALUE_BYTES) {
    const flag = `--max-value-mb ${Math.ceil(largestBytes / (1 << 20))}`;
    warn(terminal, `the largest value has ${largestBytes} bytes, so the nodes need at least ${flag}`);
  }
  const skipped = expired === 0 ? '' : `, and skip ${expired} that expired`;
  say(terminal, `dry run: an import would write ${count} ${count === 1 ? 'key' : 'keys'}${skipped}`);
}

function checkKey(item: Item): void {
  const { length } = keyBytesOf(item.operation);
  if (length >= 1 && length <= MAX_USER_KEY_BYTES) return;
  throw new UsageError(`${positionOf(item)}: expected a key of 1 to ${MAX_USER_KEY_BYTES} bytes, found ${length}`);
}

/** Throws for a value that no node accepts. Returns its size. */
function checkValue(item: Item): number {
  if (!('bytes' in item.operation)) return 0;
  const { bytes, contentType } = item.operation;
  const problem =
    valueProblem(bytes.length, MAX_VALUE_BYTES) ??
    (contentType === 'application/json' ? jsonProblem(bytes, 0, bytes.length) : null);
  if (problem !== null) throw new UsageError(`${positionOf(item)}: ${problem.message}`);
  return bytes.length;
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
