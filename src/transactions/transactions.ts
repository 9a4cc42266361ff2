import { CairnError } from '../base/errors.js';
import type { Logger } from '../base/logger.js';
import type { Features } from '../base/versions.js';
import type { Engine } from '../engine/engine.js';
import type { GroupHost } from '../groups/group-host.js';
import type { Group } from '../groups/group.js';
import type { Revision } from '../lsm/row-key.js';
import type { PeerCall } from '../peers/rpc.js';
import type { Clock } from '../ports/clock.js';
import type { Random } from '../ports/random.js';
import type { WriteLimits } from '../commands/write-limits.js';
import type { PartitionMap } from '../cluster/partition-map.js';
import type { SchemaCache } from '../schemas/schema-cache.js';
import { Writer } from '../writes/writer.js';
import { Coordinator } from './coordinator.js';
import { LeaderCalls } from '../cluster/leader-rpc.js';
import { LeaderLocks } from './leader-locks.js';
import { LockGate } from './lock-gate.js';
import { OpenRecords } from './open-records.js';
import { Outcomes } from './outcomes.js';
import { Participants } from './participants.js';

export interface TransactionsOptions extends WriteLimits {
  readonly host: GroupHost;
  readonly engine: Engine;
  readonly map: PartitionMap;
  /** Asks another node. */
  readonly ask: PeerCall;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly requestTimeoutMs: number;
  readonly features: Features;
  readonly schemas: SchemaCache;
}

/** A write waits for a lock, or for its turn, no longer than this share of the request timeout. */
const TIMEOUT_SHARE = 0.8;

/** Everything on this node that transactions over several partitions need. */
export class Transactions {
  readonly records: OpenRecords;
  readonly locks: LeaderLocks;
  readonly writer: Writer;
  readonly coordinator: Coordinator;
  readonly participants: Participants;
  readonly outcomes: Outcomes;
  readonly gate: LockGate;

  private constructor(options: TransactionsOptions, records: OpenRecords) {
    const { clock, requestTimeoutMs } = options;
    this.records = records;
    const patienceMs = requestTimeoutMs * TIMEOUT_SHARE;
    this.locks = new LeaderLocks({ records, clock, patienceMs });
    this.writer = new Writer({ ...options, locks: this.locks, patienceMs });
    this.outcomes = new Outcomes({
      ...options,
      local: (attempt, instant) => this.coordinator.outcomeOf(attempt, instant),
    });
    const parts = { ...options, records, locks: this.locks, writer: this.writer, outcomes: this.outcomes };
    this.participants = new Participants({ ...parts, calls: new LeaderCalls(options) });
    this.coordinator = new Coordinator({ ...parts, participants: this.participants });
    this.gate = new LockGate({ ...parts, end: (question) => this.participants.end(question) });
  }

  /** Resolves when the locks on disk are known. */
  static async open(options: TransactionsOptions): Promise<Transactions> {
    return new Transactions(options, await OpenRecords.open({ ...options, groups: options.host.groups }));
  }

  /** The homes of transactions that have locked keys of these groups at or below `revision`. */
  homesOf(groups: readonly Group[], revision: Revision): readonly number[] {
    if (groups.some(({ partition }) => !this.records.isRead(partition))) {
      throw new CairnError('not_ready', 'the locks of a partition are being read');
    }
    if (this.records.lockCount === 0) return [];
    const homes = groups.flatMap(({ partition }) =>
      this.records.of(partition).locks.values.flatMap((lock) => (lock.revision <= revision ? [lock.attempt.home] : [])),
    );
    return [...new Set(homes)];
  }

  close(): void {
    this.participants.close();
    this.records.close();
  }
}
