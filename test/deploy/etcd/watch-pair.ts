import assert from 'node:assert/strict';
import { spanHas } from '../../../src/database/commands/etcd/validate.ts';
import {
  EVENT_TYPE,
  type Event,
  type WatchCreateRequest,
  type WatchResponse,
} from '../../../src/encoding/codec/etcd-messages.ts';
import { TIMEOUT_MS } from '../../integration/data-directory.ts';
import type { EtcdClient, EtcdStream, RequestOf } from '../../../bench/runner/etcd-client.ts';
import { bytes } from './random-requests.ts';
import { FAR_FUTURE } from './revision-map.ts';
import type { StorePair } from './store-pair.ts';

const ALL_WATCHERS = -1;

interface Watcher {
  readonly request: WatchCreateRequest;
  readonly compactRevision: number;
}

/** A watch stream to etcd, and a stream with the same watchers to one node of Cairn. */
export class WatchPair {
  readonly watchers = new Map<number, Watcher>();
  comparedEvents = 0;
  readonly #stores: StorePair;
  readonly #node: number;
  readonly #keys: readonly Uint8Array[];
  readonly #etcd: WatchReader;
  readonly #cairn: WatchReader;

  /** `keys` are all keys that the test writes. */
  constructor(stores: StorePair, node: number, keys: readonly Uint8Array[]) {
    this.#stores = stores;
    this.#node = node;
    this.#keys = keys;
    this.#etcd = new WatchReader(stores.etcd);
    this.#cairn = new WatchReader(stores.nodes[node]!);
  }

  async create(request: WatchCreateRequest): Promise<void> {
    const { compactRevision } = this.#stores;
    const { watchId, canceled } = await this.#exchange({ createRequest: request });
    if (canceled) return;
    if (request.startRevision === FAR_FUTURE) await this.#exchange({ cancelRequest: { watchId } });
    else if (request.startRevision !== 0 && request.startRevision < compactRevision)
      await this.#expectCompacted(watchId);
    else this.watchers.set(watchId, { request, compactRevision });
  }

  async cancel(watchId: number): Promise<void> {
    await this.#compareEvents(watchId);
    await this.#exchange({ cancelRequest: { watchId } });
    this.watchers.delete(watchId);
  }

  /** Compares the events of all watchers. Cancels each watcher that may still lag in etcd. */
  async catchUp(): Promise<void> {
    for (const watchId of this.watchers.keys()) if (!(await this.#compareEvents(watchId))) await this.cancel(watchId);
  }

  /** Compares the events since the last comparison, however responses divide them. Resolves with false if none came. */
  async #compareEvents(watchId: number): Promise<boolean> {
    const stores = this.#stores;
    const { request, compactRevision } = this.watchers.get(watchId)!;
    await this.#etcd.readUpTo(watchId, await this.#causeLastEvent(request));
    stores.requests.push({ name: 'the events of', node: this.#node, request });
    this.#cairn.stream.send({ progressRequest: {} });
    const progress = await this.#cairn.nextReply();
    assert.equal(progress.watchId, ALL_WATCHERS);
    assert.equal(stores.revisions.toEtcd(progress.header).revision, stores.revisions.current);
    // Difference "a watch from the compacted revision".
    const [found, expected] = [this.#cairn.take(watchId), this.#etcd.take(watchId)];
    stores.assertSame(
      found.filter(({ kv }) => stores.revisions.toEtcd(kv).modRevision !== compactRevision),
      expected.filter(({ kv }) => kv.modRevision !== compactRevision),
    );
    this.comparedEvents += expected.length;
    return expected.length > 0;
  }

  close(): void {
    this.#etcd.stream.close();
    this.#cairn.stream.close();
  }

  /**
   * etcd 3.4.23 can report progress ahead of its events, so only an event shows that a watcher has caught up. Resolves
   * with the revision of that event, or with 0 if the watcher can have no events.
   */
  async #causeLastEvent({ key: start, rangeEnd, filters }: WatchCreateRequest): Promise<number> {
    const span = { key: start.length > 0 ? start : bytes('\0'), rangeEnd };
    const key = this.#keys.find((each) => spanHas(span, each));
    const seesPuts = !filters.includes(EVENT_TYPE.put);
    if (key === undefined || (!seesPuts && filters.includes(EVENT_TYPE.delete))) return 0;
    await this.#stores.call('Put', { key });
    if (!seesPuts) await this.#stores.call('DeleteRange', { key });
    return this.#stores.revisions.current;
  }

  async #exchange(request: RequestOf<'Watch'>): Promise<WatchResponse> {
    this.#stores.requests.push({ name: 'Watch', node: this.#node, request });
    this.#etcd.stream.send(request);
    this.#cairn.stream.send(this.#stores.revisions.toCairn(request));
    const [found, expected] = await Promise.all([this.#cairn.nextReply(), this.#etcd.nextReply()]);
    this.#stores.assertSame(found, expected);
    return expected;
  }

  async #expectCompacted(watchId: number): Promise<void> {
    const [found, expected] = await Promise.all([this.#cairn.nextReply(), this.#etcd.nextReply()]);
    // Difference "`header.revision`": etcd sends 0.
    this.#stores.assertSame({ ...found, header: null }, { ...expected, header: null });
    // Difference "the id of a compacted watcher".
    this.#etcd.stream.send({ cancelRequest: { watchId } });
    await this.#etcd.nextReply();
  }
}

/** Separates the events of a stream from the replies to its requests. */
class WatchReader {
  readonly stream: EtcdStream<'Watch'>;
  readonly #events = new Map<number, Event[]>();
  readonly #replies: WatchResponse[] = [];
  #isWithinFragments = false;

  constructor(client: EtcdClient) {
    this.stream = client.stream('Watch');
  }

  async nextReply(): Promise<WatchResponse> {
    while (this.#replies.length === 0) await this.#read();
    return this.#replies.shift()!;
  }

  async readUpTo(watchId: number, revision: number): Promise<void> {
    while (this.#lastRevisionOf(watchId) < revision) await this.#read();
  }

  take(watchId: number): Event[] {
    return this.#events.get(watchId)?.splice(0) ?? [];
  }

  #lastRevisionOf(watchId: number): number {
    return this.#events.get(watchId)?.at(-1)?.kv.modRevision ?? 0;
  }

  async #read(): Promise<void> {
    const response = await new Promise<WatchResponse>((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error('expected a watch response, found none')), TIMEOUT_MS);
      void this.stream
        .next()
        .then(resolve, reject)
        .finally(() => clearTimeout(timer));
    });
    const { watchId, events, created, canceled } = response;
    if (created || canceled || watchId === ALL_WATCHERS) this.#replies.push(response);
    if (events.length === 0) return;
    const isNewRevision = events[0]!.kv.modRevision > this.#lastRevisionOf(watchId);
    assert.ok(isNewRevision || this.#isWithinFragments, 'expected all events of a revision in one response');
    this.#isWithinFragments = response.fragment;
    this.#events.set(watchId, [...this.take(watchId), ...events]);
  }
}
