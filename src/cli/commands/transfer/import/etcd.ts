/**
 * `etcdctl get -w json` prints
 * {"header":{...},"kvs":[{"key","value","lease",...}],"more":true,"count":2}, with keys and values
 * in base64. It leaves out each member that is empty, 0 or false.
 */
import { END } from '../../../../encoding/import/json-splitter.ts';
import { UsageError } from '../../../exit-code.ts';
import { base64Member, foreignItems, type ReadEntry } from './foreign-value.ts';
import type { Item, ReadOptions, Source } from './format.ts';
import { checked, JsonStream } from './json-stream.ts';

export const ETCD_MEMBERS: ReadonlySet<string> = new Set(['header', 'kvs', 'more', 'count']);
const NO_BYTES = Buffer.alloc(0);

/**
 * The answers of several calls may follow each other. Only the last one must have reached the end
 * of its range.
 */
export async function* readEtcdDump(source: Source, options: ReadOptions): AsyncGenerator<Item> {
  const json = new JsonStream(source.chunks);
  let hasMore;
  do {
    hasMore = false;
    for await (const { name, number } of json.members()) {
      if (!ETCD_MEMBERS.has(name)) {
        const found = JSON.stringify(name.slice(0, 100));
        throw new UsageError(`line ${number}: expected "header", "kvs", "more" or "count" of etcdctl, found ${found}`);
      }
      if (name === 'kvs') yield* foreignItems(json, source, entryReader(options));
      else {
        const value = checked(await json.piece());
        hasMore ||= name === 'more' && value.toString() === 'true';
      }
    }
  } while ((await json.peek()) !== END);
  if (hasMore && options.partial !== true) {
    throw new UsageError(
      'the file has only a part of the range ("more":true). Run etcdctl without --limit, ' +
        'or accept a part with --partial',
    );
  }
}

function entryReader({ leased }: ReadOptions): ReadEntry {
  return (members, warn) => {
    const key = base64Member(members, 'key');
    const hasLease = !/^"?0"?$/.test(members.get('lease')?.toString() ?? '0');
    if (hasLease && leased === 'skip') return null;
    if (hasLease && leased === undefined) {
      const remedy = '--leased skip leaves such keys out, and --leased keep silences this warning';
      warn('lease', `a key with a lease never expires after the import, as the file lacks the lease's TTL. ${remedy}`);
    }
    if (members.has('value')) return [key, base64Member(members, 'value')];
    warn(
      'empty',
      'a key has no value in the file, and is stored with an empty value. If etcdctl ran with --keys-only, ' +
        'export again without it',
    );
    return [key, NO_BYTES];
  };
}
