// Named consumers of changes (change data capture), such as the backup.
//
// A consumer must see every change, also after its destination was down for longer than the
// history window. It runs on one node, but it may move to another one, and it reads the MVCC
// history of partitions everywhere. So every node has a retention hold for each consumer: the node
// polls the consumer's checkpoint, and compactions keep all versions from the lowest checkpoint on
// (rule consumers-keep-their-history). Each hold has its own limits of age and free disk space, so
// a consumer that is stuck loses its own history and cannot fill the disk.

import { AssertionFailure } from '../../base/assert.js';
import { CairnError } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import { REVISIONS_PER_MS, type Revision } from '../../base/times.js';
import type { Engine } from '../../storage/engine/engine.js';
import type { GroupHost } from '../../replication/groups/group-host.js';
import type { Clock, Timer } from '../../ports/clock.js';
import type { Disk } from '../../ports/disk.js';
import { ConsumerRun, type ChangeSink } from './consumer-run.js';
import type { Watches } from './watches.js';

export interface ConsumersOptions {
  readonly engine: Pick<Engine, 'keepFrom'>;
  readonly host: Pick<GroupHost, 'now'>;
  readonly watches: Pick<Watches, 'open'>;
  readonly disk: Pick<Disk, 'freeBytes'>;
  readonly dataDir: string;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface ConsumerSpec {
  readonly name: string;
  /** A consumer that is off holds nothing. Every compaction calls this. */
  readonly isOn: () => boolean;
  /**
   * Fetches the revision from which the consumer needs the history, from the node that runs it.
   * Null or a CairnError leaves the last known checkpoint in place.
   */
  readonly fetchCheckpoint: () => Promise<Revision | null>;
  readonly pollIntervalMs: number;
  /** The hold keeps no history that is older than this. */
  readonly maxHistoryMs: number;
  /** The hold is suspended while the disk has less free space than this. */
  readonly minFreeBytes: number;
}

/** All consumers that this node holds history for. */
export class Consumers {
  readonly #options: ConsumersOptions;
  readonly #consumers = new Map<string, Consumer>();

  constructor(options: ConsumersOptions) {
    this.#options = options;
  }

  /** Every node adds the consumer, whichever runs it. The name must not be in use. */
  add(spec: ConsumerSpec): Consumer {
    if (this.#consumers.has(spec.name)) throw new AssertionFailure(`the consumer ${spec.name} exists already`);
    const consumer = new Consumer(this.#options, spec);
    this.#consumers.set(spec.name, consumer);
    return consumer;
  }

  /** Frees the hold of this consumer. */
  drop(name: string): void {
    this.#consumers.get(name)?.close();
    this.#consumers.delete(name);
  }

  /**
   * The engine keeps all history from its start until this call, so add the known consumers first.
   * `alsoFrom` is a hold that belongs to no consumer.
   */
  start(alsoFrom: () => Revision = () => Infinity): void {
    this.#options.engine.keepFrom(() => {
      const holds = Array.from(this.#consumers.values(), ({ heldFrom }) => heldFrom);
      return Math.min(alsoFrom(), ...holds);
    });
  }

  /** Stops polling. The holds stay, because compactions run until the engine is closed. */
  close(): void {
    for (const consumer of this.#consumers.values()) consumer.close();
  }
}

/** One consumer as this node knows it. */
export class Consumer {
  /** The disk has room for the history that this consumer holds. */
  hasRoom = true;
  readonly #options: ConsumersOptions;
  readonly #spec: ConsumerSpec;
  /** 0 until the checkpoint is known, which holds all history. */
  #checkpoint: Revision = 0;
  #timer: Timer | null;

  constructor(options: ConsumersOptions, spec: ConsumerSpec) {
    this.#options = options;
    this.#spec = spec;
    this.#timer = options.clock.setTimer(0, () => void this.#poll());
  }

  /** The versions that are visible from this revision on must stay. Infinity holds nothing. */
  get heldFrom(): Revision {
    const { isOn, maxHistoryMs } = this.#spec;
    if (!isOn() || !this.hasRoom) return Infinity;
    return Math.max(this.#checkpoint, this.#options.host.now() - maxHistoryMs * REVISIONS_PER_MS);
  }

  /** Prepares to deliver all changes above `checkpoint` to the sink, on this node. */
  follow(checkpoint: Revision, sink: ChangeSink): ConsumerRun {
    const { watches, clock } = this.#options;
    return new ConsumerRun({ name: this.#spec.name, watches, clock, sink }, checkpoint);
  }

  close(): void {
    this.#timer?.cancel();
    this.#timer = null;
  }

  async #poll(): Promise<void> {
    if (this.#spec.isOn()) await this.#refresh();
    else this.#checkpoint = 0;
    this.#timer &&= this.#options.clock.setTimer(this.#spec.pollIntervalMs, () => void this.#poll());
  }

  async #refresh(): Promise<void> {
    const { disk, dataDir, logger } = this.#options;
    const { name, fetchCheckpoint, minFreeBytes } = this.#spec;
    try {
      this.#checkpoint = (await fetchCheckpoint()) ?? this.#checkpoint;
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
    }
    const freeBytes = await disk.freeBytes(dataDir).catch(() => Infinity);
    if (this.hasRoom && freeBytes < minFreeBytes) {
      logger.warn({ freeBytes }, `the disk is nearly full: old versions are dropped before the ${name} has read them`);
    }
    this.hasRoom = freeBytes >= minFreeBytes;
  }
}
