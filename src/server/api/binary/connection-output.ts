// A write to a socket costs more than a small request. So the responses of one loop turn are
// collected and leave in one write. A client that reads slowly gets backpressure: its connection
// stops reading requests, and large responses count against the memory budget.

import { errorOrThrow, SlowClientError, type CairnError } from '../../../base/errors.ts';
import { Fifo } from '../../../base/fifo.ts';
import { PooledBuffer } from '../../../base/pooled-buffer.ts';
import {
  MAX_PROGRESS_FRAME_BYTES,
  MAX_PUT_ANSWER_FRAME_BYTES,
  maxGetAnswerFrameBytes,
  writeAbsentAnswerFrame,
  writeGetAnswerFrame,
  writeProgressFrame,
  writePutAnswerFrame,
} from '../../../encoding/codec/client-hot-codec.ts';
import {
  CONNECTION_ID,
  encodeResponseFrame,
  errorToWire,
  type ResponseFields,
} from '../../../encoding/codec/client-protocol.ts';
import { FRAME_HEADER_BYTES } from '../../../encoding/codec/frame.ts';
import type { VersionView } from '../../../encoding/codec/versions.ts';
import { OK } from '../../observability/request-metrics.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { Connection } from '../../../ports/network.ts';
import { SMALL_MESSAGE_BYTES, type MemoryBudget, type MemoryShare } from '../../../ports/memory-budget.ts';
import { MAX_PAGE_WAIT_MS } from '../../../ports/response-memory.ts';
import type { TcpLimits } from './limits.ts';
import type { PageFrame } from './page-stream.ts';
import type { RequestsUnderWay } from './requests-under-way.ts';
import { answerTooLarge } from './unary-requests.ts';
import { UnsentBytes } from './unsent-bytes.ts';

export interface OutputHost {
  readonly limits: TcpLimits;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  /** Collects the responses of the connection that is running. */
  readonly writer: PooledBuffer;
  readonly memory: MemoryBudget;
}

interface Deferred {
  readonly bytes: number;
  /** Sends the changes, or ends their watch with the refusal. */
  readonly settle: (refusal: CairnError | null) => void;
}

/** The generated code would allocate a buffer for a value of this size. */
const MIN_POOLED_VALUE_BYTES = 2 << 10;

export class ConnectionOutput {
  /** At least `maxBufferedBytes` wait for the client, until `drained` is called. */
  isFull = false;
  writtenBytes = 0;
  readonly unsent: UnsentBytes;
  readonly #host: OutputHost;
  readonly #underWay: RequestsUnderWay;
  /** The puts that were acknowledged since the last write: id, revision, id, revision. */
  #putAnswers: number[] = [];
  /** The progress notices of watches, in the same form. */
  #progress: number[] = [];
  #frames: Uint8Array[] = [];
  /** The disk answers the gets of all connections in any order, so these responses cannot use the shared writer. */
  readonly #diskAnswers = new PooledBuffer();
  /** Changes of watches that are encoded only when the output has room. */
  readonly #deferred = new Fifo<Deferred>();
  /** Is held from the encoding of deferred changes until the socket has taken them, if it has the overdraft. */
  readonly #delivery: MemoryShare;
  #awaitsMemory = false;
  #deferredBytes = 0;
  #isClosed = false;

  constructor(stream: Connection, host: OutputHost, underWay: RequestsUnderWay) {
    this.unsent = new UnsentBytes(stream, host.memory.share('response'));
    this.#delivery = host.memory.share('delivery');
    this.#host = host;
    this.#underWay = underWay;
  }

  /** The output is full at this size. While memory is short, many small responses must not add up either. */
  get maxBytes(): number {
    const { memory, limits } = this.#host;
    return memory.isOvercommitted ? Math.min(SMALL_MESSAGE_BYTES, limits.maxBufferedBytes) : limits.maxBufferedBytes;
  }

  /** `found` is null for an absent key. The response goes into the shared writer, so `flush` must follow. */
  addGet(id: number, found: VersionView | null, stalenessMs: number): void {
    writeGet(this.#host.writer, id, found, stalenessMs);
  }

  /** Like `addGet`, but other connections may run before the `flush`. Counts the request. */
  addDiskGet(id: number, found: VersionView | null, stalenessMs: number): void {
    // A large response leaves at once. It would also make the connection's next buffer as large.
    const answers = found !== null && found.length > SMALL_MESSAGE_BYTES ? this.#host.writer : this.#diskAnswers;
    const { at } = answers;
    writeGet(answers, id, found, stalenessMs);
    this.#underWay.sent(id, answers.at - at - FRAME_HEADER_BYTES);
    this.#underWay.answered(id, OK);
    // The memory budget counts only bytes that were written.
    if (answers.at > SMALL_MESSAGE_BYTES) this.flush();
  }

  addPut(id: number, revision: number): void {
    this.#putAnswers.push(id, revision);
  }

  addProgress(id: number, revision: number): void {
    this.#progress.push(id, revision);
  }

  /** Call `flush` next. */
  addPage(id: number, { maxBytes, write }: PageFrame): void {
    const { writer } = this.#host;
    writer.reserve(maxBytes);
    const { at } = writer;
    writer.at = write(writer.bytes, at);
    this.#underWay.streamed(id, writer.at - at);
  }

  /** Queues the response, or an error instead if it is too large. */
  add(response: ResponseFields, maxFrameBytes: number, isReserved = false): void {
    const id = response.id ?? CONNECTION_ID;
    const pooled = encodeLongGet(response);
    const frame = pooled?.view() ?? encodeResponseFrame(response);
    const messageBytes = frame.length - FRAME_HEADER_BYTES;
    const error =
      messageBytes > maxFrameBytes
        ? answerTooLarge(maxFrameBytes)
        : messageBytes > SMALL_MESSAGE_BYTES && !isReserved
          ? this.#noRoomFor(response, messageBytes)
          : null;
    if (response.watch) this.#underWay.streamed(id, messageBytes);
    else this.#underWay.sent(id, messageBytes);
    this.#underWay.answered(id, error?.code ?? response.error?.code ?? OK);
    if (error !== null) {
      this.#frames.push(encodeResponseFrame({ id, error: errorToWire(error) }));
    } else if (pooled === null && messageBytes <= SMALL_MESSAGE_BYTES) {
      this.#frames.push(frame);
    } else {
      // The next answer of this turn must find this one counted.
      this.flush();
      this.#write(frame, false, pooled ?? undefined);
    }
  }

  /**
   * Returns null if there is room. Watches and batches always pass: watches have flow control, and batches no values.
   */
  #noRoomFor({ watch, batch, txn, etcd, mirror }: ResponseFields, bytes: number): CairnError | null {
    if (watch || batch) return null;
    // A transaction has taken effect already, so its answer must not say that it was refused.
    return this.#host.memory.refusalOf(bytes, txn || etcd || mirror?.written ? 'deadline_exceeded' : 'overloaded');
  }

  /** `isComplete`: the connection has no more answers for now. */
  flush(isComplete = false): void {
    const writer = this.#host.writer;
    if (this.#putAnswers.length > 0) this.#writePutAnswers();
    if (this.#progress.length > 0) this.#writeProgress();
    if (this.#frames.length > 0) for (const frame of this.#frames.splice(0)) writer.append(frame);
    // The writer must be empty first, because a write can free memory for which another connection waits.
    const responses = writer.at === 0 ? null : writer.detach();
    const fromDisk = this.#diskAnswers.at === 0 ? null : this.#diskAnswers.detach();
    if (fromDisk !== null) this.#write(fromDisk.view(), isComplete && responses === null, fromDisk);
    if (responses !== null) this.#write(responses.view(), isComplete, responses);
  }

  #write(bytes: Uint8Array, isComplete: boolean, owner?: PooledBuffer): void {
    if (this.#isClosed) return;
    this.#underWay.written();
    this.writtenBytes += bytes.length;
    // A full connection waits for `onDrain`, which does not follow bytes that leave at once.
    this.unsent.write(bytes, isComplete && !this.isFull, owner);
    if (this.unsent.bufferedBytes >= this.maxBytes) this.isFull = true;
  }

  #writePutAnswers(): void {
    const { writer, clock } = this.#host;
    const answers = this.#putAnswers;
    const nowMs = clock.monotonicMs();
    this.#putAnswers = [];
    for (let i = 0; i < answers.length; i += 2) {
      const id = answers[i]!;
      this.#underWay.answered(id, OK, nowMs);
      writer.reserve(MAX_PUT_ANSWER_FRAME_BYTES);
      writer.at = writePutAnswerFrame(writer.bytes, writer.at, id, answers[i + 1]!);
    }
  }

  #writeProgress(): void {
    const { writer } = this.#host;
    const progress = this.#progress;
    writer.reserve((progress.length / 2) * MAX_PROGRESS_FRAME_BYTES);
    for (let i = 0; i < progress.length; i += 2) {
      writer.at = writeProgressFrame(writer.bytes, writer.at, progress[i]!, progress[i + 1]!);
    }
    this.#progress = [];
  }

  /** The system has taken all bytes. Returns whether the output was full. */
  drained(): boolean {
    if (!this.unsent.drained() || !this.isFull) return false;
    this.isFull = false;
    if (!this.#awaitsMemory) this.#delivery.release();
    return true;
  }

  /** See `WatchOwner.defer`. */
  defer(bytes: number, send: () => void): Promise<void> {
    if (this.#deferredBytes >= this.#host.limits.maxDeferredBytes) {
      const problem = 'the client reads the changes of its watches too slowly; resume this watch';
      return Promise.reject(new SlowClientError('overloaded', problem));
    }
    this.#deferredBytes += bytes;
    return new Promise((resolve, reject) => {
      const settle: Deferred['settle'] = (refusal) => {
        this.#deferredBytes -= bytes;
        if (refusal !== null) return reject(refusal);
        send();
        resolve();
      };
      this.#deferred.push({ bytes, settle });
      this.sendDeferred();
    });
  }

  sendDeferred(): void {
    while ((!this.isFull || this.#isClosed) && !this.#awaitsMemory && this.#deferred.length > 0) {
      const next = this.#deferred.shift()!;
      const needsShare = next.bytes > SMALL_MESSAGE_BYTES && !this.#isClosed;
      const granted = needsShare ? this.#delivery.grow(next.bytes, { maxWaitMs: MAX_PAGE_WAIT_MS }) : null;
      if (granted === null) this.#deliver(next, null);
      else void this.#deliverAfter(granted, next);
    }
  }

  async #deliverAfter(granted: Promise<void>, next: Deferred): Promise<void> {
    this.#awaitsMemory = true;
    const refusal = await granted.then(() => null, errorOrThrow);
    this.#awaitsMemory = false;
    this.#deliver(next, refusal);
    this.sendDeferred();
  }

  #deliver({ settle }: Deferred, refusal: CairnError | null): void {
    settle(refusal);
    if (this.#delivery.hasOverdraft && this.unsent.bufferedBytes > SMALL_MESSAGE_BYTES) this.isFull = true;
    else this.#delivery.release();
  }

  close(): void {
    this.#isClosed = true;
    this.unsent.close();
    this.#delivery.release();
    this.sendDeferred();
    this.#frames = [];
    this.#diskAnswers.release();
    this.#putAnswers = [];
    this.#progress = [];
  }
}

function writeGet(writer: PooledBuffer, id: number, found: VersionView | null, stalenessMs: number): void {
  if (found === null) {
    writer.reserve(maxGetAnswerFrameBytes(0, 0));
    writer.at = writeAbsentAnswerFrame(writer.bytes, writer.at, id, stalenessMs);
    return;
  }
  const { bytes, start, length, revision, expiresAtMs, contentType } = found;
  writer.reserve(maxGetAnswerFrameBytes(length, contentType.length));
  const { bytes: out, at } = writer;
  writer.at = writeGetAnswerFrame(out, at, id, bytes, start, length, revision, expiresAtMs, contentType, stalenessMs);
}

/** Null for all responses but those to a get of a long value. */
function encodeLongGet({ id, get }: ResponseFields): PooledBuffer | null {
  if (!get?.value || get.value.length < MIN_POOLED_VALUE_BYTES) return null;
  const { value, revision, expiresAtMs, contentType, stalenessMs } = get;
  const frame = new PooledBuffer();
  frame.reserve(maxGetAnswerFrameBytes(value.length, contentType?.length ?? 0));
  const fields = [revision ?? 0, expiresAtMs ?? 0, contentType ?? '', stalenessMs ?? 0] as const;
  frame.at = writeGetAnswerFrame(frame.bytes, 0, id!, value, 0, value.length, ...fields);
  return frame;
}
