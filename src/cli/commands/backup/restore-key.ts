import { revisionOf, type Moment } from '../../input/moment-option.ts';
import type { CairnClient, RawEntry } from '../../../client/index.ts';
import { withClient } from '../../connect/connection.ts';
import { NotFoundError, UsageError } from '../../exit-code.ts';
import { keyArgument, type PrintedKeyOptions } from '../../input/key-argument.ts';
import { say, timeOf, writeRecord, type Terminal } from '../../terminal/output.ts';
import { isSameValue } from './conditional-writes.ts';
import { LockFilter } from './lock-filter.ts';
import { sayLocks } from './restore-report.ts';

export type RestoreKeyOptions = PrintedKeyOptions & {
  readonly at: Moment;
  readonly ttl?: number;
  readonly delete?: true;
};

/** Writes the value that a key had at `options.at` again. */
export async function runRestoreKey(terminal: Terminal, text: string, options: RestoreKeyOptions): Promise<void> {
  const key = keyArgument(text, options);
  const name = JSON.stringify(text);
  const { revision, message } = await withClient(options, async (client) => {
    const at = revisionOf(options.at);
    const [old, current] = await Promise.all([client.getRaw(key, { at }), client.getRaw(key)]);
    const difference = {
      past: { key: Buffer.from(key), revision: old?.revision ?? 0, value: old },
      nowRevision: current?.revision ?? 0,
    };
    const locks = new LockFilter(client, at);
    if ((old ?? current) !== null && (await locks.locksAmong([difference])).length > 0) {
      return {
        revision: difference.nowRevision,
        message: 'is left alone, because it belongs to a lock or an election',
      };
    }
    sayLocks(terminal, locks);
    return old === null ? remove(client, key, current, options) : putAgain(client, key, old, current, options);
  });
  say(terminal, `${name} ${message}`);
  await writeRecord(terminal, options.output, { revision }, key);
}

interface Restored {
  readonly revision: number;
  /** Says what was done. It is printed after the name of the key. */
  readonly message: string;
}

async function putAgain(
  client: CairnClient,
  key: Uint8Array,
  old: RawEntry,
  current: RawEntry | null,
  { ttl }: RestoreKeyOptions,
): Promise<Restored> {
  const then = `the value of ${timeOf(old.revision)}`;
  if (current !== null && ttl === undefined && isSameValue(old, current)) {
    return { revision: current.revision, message: `has ${then} already; nothing was written` };
  }
  const put = {
    contentType: old.contentType,
    ...expiryOf(old, ttl),
    ifRevision: current?.revision ?? 0,
  };
  const { revision } = await client.putRaw(key, old.bytes, put);
  const replaced = current === null ? 'there was no key' : `it replaces revision ${current.revision}`;
  const end = put.expiresAt === undefined ? '' : `, and expires at ${put.expiresAt.toISOString()}`;
  return { revision, message: `has ${then} again${end}; ${replaced}` };
}

async function remove(
  client: CairnClient,
  key: Uint8Array,
  current: RawEntry | null,
  options: RestoreKeyOptions,
): Promise<Restored> {
  const then = `there was no key at ${timeOf(revisionOf(options.at))}`;
  if (current === null) throw new NotFoundError(`key_not_found: ${then}, and there is none now`);
  if (options.delete !== true) {
    throw new NotFoundError(
      `key_not_found: ${then}; nothing was changed. To restore that state by deleting the key, pass --delete`,
    );
  }
  const { revision } = await client.delete(key, { ifRevision: current.revision });
  return { revision, message: `is deleted, as ${then}; it had revision ${current.revision}` };
}

/** Without `ttl` the value keeps the expiry that it had. */
function expiryOf({ expiresAt }: RawEntry, ttl: number | undefined): { ttlSeconds?: number; expiresAt?: Date } {
  if (ttl !== undefined) return ttl === 0 ? {} : { ttlSeconds: ttl };
  if (expiresAt === undefined) return {};
  if (expiresAt.getTime() > Date.now()) return { expiresAt };
  const remedy = 'pass --ttl with a new time to live, or 0 for no expiry';
  throw new UsageError(`the value has expired at ${expiresAt.toISOString()}; ${remedy}`);
}
