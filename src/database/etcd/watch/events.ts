// Turns changes into etcd's events, and divides the events into *parts*, each of which fills one response.
//
// A client resumes after the revision of its last event, so a part has whole revisions unless the client allows
// fragments. One small request can delete 100,000 keys under hundreds of watchers. All watchers of the same changes
// therefore share each encoded part, which has one share of the memory budget until the last client has read the part.

import { compareRanges } from '../../../base/bytes.ts';
import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import type { Revision } from '../../../base/times.ts';
import { EVENT_TYPE, type Event, type WatchResponse } from '../../../encoding/codec/etcd-messages.ts';
import { decodeEtcd, encodeEtcdView, type Fields } from '../../../encoding/codec/etcd-protocol.ts';
import { sleep } from '../../../ports/backoff.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { SharedBytes } from '../../../ports/grpc.ts';
import { SMALL_MESSAGE_BYTES, type MemoryShare } from '../../../ports/memory-budget.ts';
import { recordEtcdFields } from '../../../storage/lsm/record.ts';
import { etcdKeyOf, keyValueOf } from '../../commands/etcd/layout.ts';
import { keyValueBytes } from '../../commands/etcd/selection.ts';
import { keyOf, type Change } from '../../watch/change.ts';
import { RESERVED_PART_BYTES } from '../../watch/watch.ts';
import type { Watches } from '../../watch/watches.ts';
import type { Outgoing, ResponseStream } from '../streams.ts';
import type { Watcher } from './watcher.ts';

/** A response exceeds this size only to complete an event or a revision. */
const RESPONSE_BYTES = 1.5 * 2 ** 20;
export const MAX_RESPONSE_BYTES = 64 << 20;
const PAUSE_MS = 100;

/** The changes of a list that one kind of watcher wants, in the order of their events. */
interface Selection {
  readonly changes: readonly Change[];
  /** By the index of their first change. */
  readonly parts: Map<number, Part>;
}

/** By list, and then by `Watcher.kind`. */
const selections = new WeakMap<readonly Change[], Map<string, Selection>>();

/** Sends the events of one stream, for one watcher at a time. */
export class EventSender {
  /** The highest revision of an event that was sent. */
  revision: Revision = 0;
  readonly #watches: Watches;
  readonly #stream: ResponseStream<WatchResponse>;

  constructor(watches: Watches, stream: ResponseStream<WatchResponse>) {
    this.#watches = watches;
    this.#stream = stream;
  }

  /** Stops early if the watch closes. Rejects with `history_gone` if the watcher cannot get a revision. */
  async send(watcher: Watcher, unordered: readonly Change[]): Promise<void> {
    const kinds = selections.getOrInsertComputed(unordered, () => new Map());
    const select = (): Selection => ({ changes: wantedBy(watcher, unordered), parts: new Map() });
    const selection = kinds.getOrInsertComputed(watcher.kind, select);
    const { changes } = selection;
    let next = changes.findIndex(({ revision }) => revision > watcher.after);
    while (next >= 0 && next < changes.length && !watcher.watch.isClosed) {
      next = await this.#sendPart(watcher, selection, next);
      await this.#stream.whenWritable();
    }
  }

  /** Resolves with the index of the next part. */
  async #sendPart(watcher: Watcher, { changes, parts }: Selection, start: number): Promise<number> {
    const part = parts.getOrInsertComputed(start, () => new Part(this.#watches, parts, start));
    const encoded = part.join(watcher);
    const end = await (part.encoding ??= part.encode(changes, watcher)).catch(errorOrThrow);
    if (end instanceof CairnError || watcher.watch.isClosed) {
      encoded.release();
      if (end instanceof CairnError) throw end;
      return end;
    }
    // Some clients resume after the header's revision, so it must not be above an event that is still to come.
    const { revision } = changes[end - 1]!;
    this.revision = Math.max(this.revision, revision);
    watcher.sentEvents(revision);
    this.#watches.delivered(end - start);
    const fragment = changes[end]?.revision === revision;
    this.#stream.send({ header: { revision }, watchId: watcher.id, fragment, encoded });
    return end;
  }
}

/** The encoded events of one response. A small part lives as long as its list, and a large part only while it is used. */
class Part {
  encoding: Promise<number> | null = null;
  readonly #watches: Watches;
  readonly #siblings: Map<number, Part>;
  readonly #start: number;
  readonly #watchers = new Set<Watcher>();
  readonly #chunks: Uint8Array[] = [];
  #share: MemoryShare | null = null;
  #encodedBytes = 0;
  #wasAbandoned = false;

  constructor(watches: Watches, siblings: Map<number, Part>, start: number) {
    this.#watches = watches;
    this.#siblings = siblings;
    this.#start = start;
  }

  /** The result is complete when `encoding` has resolved, and must not be released before then. */
  join(watcher: Watcher): SharedBytes {
    this.#watchers.add(watcher);
    const release = (): void => {
      this.#watchers.delete(watcher);
      if (this.#watchers.size > 0 || this.#share === null) return;
      this.#forget();
      this.#share.release();
    };
    return { chunks: this.#chunks, release };
  }

  /** Resolves with the index after the part's last change. Stops early if all watchers of the part have closed. */
  async encode(changes: readonly Change[], { watch, allowsFragments }: Watcher): Promise<number> {
    // The next changes with their previous records, in reverse order.
    let completed: Change[] = [];
    const events: Event[] = [];
    let [bytes, pendingBytes, end] = [0, 0, this.#start];
    for (; end < changes.length; end++) {
      const { revision, previous } = changes[end]!;
      const lacksPrevious = watch.topic.withPrevious && previous === undefined;
      while (lacksPrevious && completed.length === 0 && !this.#wasAbandoned)
        completed = await this.#complete(changes, end);
      if (this.#wasAbandoned) break;
      const event = eventOf(completed.pop() ?? changes[end]!);
      const eventBytes = keyValueBytes(event.kv) + (event.prevKv === null ? 0 : keyValueBytes(event.prevKv));
      bytes += eventBytes;
      const mayEnd = end > this.#start && (allowsFragments || changes[end - 1]!.revision < revision);
      if (mayEnd && bytes > RESPONSE_BYTES) break;
      if (bytes > MAX_RESPONSE_BYTES) throw tooLarge(revision);
      events.push(event);
      pendingBytes += eventBytes;
      if (pendingBytes <= SMALL_MESSAGE_BYTES) continue;
      await this.#reserve(pendingBytes);
      this.#addChunk(events.splice(0));
      pendingBytes = 0;
    }
    if (events.length > 0) this.#addChunk(events);
    this.#share?.resize(this.#encodedBytes);
    return end;
  }

  #addChunk(events: readonly Event[]): void {
    const chunk = Buffer.from(encodeEtcdView('WatchResponse', { events }));
    this.#chunks.push(chunk);
    this.#encodedBytes += chunk.length;
  }

  async #reserve(moreBytes: number): Promise<void> {
    const { memory } = this.#watches;
    this.#share ??= memory.budget.share('events');
    await memory.grow(this.#share, this.#encodedBytes + moreBytes, () => this.#isAbandoned());
    await memory.pace();
  }

  async #complete(changes: readonly Change[], from: number): Promise<Change[]> {
    const { etcd, clock } = this.#watches;
    await this.#reserve(RESERVED_PART_BYTES);
    try {
      return this.#wasAbandoned ? [] : (await etcd.previous(changes, from)).toReversed();
    } catch (error) {
      await pauseOrThrow(errorOrThrow(error), clock);
      return [];
    }
  }

  /** An abandoned part stays incomplete, so no further watcher may find the part. */
  #isAbandoned(): boolean {
    for (const { watch } of this.#watchers) if (!watch.isClosed) return false;
    this.#forget();
    return (this.#wasAbandoned = true);
  }

  #forget(): void {
    if (this.#siblings.get(this.#start) === this) this.#siblings.delete(this.#start);
  }
}

/** Decodes and releases the events of a response, for a client within the node. */
export function decodedResponse({ encoded, ...fields }: Outgoing<WatchResponse>): Fields<WatchResponse> {
  if (encoded === undefined) return fields;
  const events = encoded.chunks.flatMap((chunk) => decodeEtcd('WatchResponse', chunk).events);
  encoded.release();
  return { ...fields, events };
}

/** Waits before a failed call is repeated. Throws the error if another attempt cannot succeed. */
export function pauseOrThrow(error: CairnError, clock: Clock): Promise<void> {
  if (error.code === 'history_gone' || error.code === 'shutting_down') throw error;
  return sleep(clock, PAUSE_MS);
}

/** The client sees a compaction, from which it recovers by reading its keys again. */
function tooLarge(revision: Revision): CairnError {
  const message =
    `the events of revision ${revision} exceed ${MAX_RESPONSE_BYTES} bytes; ` +
    'create the watch with the option "fragment", or without "prev_kv"';
  return new CairnError('history_gone', message, { extra: { minRevision: revision, isSkipped: true } });
}

/** Returns the changes that pass the watcher's filters, in the order of their events. */
export function wantedBy({ wantsPuts, wantsDeletes }: Watcher, changes: readonly Change[]): readonly Change[] {
  return changes.filter(({ kind }) => (kind === 'put' ? wantsPuts : wantsDeletes)).sort(inEventOrder);
}

export function byKey(a: Change, b: Change): number {
  return compareRanges(a.bytes, a.keyStart, a.keyLength, b.bytes, b.keyStart, b.keyLength);
}

function inEventOrder(a: Change, b: Change): number {
  return a.revision - b.revision || positionOf(a) - positionOf(b) || byKey(a, b);
}

function positionOf({ bytes, recordStart }: Change): number {
  return bugPlanted('etcd-watch-position-ignored') ? 0 : recordEtcdFields(bytes, recordStart).position;
}

/** The event is a view of the change. A tombstone yields only a key and a `mod_revision`, as in etcd. */
export function eventOf(change: Change): Event {
  const key = etcdKeyOf(keyOf(change));
  const type = change.kind === 'put' ? EVENT_TYPE.put : EVENT_TYPE.delete;
  const kv = keyValueOf(key, change);
  if (!change.previous) return { type, kv, prevKv: null };
  const { value: bytes, revision } = change.previous;
  return { type, kv, prevKv: keyValueOf(key, { bytes, recordStart: 0, recordLength: bytes.length, revision }) };
}
