import { compareBytes } from '../base/bytes.ts';
import { immediateSuccessor, successorOfPrefix, without, type KeyRange } from '../base/key-ranges.ts';
import { encodeRequestFrame } from '../encoding/codec/client-protocol.ts';
import type { Calls } from './calls.ts';
import { asPartial, ClientError, ConflictError, invalid } from './errors.ts';
import { bytesOf, NO_BYTES, wanted, type WireItem } from './fields.ts';
import type { CallOptions, DeleteRangeOptions, RangeOptions, WriteOptions } from './options.ts';
import type { KeyVersion } from './pending-writes.ts';
import { pagesOf } from './range.ts';
import { readRights } from './rights.ts';
import { PageLimit } from './stream.ts';

/** Deletes one key, as the client's `delete` does. */
type DeleteKey = (key: Uint8Array, options: WriteOptions) => Promise<{ deleted: boolean }>;

/** Keys that are read together, then deleted together. */
const PAGE_KEYS = 1000;

/**
 * Deletes the keys that have not changed since `options.revision`, or else since the first page was read. Each page is
 * read at the current time, so the deletion does not need the history at that revision.
 */
export async function deleteRange(
  calls: Calls,
  options: DeleteRangeOptions,
  deleteKey: DeleteKey,
): Promise<{ deleted: number; revision: number }> {
  const range = rangeOf(options);
  const deletion = new RangeDeletion(calls, options, deleteKey);
  try {
    let page = await (options.revision === undefined ? deletion.takeSnapshot(range) : deletion.readPage(range));
    if (page.length > 0) await deletion.deleteForbidden(range);
    await deletion.deleteMissedWrites();
    for (;;) {
      const rest = page.length < PAGE_KEYS ? null : { ...range, startKey: immediateSuccessor(keyOf(page.at(-1)!)) };
      // The next page is read while this one is on its way to the disk.
      const [deleted, next] = await Promise.allSettled([deletion.deletePage(page), rest && deletion.readPage(rest)]);
      options.onProgress?.(deletion.deleted);
      if (deleted.status === 'rejected') throw deleted.reason;
      if (next.status === 'rejected') throw next.reason;
      if (next.value === null) return { deleted: deletion.deleted, revision: deletion.upTo };
      page = next.value;
    }
  } catch (error) {
    throw deletion.deleted > 0 || deletion.mayHaveDeletedMore ? asPartial(error) : error;
  }
}

class RangeDeletion {
  deleted = 0;
  /** A failed request may have deleted keys that `deleted` does not count. */
  mayHaveDeletedMore = false;
  /** Keys written above this revision stay. It is 0 until the first page, unless it was given. */
  upTo: number;
  readonly #calls: Calls;
  readonly #call: CallOptions;
  readonly #deleteKey: DeleteKey;
  /** A given revision may come from a write to any partition, whose clock may be ahead. */
  readonly #everywhere: boolean;
  /** The versions above `upTo` that this client has written before the call. */
  #missed: KeyVersion[] = [];
  /** The keys that this client has written after the call, but at or below `upTo`. */
  #spared: ReadonlySet<string> = new Set();

  constructor(calls: Calls, options: DeleteRangeOptions, deleteKey: DeleteKey) {
    const { prefix: _p, startKey: _s, endKey: _e, onProgress: _o, revision, ...call } = options;
    this.upTo = revision ?? 0;
    this.#calls = calls;
    this.#call = call;
    this.#deleteKey = deleteKey;
    this.#everywhere = revision !== undefined;
  }

  /** Reads the first page, and finds the client's own writes that are on the wrong side of its read timestamp. */
  async takeSnapshot(range: KeyRange): Promise<WireItem[]> {
    const endObservation = this.#calls.writes.observe(range);
    const reading = this.readPage(range);
    const versions = reading.then(endObservation, endObservation);
    const page = await reading;
    const limit = new PageLimit(this.#calls.limitsOf(this.#call), this.#calls.ports.clock);
    const { earlier, later } = await limit.waitFor(versions);
    this.#missed = earlier.filter(({ revision }) => revision > this.upTo);
    this.#spared = new Set(later.filter(({ revision }) => revision <= this.upTo).map(({ key }) => nameOf(key)));
    return page;
  }

  /** The keys of a batch share a revision in each partition, so they need only one request. */
  async deleteMissedWrites(): Promise<void> {
    const pages: KeyVersion[][] = [];
    // A request needs its keys in ascending order, and a transaction may write a key twice.
    for (const version of this.#missed.sort((a, b) => a.revision - b.revision || compareBytes(a.key, b.key))) {
      const page = pages.at(-1);
      if (page?.[0]!.revision !== version.revision || page.length === PAGE_KEYS) pages.push([version]);
      else if (compareBytes(page.at(-1)!.key, version.key) < 0) page.push(version);
    }
    while (pages.length > 0)
      await allEnded(pages.splice(0, PAGE_KEYS).map((page) => this.#deleteUpTo(page[0]!.revision, page)));
  }

  async readPage(range: KeyRange): Promise<WireItem[]> {
    const page: WireItem[] = [];
    for await (const { revision, items } of this.#read(range, { limit: PAGE_KEYS, pageItems: PAGE_KEYS })) {
      if (this.upTo > revision) {
        throw invalid('invalid_request', `options.revision: ${this.upTo} is in the future`);
      }
      this.upTo ||= revision;
      page.push(...items);
    }
    return page;
  }

  /**
   * The range may include keys that the user may not write. One such key is deleted first, so that the node rejects the
   * call before anything is deleted. The node may accept that deletion, because rights can change.
   */
  async deleteForbidden(range: KeyRange): Promise<void> {
    for (const part of without(range, (await readRights(this.#calls, this.#call)).write)) {
      for await (const { items } of this.#read(part, {})) {
        const [first] = this.#unchanged(items);
        if (first === undefined) continue;
        await this.#deleteOne(first);
        break;
      }
    }
  }

  deletePage(page: readonly WireItem[]): Promise<void> {
    return this.#deleteUpTo(this.upTo, this.#unchanged(page));
  }

  async #deleteUpTo(upTo: number, items: readonly WireItem[]): Promise<void> {
    if (items.length === 0) return;
    const deleteUnchanged = { keys: items.map(keyOf), upTo };
    try {
      const deleted = await this.#calls.unary(this.#call, this.#calls.pool, {
        isRead: false,
        encode: (id, session) => encodeRequestFrame({ id, deleteUnchanged, session }),
        // A request that fails in one partition may have deleted keys in other partitions.
        onError: ({ extra }) => void (this.mayHaveDeletedMore ||= Number(extra['deleted']) > 0),
        decode: (response, isUncertain) => {
          this.mayHaveDeletedMore ||= isUncertain;
          return wanted(response.deleteUnchanged, response).deleted ?? 0;
        },
      });
      this.deleted += deleted;
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      this.mayHaveDeletedMore ||= error.outcome === 'unknown';
      this.deleted += Number(error.extra['deleted'] ?? 0);
      throw error;
    }
  }

  /** A key that has changed or expired stays, and is not counted. */
  async #deleteOne(item: WireItem): Promise<void> {
    try {
      const { deleted } = await this.#deleteKey(keyOf(item), { ...this.#call, ifRevision: item.revision ?? 0 });
      if (deleted) this.deleted++;
    } catch (error) {
      this.mayHaveDeletedMore ||= error instanceof ClientError && error.outcome === 'unknown';
      if (!(error instanceof ConflictError)) throw error;
    }
  }

  #unchanged(items: readonly WireItem[]): WireItem[] {
    const unchanged = items.filter(({ revision }) => (revision ?? 0) <= this.upTo);
    return this.#spared.size === 0 ? unchanged : unchanged.filter((item) => !this.#spared.has(nameOf(keyOf(item))));
  }

  #read({ startKey, endKey }: KeyRange, sizes: RangeOptions): ReturnType<typeof pagesOf> {
    const options = { ...this.#call, ...sizes, startKey, ...(endKey !== null && { endKey }) };
    // A stale page would miss keys that were written before the call.
    return pagesOf(
      this.#calls,
      { ...options, consistency: 'linearizable' },
      { keysOnly: true, everywhere: this.#everywhere },
    );
  }
}

/** Rejects only after all deletions have ended, so that the error has their count. */
async function allEnded(deletions: readonly Promise<void>[]): Promise<void> {
  const failure = (await Promise.allSettled(deletions)).find((outcome) => outcome.status === 'rejected');
  if (failure !== undefined) throw failure.reason;
}

function keyOf({ key }: WireItem): Uint8Array {
  return key ?? NO_BYTES;
}

function nameOf(key: Uint8Array): string {
  return Buffer.from(key).toString('latin1');
}

/** Throws a TypeError unless there is either a prefix or both bounds. A forgotten bound must not delete more keys. */
function rangeOf({ prefix, startKey, endKey }: DeleteRangeOptions): KeyRange {
  if (prefix !== undefined && startKey === undefined && endKey === undefined) {
    const start = bytesOf(prefix, 'options.prefix');
    return { startKey: start, endKey: successorOfPrefix(start) };
  }
  if (prefix === undefined && startKey !== undefined && endKey !== undefined) {
    return { startKey: bytesOf(startKey, 'options.startKey'), endKey: bytesOf(endKey, 'options.endKey') };
  }
  const given = Object.entries({ prefix, startKey, endKey }).filter(([, value]) => value !== undefined);
  const names = given.map(([name]) => name).join(' and ') || 'none of them';
  const remedy = names === 'startKey' ? '. To delete all later text keys, pass endKey: Uint8Array.of(0xff)' : '';
  throw new TypeError(`options: expected prefix ('' for all keys), or startKey and endKey; found ${names}${remedy}`);
}
