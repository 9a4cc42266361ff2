// A large snapshot takes minutes, and a connection may not last that long. So the sender keeps the snapshot open when
// its stream breaks. It asks the receiver for the position after the last chunk that has arrived, rewinds to that
// position, and sends the rest in a new stream (rule transfers-resume).

import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import { Backoff } from '../../../ports/backoff.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { ReplicaSnapshot } from '../../../storage/engine/snapshot/replica-snapshot.ts';
import { BulkAborted } from '../../peers/refusal.ts';
import type { SnapshotMessage } from '../../raft/message.ts';
import { decodeChunkPosition, encodeHeader, RESUME_TIMEOUT_MS, type SnapshotHeader } from './snapshot-header.ts';

/**
 * A stream of bytes to another node. Chunk boundaries are not preserved. Calls reject with `overloaded` if the receiver
 * has no room for the stream now, and with BulkAborted if it refuses the stream for another reason.
 */
export interface BulkSink {
  /** When this resolves, the caller may change the chunk. */
  write(chunk: Uint8Array): Promise<void>;
  /** Resolves with the response of the other end, when it has taken everything. */
  end(): Promise<Uint8Array>;
  abort(reason: string): void;
}

export interface SnapshotSenderOptions {
  readonly clock: Clock;
  readonly message: SnapshotMessage;
  readonly snapshot: Pick<ReplicaSnapshot, 'next' | 'rewind'>;
  readonly openBulk: (header: Uint8Array) => Promise<BulkSink>;
  readonly isNeeded: () => boolean;
  /** `sequence` is the first chunk of the new stream. */
  readonly onResumed: (sequence: number, interruption: CairnError) => void;
}

const PAUSES_MS = [5, 1000] as const;
/** The transfer fails when more streams than this break in a row before they have delivered a chunk. */
const MAX_FRUITLESS_STREAMS = 10;

/** Sends one snapshot to one member. */
export class SnapshotSender {
  /** True between the failure of a stream and the start of the next stream. */
  isInterrupted = false;
  readonly #options: SnapshotSenderOptions;
  /** What the receiver had at the last interruption. */
  #receivedChunks = 0;
  #fruitlessStreams = 0;

  constructor(options: SnapshotSenderOptions) {
    this.#options = options;
  }

  /** Resolves when the receiver has installed or discarded the snapshot. */
  async run(): Promise<void> {
    let sink = await this.#open('begin');
    for (;;) {
      const failure = await this.#sendChunks(sink);
      if (failure === null) return;
      if (failure instanceof BulkAborted || failure.code === 'overloaded') throw failure;
      this.isInterrupted = true;
      sink = await this.#resume(failure);
      this.isInterrupted = false;
    }
  }

  /** Resolves with the failure of the stream, or null. Rejects if the snapshot itself cannot go on. */
  async #sendChunks(sink: BulkSink): Promise<CairnError | null> {
    const { snapshot } = this.#options;
    try {
      for (let chunk = await snapshot.next(); chunk !== null; chunk = await snapshot.next()) {
        this.#checkNeeded();
        const failure = await sink.write(chunk).then(() => null, errorOrThrow);
        if (failure !== null) return failure;
      }
    } catch (error) {
      sink.abort(error instanceof Error ? error.message : String(error));
      throw error;
    }
    return sink.end().then(() => null, errorOrThrow);
  }

  /** Opens a stream that continues after the last chunk that the receiver has. */
  async #resume(interruption: CairnError): Promise<BulkSink> {
    const { clock, snapshot, onResumed } = this.#options;
    const attempts = new Backoff(clock, RESUME_TIMEOUT_MS, ...PAUSES_MS);
    const position = await this.#retry(attempts, async () =>
      decodeChunkPosition(await (await this.#open('position')).end()),
    );
    this.#fruitlessStreams = position.sequence > this.#receivedChunks ? 0 : this.#fruitlessStreams + 1;
    this.#receivedChunks = position.sequence;
    if (this.#fruitlessStreams > MAX_FRUITLESS_STREAMS || !snapshot.rewind(position)) throw interruption;
    const sink = await this.#retry(attempts, () => this.#open('resume'));
    onResumed(position.sequence, interruption);
    return sink;
  }

  async #retry<T>(attempts: Backoff, attempt: () => Promise<T>): Promise<T> {
    for (;;) {
      await attempts.pause();
      this.#checkNeeded();
      try {
        return await attempt();
      } catch (error) {
        if (errorOrThrow(error) instanceof BulkAborted || attempts.areOver) throw error;
      }
    }
  }

  #open(kind: SnapshotHeader['kind']): Promise<BulkSink> {
    return this.#options.openBulk(encodeHeader({ kind, message: this.#options.message }));
  }

  #checkNeeded(): void {
    if (this.#options.isNeeded()) return;
    throw new CairnError('unavailable', 'the snapshot is no longer needed, because the leader or the members changed');
  }
}
