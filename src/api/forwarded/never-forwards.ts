import { CairnError } from '../../base/errors.js';
import type { Command, Done } from '../../commands/command.js';
import { primaryPartitionOf } from '../../commands/command-table.js';
import type { Key } from '../../commands/key.js';
import type { StoredVersion } from '../../codec/versions.js';
import type { LocalService } from '../../service/service.js';
import type { MultiGetResult, ReadOptions, VersionsOptions, VersionsPage } from '../../reads/scan.js';
import type { KeyCalls } from '../../access/guarded-service.js';
import type { PartitionMap } from '../../cluster/partition-map.js';

/**
 * The local service for forwarded requests. It refuses a partition that this node can't serve, and
 * never forwards a request again.
 */
export class NeverForwards implements KeyCalls {
  readonly #local: LocalService;
  readonly #map: PartitionMap;
  readonly #onWrite: (partition: number) => void;

  /** `onWrite` is called for each write, once for a batch. */
  constructor(local: LocalService, map: PartitionMap, onWrite: (partition: number) => void) {
    this.#local = local;
    this.#map = map;
    this.#onWrite = onWrite;
  }

  get partitionCount(): number {
    return this.#local.partitionCount;
  }

  write(command: Command, done: Done): void {
    const refusal = this.#take(command, done);
    if (refusal !== null) queueMicrotask(() => done(refusal));
  }

  #take(command: Command, done: Done): CairnError | null {
    const partition = primaryPartitionOf(command);
    if (partition === -1) {
      return new CairnError('protocol_error', 'expected a batch of keys in one partition, found none or several');
    }
    const leader = this.#map.leaderOf(partition);
    if (leader?.isLocal !== true) return notLeader(partition, leader?.nodeId);
    this.#onWrite(partition);
    return this.#local.write(partition, command, done);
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
  const hint = leader === undefined ? 'no leader is known here' : `${leader} does`;
  const extra = leader === undefined ? { partition } : { partition, leader };
  return new CairnError('not_leader', `this node does not lead partition ${partition}; ${hint}`, { extra });
}
