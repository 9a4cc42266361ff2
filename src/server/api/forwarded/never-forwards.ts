import { CairnError } from '../../../base/errors.ts';
import type { Principal } from '../../../base/principal.ts';
import type { Clock } from '../../../ports/clock.ts';
import { writeParts } from '../../../database/commands/batch.ts';
import type { Batch, Command, Done, Outcome } from '../../../database/commands/command.ts';
import { unknownOutcome } from '../../../database/service/routing/routed-call.ts';
import { primaryPartitionOf } from '../../../database/commands/command-table.ts';
import type { Key } from '../../../database/commands/key.ts';
import { isAcrossPartitions } from '../../../database/commands/txn.ts';
import type { StoredVersion } from '../../../encoding/codec/versions.ts';
import type { LocalService } from '../../../database/service/service.ts';
import type { MultiGetResult, ReadOptions, VersionsOptions, VersionsPage } from '../../../database/reads/scan.ts';
import type { KeyCalls } from '../../../database/access/guarded-service.ts';
import type { PartitionMap } from '../../../replication/cluster/partition-map.ts';

export interface NeverForwardsOptions {
  readonly local: LocalService;
  readonly map: PartitionMap;
  readonly clock: Pick<Clock, 'setTimer'>;
  /** How long nodes wait for the answer to a call. */
  readonly requestTimeoutMs: number;
  /** Called for each write, with the node that has forwarded it; for a batch once for each partition. */
  readonly onWrite?: (partition: number, nodeId: string) => void;
}

/**
 * A batch of several partitions is answered after this share of its time at the latest. Otherwise
 * one partition without a quorum would hide the results of the others. Writes stop waiting for
 * locks before that.
 */
const TIMEOUT_SHARE = 0.9;

/**
 * The local service for forwarded requests. It refuses a partition that this node can't serve, and
 * never forwards a request again.
 */
export class NeverForwards implements KeyCalls {
  readonly #options: NeverForwardsOptions;
  readonly #local: LocalService;
  readonly #map: PartitionMap;
  readonly #sender: string;
  readonly #user: Principal;

  constructor(options: NeverForwardsOptions, sender: string, user: Principal = '') {
    this.#options = options;
    this.#local = options.local;
    this.#map = options.map;
    this.#sender = sender;
    this.#user = user;
  }

  get partitionCount(): number {
    return this.#local.partitionCount;
  }

  write(command: Command, done: Done): void {
    const partition = primaryPartitionOf(command);
    if (partition === -1 && command.kind === 'batch' && command.operations.length > 0) this.#writeParts(command, done);
    else this.#write(partition, command, done);
  }

  #write(partition: number, command: Command, done: Done): void {
    const refusal = this.#take(partition, command, done);
    if (refusal !== null) queueMicrotask(() => done(refusal));
  }

  #writeParts(batch: Batch, done: Done): void {
    const { clock, requestTimeoutMs } = this.#options;
    const unanswered = new Map<number, Done>();
    const waitMs = Math.round(requestTimeoutMs * TIMEOUT_SHARE);
    const answer = (partition: number, outcome: Outcome): void => {
      const partDone = unanswered.get(partition);
      unanswered.delete(partition);
      partDone?.(outcome);
    };
    const timer = clock.setTimer(waitMs, () => {
      for (const partition of unanswered.keys()) {
        answer(partition, unknownOutcome(`partition ${partition} did not respond within ${waitMs} ms`));
      }
    });
    const write = (partition: number, part: Command, partDone: Done): void => {
      unanswered.set(partition, partDone);
      this.#write(partition, part, (outcome) => answer(partition, outcome));
    };
    writeParts(batch, { write }, (outcome) => {
      timer.cancel();
      done(outcome);
    });
  }

  #take(partition: number, command: Command, done: Done): CairnError | null {
    if (partition === -1) {
      return new CairnError(
        'protocol_error',
        'another node forwarded an invalid request: a forwarded request must have keys of exactly one partition',
      );
    }
    const leader = this.#map.leaderOf(partition);
    if (leader?.isLocal !== true) return notLeader(partition, leader?.nodeId);
    if (!isAcrossPartitions(command, partition)) this.#options.onWrite?.(partition, this.#sender);
    // Its steps go to further nodes, which need the user even if this node does not check the rights.
    const needsUser = command.kind === 'updateOne' && this.#user !== '';
    return this.#local.write(partition, needsUser ? { user: this.#user, ...command } : command, done);
  }

  async get(key: Key, options: ReadOptions): Promise<StoredVersion | null> {
    this.#mustHave(key);
    return this.#local.get(key, options);
  }

  async versions(key: Key, options: VersionsOptions): Promise<VersionsPage> {
    this.#mustHave(key);
    return this.#local.versions(key, options);
  }

  #mustHave({ partition }: Key): void {
    if (!this.#map.hasReplica(partition)) throw notLeader(partition, this.#map.leaderOf(partition)?.nodeId);
  }

  async multiGet(keys: readonly Uint8Array[], options: ReadOptions): Promise<MultiGetResult> {
    return this.#local.multiGet(keys, options);
  }
}

function notLeader(partition: number, leader: string | undefined): CairnError {
  const hint = leader === undefined ? 'this node does not know the leader' : `${leader} does`;
  const extra = leader === undefined ? { partition } : { partition, leader };
  return new CairnError('not_leader', `this node does not lead partition ${partition}; ${hint}`, { extra });
}
