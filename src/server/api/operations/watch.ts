import { copyBytes } from '../../../base/bytes.ts';
import { CairnError } from '../../../base/errors.ts';
import { MAX_PROGRESS_SECONDS } from '../../../base/times.ts';
import { writeChange } from '../../../database/watch/change-json.ts';
import type { ByteWriter } from '../../../encoding/codec/items/byte-writer.ts';
import { writeListItem } from '../../../encoding/codec/items/list-item.ts';
import { makeOneLine } from '../../../encoding/codec/items/one-line.ts';
import type { ItemView } from '../../../encoding/codec/versions.ts';
import type { HttpRequest } from '../../../ports/http.ts';
import { SMALL_MESSAGE_BYTES } from '../../../ports/memory-budget.ts';
import type { Change } from '../../../database/watch/change.ts';
import { RESERVED_PART_BYTES, type Watch, type WatchEvent } from '../../../database/watch/watch.ts';
import { NO_BYTES } from '../binary/requests.ts';
import { WatchStream } from '../binary/watch-stream.ts';
import { answerLater, type Exchange } from '../http/exchange.ts';
import { retryBlock, spreadRetry } from '../http/failover.ts';
import type { Query } from '../http/request/query.ts';
import { readWatchQuery } from '../http/request/watch-query.ts';
import { commonHeaders, reportUnexpected, type AnswerTarget } from '../http/response/answer.ts';
import { BodyStream } from '../http/response/body-stream.ts';
import { asCairnError, problemObject } from '../problem.ts';
import { rangeNames } from './binary-request.ts';
import { boolean, FIELDS, header, parameter, problem, string } from './openapi-parts.ts';
import type { Operation } from './operation.ts';

/** Without a charset, some libraries decode any text as Latin-1. */
const EVENT_STREAM = 'text/event-stream; charset=utf-8';
/** A browser reconnects after this time. */
const RETRY_MS = 1000;
const RETRY = retryBlock(RETRY_MS);
const STATE_BYTES = 128 << 10;
const STATE_ITEMS = 1000;

/** Streams changes. A watch lasts for hours, so it counts as neither a read nor a write. */
export const WATCH: Operation<'watch'> = {
  label: 'watch',
  traffic: 'other',
  routes: [
    {
      method: 'get',
      path: '/api/v1/watch',
      right: 'keys',
      operationId: 'watch',
      summary: 'Watch keys for changes',
      description:
        'Streams the changes of the selected keys in revision order, as server-sent events. ' +
        'Select the keys with `key`, with `prefix`, or with `startKey` and `endKey`.',
      parameters: [
        parameter('key', 'watch only this key', string),
        parameter('prefix', 'watch the keys with this prefix, or all keys if it is empty; may be repeated', string),
        parameter('startKey', 'the first key of the range', string),
        parameter('endKey', 'the end of the range; this key itself is excluded', string),
        parameter(
          'filter',
          'a JSON query filter: sends only matching values, and a leave event when a value stops matching',
          string,
        ),
        parameter('since', 'start after this revision (digits) or RFC 3339 time; now by default', string),
        parameter('initial', 'send the current values of the keys before their changes', boolean),
        parameter('prev', 'with each change, include the value that the key had before', boolean),
        parameter('keysOnly', 'send the events without their values', boolean),
        FIELDS,
        parameter('progressSeconds', 'the longest time between progress events; changes are sent at once', {
          type: 'integer',
          minimum: 1,
          maximum: MAX_PROGRESS_SECONDS,
          default: 1,
        }),
        header('Last-Event-ID', 'the id of the last event received; overrides since and initial'),
      ],
      responses: {
        200: {
          description:
            'A stream of "put", "delete" and "expire" events. With `filter`, ' +
            '"leave" reports a value that stops matching. With `initial`, ' +
            'the stream begins with a "state" event for each existing key, followed by one "live" event. ' +
            '"progress" is sent at least every `progressSeconds`. ' +
            '"stalled" means that changes are delayed until a partition has a leader again. ' +
            '"lagging" ends the stream of a client that has fallen too far behind.',
          content: { 'text/event-stream': {} },
        },
        400: problem(
          'invalid_request: a parameter is invalid, for example a revision in the future; invalid_query: ' +
            'the filter or `fields` has a mistake at `path`',
        ),
        410: problem(
          'history_gone: the revision is no longer retained; `minRevision` is the oldest available revision',
        ),
        413: problem('too_large: the filter exceeds a limit'),
        422: problem('query_too_slow: matching the filter against one value takes too much work; simplify the filter'),
        503: problem('overloaded, unavailable; see Retry-After'),
      },
      repeatable: 'prefix',
      handle: handleWatch,
    },
  ],
  request: {
    cost: () => 1,
    audited: ({ ranges }) => (ranges?.length === 1 ? rangeNames(ranges[0]!) : {}),
    isForwarded: false,
    handle(session, { id }, fields) {
      for (const { startKey, endKey } of fields.ranges ?? [])
        session.detailsOf(id)?.noteRange({ startKey: startKey ?? NO_BYTES, endKey: endKey ?? null });
      const stream = new WatchStream(id, fields, session);
      if (session.addStream(stream)) stream.start(session.service, fields);
    },
  },
};

/** Watches of the same changes share the encoded bytes. */
const written = new WeakMap<readonly Change[], Uint8Array>();
const writtenKeys = new WeakMap<readonly Change[], Uint8Array>();

let lastProgress = { revision: 0, bytes: new Uint8Array(0) };

/** Most watches are at the same revision. */
function progressBytes(revision: number): Uint8Array {
  if (lastProgress.revision !== revision) {
    const text = `id: ${revision}\nevent: progress\ndata: {"revision":${revision}}\n\n`;
    lastProgress = { revision, bytes: Buffer.from(text) };
  }
  return lastProgress.bytes;
}

function handleWatch(target: AnswerTarget, request: HttpRequest, query: Query): void {
  const lastEventId = request.getHeader('last-event-id');
  const options = readWatchQuery(query, request.getQuery(), lastEventId, target.context);
  for (const range of options.ranges) target.details.noteRange(range);
  answerLater(target, async (exchange) => {
    if (target.headOnly) return exchange.answer(200, EVENT_STREAM, '', 'stream');
    const watch = await exchange.service.openWatch(options);
    try {
      if (exchange.isOpen) await new EventStream(exchange, watch, options.keysOnly, lastEventId).run();
    } finally {
      watch.close();
    }
  });
}

/** Sends the events of a watch as server-sent events, as fast as the client reads. */
class EventStream {
  readonly #exchange: Exchange;
  readonly #watch: Watch;
  readonly #keysOnly: boolean;
  readonly #lastEventId: string;
  readonly #stream: BodyStream;
  readonly #roundsAtStart: number;

  constructor(exchange: Exchange, watch: Watch, keysOnly: boolean, lastEventId: string) {
    this.#exchange = exchange;
    this.#watch = watch;
    this.#keysOnly = keysOnly;
    this.#lastEventId = lastEventId;
    this.#roundsAtStart = exchange.context.cutOff.rounds;
    this.#stream = new BodyStream(exchange, {
      begin: () => this.#begin(),
      filler: RETRY,
      // On the same connection, a browser would resume at the same node.
      isLast: true,
      onAborted: () => watch.close(),
      onProgress: () => watch.memory.progressed(),
    });
    // An error event would wait behind the unread bytes. The client reconnects with the id of its last event.
    watch.onEvicted = () => {
      if (exchange.isOpen) exchange.response.close();
    };
    watch.onProgress = (revision) => this.#sendProgress(revision);
    exchange.onInterrupted = () => watch.close();
  }

  /** Rejects if nothing was sent yet. Then the answer can still be an ordinary error. */
  async run(): Promise<void> {
    try {
      await this.#sendState();
      while (this.#exchange.isOpen && !this.#mustEnd) {
        let event = await this.#watch.next();
        if (event === null) break;
        // With the id of this event, a browser can resume on any node, even without a leader.
        if (event.kind === 'progress' && this.#isLetGo) {
          const retry = spreadRetry(this.#exchange.context.requestsAtRound, this.#exchange.context.random);
          return await this.#stream.end(this.#framed(Buffer.concat([retry, progressBytes(event.revision)])));
        }
        // The last progress event before a shutdown gives the client a recent id to resume from.
        if (event.kind === 'progress' && !this.#mustEnd && !this.#watch.takeReport()) continue;
        const bytes = this.#bytesOf(event);
        // The changes are views of much larger slabs, which must not stay in memory while a slow client reads.
        event = null;
        await this.#send(bytes);
      }
      // The client reconnects to another node, with the id of the last event.
      await this.#stream.end(this.#framed(new Uint8Array(0)));
    } catch (error) {
      if (!this.#stream.hasBegun) throw error;
      await this.#fail(error);
    }
  }

  /** The node stops or reopens. */
  get #mustEnd(): boolean {
    return this.#exchange.context.draining || this.#exchange.interruption !== null;
  }

  /** The node is cut off from a partition of this watch. */
  get #isLetGo(): boolean {
    const { isActive, rounds } = this.#exchange.context.cutOff;
    return isActive && rounds > this.#roundsAtStart && this.#watch.isStalled;
  }

  async #sendState(): Promise<void> {
    const { state, from } = this.#watch;
    if (state === null) return;
    const { memory } = this.#watch;
    while (!state.done) {
      if (this.#mustEnd) return;
      await memory.reservePart(RESERVED_PART_BYTES);
      const bytes = await this.#written(async (writer) => {
        await state.read(STATE_ITEMS, STATE_BYTES, (item) => writeStateEvent(writer, item, this.#keysOnly));
      });
      if (!this.#exchange.isOpen || this.#exchange.interruption !== null) return;
      memory.resizePart(bytes.length);
      this.#watch.awaitClient(true);
      // A filter may find nothing for long, and a proxy closes a connection that is silent.
      await this.#send(bytes.length === 0 && this.#stream.hasBegun ? RETRY : bytes);
      this.#watch.awaitClient(false);
      memory.releasePart();
    }
    await this.#send(await this.#written((writer) => writeControlEvent(writer, 'live', { revision: from }, from)));
  }

  #bytesOf(event: WatchEvent): Uint8Array {
    const { writer } = this.#exchange.context;
    const cache = this.#keysOnly ? writtenKeys : written;
    const known = event.kind === 'changes' ? cache.get(event.changes) : undefined;
    if (known !== undefined) return known;
    writer.reset();
    switch (event.kind) {
      case 'progress':
        return progressBytes(event.revision);
      case 'stalled':
        writeControlEvent(writer, 'stalled', { partitions: event.partitions }, 0);
        // The bytes are copied, because they may have to wait for a slow client.
        return copyBytes(writer.view());
      case 'changes': {
        const { changes, isWhole } = event;
        changes.forEach((change, i) => {
          const next = changes[i + 1];
          const hasId = next === undefined ? isWhole : next.revision > change.revision;
          writeChangeEvent(writer, change, hasId, this.#keysOnly);
        });
        const bytes = copyBytes(writer.view());
        cache.set(changes, bytes);
        return bytes;
      }
    }
  }

  #written(write: (writer: ByteWriter) => void | Promise<void>): Promise<Uint8Array> {
    return this.#exchange.context.writers.use(async (writer) => {
      await write(writer);
      return copyBytes(writer.view());
    });
  }

  /** Resolves when the client can take more. */
  #send(bytes: Uint8Array): Promise<void> {
    if (this.#stream.hasBegun || bytes.length <= SMALL_MESSAGE_BYTES) return this.#stream.send(this.#framed(bytes));
    // Other watches share these bytes, so they are not copied.
    return this.#stream.send(retryBlock(RETRY_MS, this.#lastEventId)).then(() => this.#stream.send(bytes));
  }

  /** The stream begins with `retry`. */
  #framed(bytes: Uint8Array): Uint8Array {
    return this.#stream.hasBegun ? bytes : Buffer.concat([retryBlock(RETRY_MS, this.#lastEventId), bytes]);
  }

  /** Reports progress while nothing changes. A client that does not read gets no report. */
  #sendProgress(revision: number): boolean {
    if (!this.#exchange.isOpen || this.#mustEnd) return false;
    if (!this.#stream.isBusy && this.#watch.takeReport()) void this.#send(progressBytes(revision));
    return true;
  }

  /** Counts the request as answered, and returns its headers. */
  #begin(): string {
    const exchange = this.#exchange;
    exchange.streamBegins(200);
    return (
      `${EVENT_STREAM}${exchange.context.dataHeaders(-1)}${commonHeaders(exchange, 'stream')}` +
      '\r\nX-Accel-Buffering: no\r\nX-Content-Type-Options: nosniff'
    );
  }

  /** The history may be gone for a client that reads too slowly. It has to begin anew. */
  #fail(error: unknown): Promise<void> {
    const known = asCairnError(error);
    const isLagging = error instanceof CairnError && error.code === 'history_gone';
    if (!isLagging) reportUnexpected(this.#exchange, error);
    this.#exchange.reportParts([known]);
    const { writer } = this.#exchange.context;
    writer.reset();
    if (isLagging) writeControlEvent(writer, 'lagging', { revision: this.#watch.deliveredRevision, ...known.extra }, 0);
    else writeControlEvent(writer, 'error', { ...problemObject(known), requestId: this.#exchange.requestId }, 0);
    return this.#stream.end(copyBytes(writer.view()));
  }
}

/** Writes a change as a server-sent event. `hasId` is true for the last change of a revision. */
function writeChangeEvent(writer: ByteWriter, change: Change, hasId: boolean, keysOnly: boolean): void {
  const { kind, revision } = change;
  if (hasId) writeId(writer, revision);
  writer.ascii(`event: ${kind}\ndata: `);
  const start = writer.length;
  writeChange(writer, change, keysOnly);
  endData(writer, start);
}

/** Writes one item of the first state. */
function writeStateEvent(writer: ByteWriter, found: ItemView, keysOnly: boolean): void {
  writer.ascii('event: state\ndata: ');
  const start = writer.length;
  writeListItem(writer, found, keysOnly);
  endData(writer, start);
}

/** Writes an event that is not about a key. `id` 0: none. */
function writeControlEvent(writer: ByteWriter, event: string, data: object, id: number): void {
  if (id > 0) writeId(writer, id);
  writer.utf8(`event: ${event}\ndata: ${JSON.stringify(data)}\n\n`);
}

function writeId(writer: ByteWriter, revision: number): void {
  writer.ascii('id: ');
  writer.integer(revision);
  writer.ascii('\n');
}

function endData(writer: ByteWriter, start: number): void {
  makeOneLine(writer, start);
  writer.ascii('\n\n');
}
