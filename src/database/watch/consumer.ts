// Named consumers of changes (change data capture), such as the backup.
//
// A consumer must see every change, even after its destination was down for longer than the history window. It runs on
// one node, but it may move to another one, and it reads the MVCC history of partitions everywhere. So every node has a
// retention hold for each consumer: the node polls the consumer's checkpoint, and compactions keep all versions from
// the lowest checkpoint on (rule consumers-keep-their-history). Each hold has its own limits of age and free disk
// space, so a consumer that is stuck loses its own history and cannot fill the disk.

import { AssertionFailure } from '../../base/assert.ts';
import { CairnError } from '../../base/errors.ts';
import { REVISIONS_PER_MS, type Revision } from '../../base/times.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import { MIN_RESERVES_FOR_HOLDS } from '../../storage/space/disk-space.ts';
import type { GroupHost } from '../../replication/groups/group-host.ts';
import type { Timer } from '../../ports/clock.ts';
import type { Watches } from './watches.ts';
import { ALL_KEYS } from '../../base/key-ranges.ts';
import type { Watch } from './watch.ts';

/** The limits of a retention hold. They are part of the tuning of backups and feeds. */
export interface HoldLimits {
  /** The maximum age of the history that a consumer retains. */
  readonly historyMs: number;
  /** The hold is suspended while the room for tables is below this multiple of the disk's reserve. */
  readonly minReserves: number;
  /** The interval at which each node moves the hold to the consumer's checkpoint. */
  readonly historyPollMs: number;
}

export interface StoredHoldLimits extends HoldLimits {
  /** Each node warns when a consumer lags by this much, and repeats the warning at this interval. */
  readonly warnMs: number;
}

export const DEFAULT_HOLD_LIMITS: StoredHoldLimits = {
  historyMs: 86_400_000,
  minReserves: MIN_RESERVES_FOR_HOLDS,
  historyPollMs: 5000,
  warnMs: 3_600_000,
};

export interface ConsumersOptions extends Pick<ClusterContext, 'clock' | 'logger'> {
  readonly engine: Pick<Engine, 'history' | 'space'>;
  readonly host: Pick<GroupHost, 'now'>;
  readonly watches: Pick<Watches, 'open'>;
}

export interface ConsumerSpec extends HoldLimits {
  readonly name: string;
  /** While this returns false, the consumer retains no history. Every compaction calls it. */
  readonly isOn: () => boolean;
  /**
   * Fetches the revision from which the consumer needs the history, from the node that runs it.
   * Null or a CairnError leaves the last known checkpoint in place.
   */
  readonly fetchCheckpoint: () => Promise<Revision | null>;
}

/** All consumers that this node holds history for. */
export class Consumers {
  readonly #options: ConsumersOptions;
  readonly #consumers = new Map<string, Consumer>();

  constructor(options: ConsumersOptions) {
    this.#options = options;
  }

  /** Every node must add the consumer, whether or not that node runs the consumer. The name must be unique. */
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
    this.#options.engine.history.keepFrom = () => {
      const holds = Array.from(this.#consumers.values(), ({ heldFrom }) => heldFrom);
      return Math.min(alsoFrom(), ...holds);
    };
  }

  /** Stops polling. The holds stay, because compactions run until the engine is closed. */
  close(): void {
    for (const consumer of this.#consumers.values()) consumer.close();
  }
}

/** The retention hold of one consumer on this node. */
export class Consumer {
  /** False while the disk has less room than `minReserves` asks for, which suspends the hold. */
  hasRoom = true;
  readonly #options: ConsumersOptions;
  readonly #spec: ConsumerSpec;
  /** 0 until the checkpoint is known. Meanwhile the hold retains as much history as its limits allow. */
  #checkpoint: Revision = 0;
  #timer: Timer | null;

  constructor(options: ConsumersOptions, spec: ConsumerSpec) {
    this.#options = options;
    this.#spec = spec;
    this.#timer = options.clock.setTimer(0, () => void this.#poll());
  }

  /** Compactions must keep the versions that are visible from this revision on. Infinity if the hold is inactive. */
  get heldFrom(): Revision {
    const { isOn, historyMs } = this.#spec;
    if (!isOn() || !this.hasRoom) return Infinity;
    return Math.max(this.#checkpoint, this.#options.host.now() - historyMs * REVISIONS_PER_MS);
  }

  /** Opens a watch of all keys for this consumer. */
  watch(since: Revision): Promise<Watch> {
    const consumer = this.#spec.name;
    return this.#options.watches.open({ ranges: [ALL_KEYS], since, withState: false, withPrevious: false, consumer });
  }

  close(): void {
    this.#timer?.cancel();
    this.#timer = null;
  }

  async #poll(): Promise<void> {
    if (this.#spec.isOn()) await this.#refresh();
    else this.#checkpoint = 0;
    this.#timer &&= this.#options.clock.setTimer(this.#spec.historyPollMs, () => void this.#poll());
  }

  async #refresh(): Promise<void> {
    const { engine, logger } = this.#options;
    const { name, fetchCheckpoint, minReserves } = this.#spec;
    try {
      this.#checkpoint = (await fetchCheckpoint()) ?? this.#checkpoint;
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
    }
    // Unlike the free space, the room does not shrink while a compaction runs or the log grows for a lagging node.
    const freeBytes = await engine.space.measure();
    const hasRoom = engine.space.roomBeyond(minReserves) >= 0;
    if (this.hasRoom && !hasRoom) {
      logger.warn({ freeBytes }, `the disk is nearly full: old versions are dropped before the ${name} has read them`);
    }
    this.hasRoom = hasRoom;
  }
}

/** A feed or a standby. Its checkpoint is in a cluster setting, so every node can read the checkpoint locally. */
export interface StoredConsumer {
  readonly name: string;
  /** Changes when the checkpoint may move back. The hold then retains all history until its next poll. */
  readonly runId?: string;
  /** Returns null if the consumer needs no history. */
  checkpoint(): Revision | null;
  /** A consumer beyond its age limit retains nothing, because it could not resume from a part of its history. */
  isWithinLimit(checkpoint: Revision): boolean;
  warnOfLag(lagMs: number): void;
}

type StoredHoldsOptions = Pick<ConsumersOptions, 'host' | 'clock'> & { readonly consumers: Consumers };

/** Maintains one retention hold for each consumer that a cluster setting lists. */
export class StoredHolds {
  readonly #options: StoredHoldsOptions;
  readonly #limits: StoredHoldLimits;
  #listed = new Map<string, StoredConsumer>();

  constructor(options: StoredHoldsOptions, limits: StoredHoldLimits) {
    this.#options = options;
    this.#limits = limits;
  }

  /** Adds and drops holds to match the list. */
  update(list: readonly StoredConsumer[]): void {
    const before = this.#listed;
    this.#listed = new Map(list.map((consumer) => [consumer.name, consumer]));
    const stays = (name: string): boolean =>
      before.has(name) && this.#listed.has(name) && before.get(name)!.runId === this.#listed.get(name)!.runId;
    for (const name of before.keys()) if (!stays(name)) this.#options.consumers.drop(name);
    for (const name of this.#listed.keys()) if (!stays(name)) this.#add(name);
  }

  #add(name: string): void {
    const { consumers, host, clock } = this.#options;
    const { historyPollMs, minReserves, warnMs } = this.#limits;
    const consumer = (): StoredConsumer => this.#listed.get(name)!;
    let warnedMs = -Infinity;
    const isOn = (): boolean => {
      const checkpoint = consumer().checkpoint();
      return checkpoint !== null && consumer().isWithinLimit(checkpoint);
    };
    const fetchCheckpoint = (): Promise<Revision | null> => {
      const checkpoint = consumer().checkpoint();
      const lagMs = checkpoint === null ? 0 : (host.now() - checkpoint) / REVISIONS_PER_MS;
      if (lagMs >= warnMs && clock.monotonicMs() - warnedMs >= warnMs) {
        warnedMs = clock.monotonicMs();
        consumer().warnOfLag(lagMs);
      }
      return Promise.resolve(checkpoint);
    };
    // `isOn` applies the age limit.
    consumers.add({ name, isOn, fetchCheckpoint, historyPollMs, historyMs: Infinity, minReserves });
  }
}
