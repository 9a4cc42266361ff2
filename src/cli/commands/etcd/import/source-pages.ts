// etcd counts the whole range of a request, whatever its limit. Pages that each reach to the end of the keyspace would
// therefore take quadratic time. So when much of a range remains, the range is split at the end of each prefix that the
// keys of the last page share. How often etcd visits a key then depends on the key's length, not on the number of keys.

import { compareBytes } from '../../../../base/bytes.ts';
import { CairnError } from '../../../../base/errors.ts';
import { immediateSuccessor, successorOfPrefix } from '../../../../base/key-ranges.ts';
import { keyValueBytes } from '../../../../database/commands/etcd/selection.ts';
import type { KeySpan, KeyValue, RangeResponse } from '../../../../encoding/codec/etcd-messages.ts';
import { EVERY_KEY } from './source.ts';

const [FIRST_PAGE_KEYS, MAX_PAGE_KEYS] = [16, 500];
const PAGE_BYTES = 4 << 20;
const MAX_UNSPLIT_PAGES = 8;

export type ReadRange = (request: KeySpan & { readonly limit: number }) => Promise<Omit<RangeResponse, 'header'>>;

/** Yields all keys in order. Each page has the newest revision, so a compaction cannot interrupt a long copy. */
export async function* sourcePages(read: ReadRange): AsyncGenerator<readonly KeyValue[]> {
  /** The ends of the ranges that remain, the nearest last. */
  const ends: Uint8Array[] = [];
  let key: Uint8Array | undefined = EVERY_KEY.key;
  let limit = FIRST_PAGE_KEYS;
  while (key !== undefined) {
    let page: Awaited<ReturnType<ReadRange>>;
    try {
      page = await read({ key, rangeEnd: ends.at(-1) ?? EVERY_KEY.rangeEnd, limit });
    } catch (error) {
      if (!(error instanceof CairnError && error.code === 'too_large') || limit === 1) throw error;
      limit = 1;
      continue;
    }
    const { kvs, more, count } = page;
    key = more ? immediateSuccessor(kvs.at(-1)!.key) : ends.pop();
    if (kvs.length === 0) continue;
    if (more && count > MAX_UNSPLIT_PAGES * limit) splitAtSharedPrefixes(kvs[0]!.key, kvs.at(-1)!.key, ends);
    const averageBytes = kvs.reduce((sum, each) => sum + keyValueBytes(each), 0) / kvs.length;
    limit = Math.min(2 * limit, MAX_PAGE_KEYS, Math.ceil(PAGE_BYTES / averageBytes));
    yield kvs;
  }
}

function splitAtSharedPrefixes(first: Uint8Array, last: Uint8Array, ends: Uint8Array[]): void {
  for (let i = 0; i < first.length && first[i] === last[i]; i++) {
    const end = successorOfPrefix(last.subarray(0, i + 1));
    if (end !== null && (ends.length === 0 || compareBytes(end, ends.at(-1)!) < 0)) ends.push(end);
  }
}
