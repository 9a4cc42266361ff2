import { copyBytes } from '../../../base/bytes.ts';
import { invalidRequest, CairnError } from '../../../base/errors.ts';
import { MAX_PROGRESS_SECONDS } from '../../../base/times.ts';
import { wire, type Request, type ResponseFields } from '../../../encoding/codec/client-protocol.ts';
import type { ItemView } from '../../../encoding/codec/versions.ts';
import { RecordView } from '../../../database/reads/record-view.ts';
import type { Service } from '../../../database/service/service.ts';
import { bytesOfChange, memoryOf, type Change, type ChangeKind } from '../../../database/watch/change.ts';
import { RESERVED_PART_BYTES, type Watch } from '../../../database/watch/watch.ts';
import { SMALL_MESSAGE_BYTES } from '../../../ports/memory-budget.ts';
import { requestedFields } from '../projected-reads.ts';
import { ServerPageStream, type StreamOwner, type Workload } from './page-stream.ts';
import { checkBounds, NO_BYTES } from './requests.ts';

export type WatchFields = NonNullable<Request['watch']>;
type Part = NonNullable<ResponseFields['watch']>;
type EventFields = NonNullable<Part['events']>[number];

const MAX_RANGES = 100;
/** One revision can have more than a frame may hold. */
const PART_BYTES = 1 << 20;
const STATE_ITEMS = 1000;
const STATE_BYTES = 128 << 10;
/** A part with this many events is encoded once for all its watches. */
const MIN_SHARED_EVENTS = 32;

const encodedEvents = new WeakMap<readonly Change[], Map<string, Uint8Array>>();

const KINDS: Readonly<Record<ChangeKind, number>> = {
  put: wire.WatchKind.PUT,
  delete: wire.WatchKind.DELETE,
  expire: wire.WatchKind.EXPIRE,
  leave: wire.WatchKind.LEAVE,
};

export interface WatchOwner extends StreamOwner {
  /** The node shuts down, so clients should go to another one. */
  readonly isDraining: boolean;
  /** The watch has begun. It may go on for days, so it counts as answered. */
  watchBegan(id: number): void;
  sendPart(id: number, part: Part): void;
  /** Calls `send` when the full output has room again. Rejects with `overloaded` if too many bytes wait already. */
  defer(bytes: number, send: () => void): Promise<void>;
  /**
   * Everything up to this revision was delivered. The watches of a connection share one write for
   * this.
   */
  sendProgress(id: number, revision: number): void;
}

/** One watch under way. */
export class WatchStream extends ServerPageStream<WatchOwner> {
  readonly #keysOnly: boolean;
  #watch: Watch | null = null;
  /** False until the client has all of the state. */
  #isLive: boolean;
  /** The token of the timeline that the client has. */
  #timeline = '';

  constructor(id: number, fields: WatchFields, owner: WatchOwner) {
    super(id, fields.credits ?? 0, owner);
    this.#keysOnly = fields.keysOnly ?? false;
    this.#isLive = fields.state !== true;
  }

  override get workload(): Workload | null {
    return this.#isLive ? null : 'scan';
  }

  override get isStalled(): boolean {
    return this.#watch?.isStalled === true;
  }

  start(service: Service, fields: WatchFields): void {
    const { ranges: given, since, previous, filter, stateFrom, timeline, lastChange } = fields;
    this.begin(async () => {
      const count = given?.length ?? 0;
      if (count === 0 || count > MAX_RANGES) {
        throw invalidRequest(`expected 1 to ${MAX_RANGES} ranges to watch, found ${count}`);
      }
      const ranges = given!.map(({ startKey, endKey }) => {
        checkBounds(startKey, endKey);
        // Views would keep the whole request.
        return { startKey: copyBytes(startKey ?? NO_BYTES), endKey: endKey ? copyBytes(endKey) : null };
      });
      checkBounds(stateFrom);
      this.#watch = await service.openWatch({
        ranges,
        since: since ?? 0,
        ...(timeline && { resumed: { timeline, lastChange: lastChange ?? 0 } }),
        withState: !this.#isLive,
        withPrevious: previous ?? false,
        fields: requestedFields(fields, this.#keysOnly),
        progressSeconds: Math.min(fields.progressSeconds || 1, MAX_PROGRESS_SECONDS),
        ...(stateFrom?.length && { stateFrom: copyBytes(stateFrom) }),
        ...(typeof filter === 'string' && { filter }),
      });
      this.#watch.onProgress = (revision) => this.#tellProgress(revision);
      this.owner.watchBegan(this.id);
    });
  }

  /** A watch waits for its next page most of the time. This ends the wait. */
  override stop(): void {
    super.stop();
    this.close();
  }

  protected override async sendPage(): Promise<boolean> {
    const watch = this.#watch!;
    if (!this.#isLive) return this.#sendState(watch);
    let event = await watch.next();
    while (event?.kind === 'progress' && !this.owner.isDraining && !this.#takeReport()) event = await watch.next();
    if (event === null || this.isStopped) return false;
    if (this.owner.isDraining) throw shuttingDown();
    if (event.kind === 'stalled') this.#sendPart({ revision: watch.deliveredRevision, stalled: [...event.partitions] });
    else if (event.kind === 'progress') this.#sendProgress(event.revision);
    else {
      const { deliveredRevision } = watch;
      const deferred = this.#whenRoom(memoryOf(event.changes), () =>
        this.#sendChanges(event.changes, deliveredRevision),
      );
      if (deferred !== null) await deferred;
      watch.sent();
    }
    return false;
  }

  /** One write can wake thousands of watches, which must not all copy its value into their outputs at once. */
  #whenRoom(bytes: number, send: () => void): Promise<void> | null {
    if (bytes <= SMALL_MESSAGE_BYTES && this.owner.acceptsPages) {
      send();
      return null;
    }
    // Meanwhile, the connection decides whether its client has stalled.
    this.#watch!.awaitClient(false);
    return this.owner.defer(bytes, () => {
      if (!this.isStopped) send();
      this.#watch!.awaitClient(this.#isLive);
    });
  }

  /** A part without events shows that the node is alive while a filter finds nothing. */
  async #sendState({ state, from, memory }: Watch): Promise<boolean> {
    const events: EventFields[] = [];
    await memory.reservePart(RESERVED_PART_BYTES);
    await state?.read(STATE_ITEMS, STATE_BYTES, (item) => events.push(stateFields(item, this.#keysOnly)));
    if (this.isStopped) return false;
    if (this.owner.isDraining) throw shuttingDown();
    const bytes = events.reduce((sum, { key, value }) => sum + key!.length + (value?.length ?? 0), 0);
    const live = state?.done ?? true;
    memory.resizePart(bytes);
    await this.#whenRoom(bytes, () => this.#sendPart({ events, revision: from, live }));
    memory.releasePart();
    this.#isLive = live;
    return false;
  }

  #tellProgress(revision: number): boolean {
    if (!this.mayAdd || this.owner.isDraining) return false;
    if (!this.#takeReport()) return true;
    this.takeCredit();
    this.#sendProgress(revision);
    return true;
  }

  #takeReport(): boolean {
    return this.#watch!.takeReport() || this.#changedTimeline() !== null;
  }

  #sendChanges(changes: readonly Change[], deliveredRevision: number): void {
    let first = 0;
    let bytes = 0;
    for (let i = 0; i < changes.length; i++) {
      if (bytes >= PART_BYTES) {
        // If the connection is lost here, the client resumes after the last revision that it has received completely.
        const last = changes[i - 1]!.revision;
        this.#sendPart(this.#partOf(changes, first, i, changes[i]!.revision > last ? last : last - 1));
        this.takeCredit();
        first = i;
        bytes = 0;
      }
      bytes += bytesOfChange(changes[i]!);
    }
    this.#sendPart(this.#partOf(changes, first, changes.length, deliveredRevision));
  }

  #partOf(changes: readonly Change[], first: number, end: number, revision: number): Part {
    const events = (): EventFields[] => changes.slice(first, end).map((change) => eventFields(change, this.#keysOnly));
    if (end - first < MIN_SHARED_EVENTS) return { events: events(), revision };
    const parts = encodedEvents.getOrInsertComputed(changes, () => new Map());
    const encode = (): Uint8Array => wire.WatchPart.encode({ events: events() }).finish();
    // The encoder appends `$unknowns` to the message as they are.
    return { revision, $unknowns: [parts.getOrInsertComputed(`${first} ${this.#keysOnly}`, encode)] };
  }

  #sendProgress(revision: number): void {
    if (this.#changedTimeline() === null) this.owner.sendProgress(this.id, revision);
    else this.#sendPart({ revision });
  }

  #sendPart(part: Part): void {
    const timeline = this.#changedTimeline();
    if (timeline === null) return this.owner.sendPart(this.id, part);
    this.#timeline = timeline;
    this.owner.sendPart(this.id, { ...part, timeline, lastChange: this.#watch!.lastChangeBefore });
  }

  #changedTimeline(): string | null {
    const timeline = this.#watch!.timeline?.() ?? '';
    return timeline === this.#timeline ? null : timeline;
  }

  protected override close(): void {
    this.#watch?.close();
  }
}

function shuttingDown(): CairnError {
  return new CairnError('shutting_down', 'the node is shutting down; resume the watch on another node');
}

function stateFields(item: ItemView, keysOnly: boolean): EventFields {
  const { key, keyStart, keyLength, bytes, start, length, revision, expiresAtMs, contentType } = item;
  const event = { kind: wire.WatchKind.STATE, key: copyBytes(key, keyStart, keyLength), revision, expiresAtMs };
  return keysOnly ? event : { ...event, value: copyBytes(bytes, start, length), contentType };
}

const view = new RecordView();

function eventFields(change: Change, keysOnly: boolean): EventFields {
  const { kind, revision, bytes, keyStart, keyLength, recordStart, recordLength, previous } = change;
  const event: EventFields = { kind: KINDS[kind], revision, key: copyBytes(bytes, keyStart, keyLength) };
  if (previous !== undefined) event.previous = previous ?? {};
  if (kind !== 'put') return event;
  view.set(bytes, recordStart, recordLength, revision, change.clockSteps);
  const { start, length, expiresAtMs, contentType } = view;
  return {
    ...event,
    expiresAtMs,
    ...(!keysOnly && { value: view.bytes.subarray(start, start + length), contentType }),
  };
}
