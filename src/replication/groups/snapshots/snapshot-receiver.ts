import { AssertionFailure } from '../../../base/assert.ts';
import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import type { Clock, Timer } from '../../../ports/clock.ts';
import { ChunkJoiner } from '../../../storage/engine/snapshot/chunk-joiner.ts';
import type { ReplicaImporter } from '../../../storage/engine/snapshot/replica-importer.ts';
import { BulkAborted } from '../../peers/refusal.ts';
import type { SnapshotMessage } from '../../raft/message.ts';
import type { Group } from '../group.ts';
import { encodeChunkPosition, RESUME_TIMEOUT_MS, type SnapshotHeader } from './snapshot-header.ts';

/** A stream of bytes from another node. */
export interface BulkSource {
  /** Null after the last chunk. Rejects with BulkAborted if the sender has given up. */
  next(): Promise<Uint8Array | null>;
  finish(answer: Uint8Array): void;
  refuse(reason: string, code?: 'busy'): void;
}

export interface SnapshotReceiverOptions {
  readonly beginImport: () => Promise<ReplicaImporter>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** All data has arrived, and the group's core decides whether it is wanted. Resolves after the install, if any. */
  readonly onReceived: (group: Group, message: SnapshotMessage, importer: ReplicaImporter) => Promise<void>;
  readonly onFatal: (error: Error) => void;
}

/** An import whose stream has broken. */
interface InterruptedImport {
  readonly message: SnapshotMessage;
  readonly importer: ReplicaImporter;
  readonly expiry: Timer;
}

/** No new transfer begins while this many streams arrive. Each import uses two batches of memory. */
const MAX_RECEIVED = 2;
/** Interrupted imports have a limit of their own, so that a sender that has died does not block other senders. */
const MAX_INTERRUPTED = 2;
const NOTHING = new Uint8Array(0);

/** Imports the snapshots that other nodes send. An interrupted import waits for its sender (rule transfers-resume). */
export class SnapshotReceiver {
  readonly #options: SnapshotReceiverOptions;
  /** The groups that are receiving a snapshot, or waiting to install it. */
  readonly #receiving = new Set<Group>();
  /** Oldest first. */
  readonly #interrupted = new Map<Group, InterruptedImport>();
  /** The number of incoming streams that still use buffer memory. */
  #incoming = 0;
  #isClosed = false;
  received = 0;

  constructor(options: SnapshotReceiverOptions) {
    this.#options = options;
  }

  take(group: Group, { kind, message }: SnapshotHeader, source: BulkSource): void {
    const interrupted = this.#interrupted.get(group);
    if (group.isInstalling || this.#receiving.has(group) || (kind === 'begin' && this.#incoming >= MAX_RECEIVED)) {
      source.refuse('this node is busy receiving other snapshots', 'busy');
    } else if (kind === 'begin') {
      this.#discard(group);
      void this.#receive(group, message, source, null);
    } else if (interrupted === undefined || !isSameSnapshot(interrupted.message, message)) {
      source.refuse('this node no longer has the first part of the snapshot');
    } else if (kind === 'position') {
      void respond(source, encodeChunkPosition(interrupted.importer.position));
    } else {
      interrupted.expiry.cancel();
      this.#interrupted.delete(group);
      void this.#receive(group, message, source, interrupted.importer);
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const group of this.#interrupted.keys()) this.#discard(group);
  }

  async #receive(
    group: Group,
    message: SnapshotMessage,
    source: BulkSource,
    resumed: ReplicaImporter | null,
  ): Promise<void> {
    const { beginImport, logger, onReceived, onFatal } = this.#options;
    this.#receiving.add(group);
    let importer = resumed;
    try {
      this.#incoming++;
      try {
        importer ??= await beginImport();
        const failure = await takeAll(importer, source);
        if (failure !== null && (failure instanceof BulkAborted || this.#isClosed)) throw failure;
        if (failure !== null) return this.#keep(group, message, importer, failure);
        // This may fail, so it comes before the core drops its log for the snapshot.
        await importer.prepare(message.snapshot.floor);
      } finally {
        this.#incoming--;
      }
      // Pause compactions now to keep the install short, because this node cannot vote during the install.
      await importer.pauseCompactions();
      this.received++;
      // After the response, the leader waits only an election timeout before it begins another snapshot.
      await onReceived(group, message, importer);
      source.finish(NOTHING);
    } catch (error) {
      if (error instanceof AssertionFailure) return onFatal(error);
      const reason = error instanceof Error ? error.message : String(error);
      logger.warn(
        { partition: group.partition, reason },
        'could not receive a snapshot of a partition from another node',
      );
      source.refuse(reason);
      await importer?.abort();
    } finally {
      this.#receiving.delete(group);
    }
  }

  #keep(group: Group, message: SnapshotMessage, importer: ReplicaImporter, failure: CairnError): void {
    const { clock, logger } = this.#options;
    logger.warn(
      { partition: group.partition, reason: failure.message },
      'the transfer of a snapshot was interrupted: waiting for the other node to resume it',
    );
    const expiry = clock.setTimer(RESUME_TIMEOUT_MS, () => this.#discard(group));
    this.#interrupted.set(group, { message, importer, expiry });
    const [oldest] = this.#interrupted.keys();
    if (this.#interrupted.size > MAX_INTERRUPTED) this.#discard(oldest!);
  }

  #discard(group: Group): void {
    const interrupted = this.#interrupted.get(group);
    if (interrupted === undefined) return;
    this.#interrupted.delete(group);
    interrupted.expiry.cancel();
    void interrupted.importer.abort();
  }
}

/** Resolves with the failure of the stream, or null. Rejects if the import fails. */
async function takeAll(importer: ReplicaImporter, source: BulkSource): Promise<CairnError | null> {
  const joiner = new ChunkJoiner();
  for (;;) {
    const piece = await source.next().catch(errorOrThrow);
    if (piece === null || piece instanceof CairnError) return piece;
    if (bugPlanted('cluster-snapshot-in-pieces')) await importer.add(piece);
    else joiner.push(piece);
    for (let chunk = joiner.next(); chunk !== null; chunk = joiner.next()) await importer.add(chunk);
  }
}

/** Responds to a stream without data. If the stream fails, the sender asks again. */
async function respond(source: BulkSource, response: Uint8Array): Promise<void> {
  const piece = await source.next().catch(errorOrThrow);
  if (piece === null) source.finish(response);
  else source.refuse('a request for the position of a snapshot must have no data');
}

/** A term has one leader, and its state at an index is fixed. The floor decides which old versions are included. */
function isSameSnapshot(a: SnapshotMessage, b: SnapshotMessage): boolean {
  return (
    a.term === b.term && a.to === b.to && a.snapshot.index === b.snapshot.index && a.snapshot.floor === b.snapshot.floor
  );
}
