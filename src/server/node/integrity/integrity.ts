// Reports the damage of this node, and verifies all its tables on request. A verification may take hours, so the
// request only starts it, and the caller polls for the progress. Any node passes both calls on to the node concerned.

import { errorMessage } from '../../../base/error-message.ts';
import { CairnError } from '../../../base/errors.ts';
import type {
  DamagedReplicaJson,
  DamagedTableJson,
  IntegrityJson,
  VerificationJson,
} from '../../../base/integrity-json.ts';
import { peerWire } from '../../../encoding/codec/peer-protocol.ts';
import type { ClusterContext } from '../../../replication/cluster/context.ts';
import { TableRepair, type TableRepairOptions } from '../../../replication/cluster/table-repair.ts';
import type { Group } from '../../../replication/groups/group.ts';
import { jsonCodec, type Rpc } from '../../../replication/peers/rpc.ts';
import { FileCheck, type FileCheckOptions } from './file-check.ts';
import { MetadataCheck, type MetadataCheckOptions } from './metadata-check.ts';
import { totalTableBytes, Scrub, type ScrubOptions } from './scrub.ts';

const RPC_TIMEOUT_MS = 3000;

const VERIFY: Rpc<{ readonly start: boolean }, IntegrityJson> = {
  number: peerWire.Rpc.VERIFY,
  request: jsonCodec('a request to verify tables'),
  response: jsonCodec('the integrity of a node'),
};

export type IntegrityOptions = Omit<ScrubOptions, 'metadata'> &
  Omit<FileCheckOptions, 'metadata'> &
  MetadataCheckOptions &
  TableRepairOptions &
  Pick<ClusterContext, 'others'>;

export class Integrity {
  readonly scrub: Scrub;
  readonly metadata: MetadataCheck;
  readonly files: FileCheck;
  readonly #options: IntegrityOptions;
  readonly #repair: TableRepair;
  #verification: VerificationJson | null = null;
  #isClosed = false;

  constructor(options: IntegrityOptions) {
    this.#options = options;
    this.metadata = new MetadataCheck(options);
    this.files = new FileCheck({ ...options, metadata: this.metadata });
    this.scrub = new Scrub({ ...options, metadata: this.metadata });
    this.#repair = new TableRepair(options);
    options.serve(VERIFY, (request) => this.ofNode(options.nodeId, request));
  }

  status(): IntegrityJson {
    const { verifiedAtMs } = this.scrub;
    return {
      damagedTables: this.#damagedTables(),
      damagedReplicas: this.#damagedReplicas(),
      repairedReplicas: this.#options.host.tableRepairs.repairedCount,
      verifiedAt: verifiedAtMs === 0 ? null : new Date(verifiedAtMs).toISOString(),
      verification: this.#verification,
    };
  }

  /** Returns the status of any node. With `start`, that node begins a verification unless one is running. */
  async ofNode(nodeId: string, request: { readonly start: boolean }): Promise<IntegrityJson> {
    const { nodeId: ownId, others, ask } = this.#options;
    if (nodeId === ownId) {
      if (request.start && this.#verification?.state !== 'running') void this.#verifyAll();
      return this.status();
    }
    if (!others().includes(nodeId)) {
      throw new CairnError('node_not_found', `the cluster has no node "${nodeId.slice(0, 100)}"`);
    }
    return ask(VERIFY, nodeId, request, RPC_TIMEOUT_MS).catch((cause: CairnError) => {
      throw new CairnError('unavailable', `node ${nodeId} does not respond`, { cause });
    });
  }

  /** Writes lost files and damaged metadata again, while the node still has their content. */
  async beforeStop(): Promise<void> {
    await this.files.runBeforeStop();
    await this.metadata.tryRun();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#repair.close();
    await Promise.all([this.scrub.close(), this.files.close()]);
  }

  /** Verifies one table at a time, so that the other workers remain free for compactions and repairs. */
  async #verifyAll(): Promise<void> {
    const { damage, clock, logger } = this.#options;
    const tables = damage.liveTables();
    const progress: { -readonly [Key in keyof VerificationJson]: VerificationJson[Key] } = {
      state: 'running',
      startedAt: new Date(clock.wallMs()).toISOString(),
      totalTables: tables.length,
      totalBytes: totalTableBytes(tables),
      checkedTables: 0,
      checkedBytes: 0,
      damagedTables: [],
      damagedFiles: [],
      error: null,
    };
    this.#verification = progress;
    // A repair may remove a damaged table before the verification ends, so damage is collected as it appears.
    const found = new Map<string, DamagedTableJson>();
    const collect = (): void => {
      for (const table of this.#damagedTables()) found.set(table.path, table);
      progress.damagedTables = [...found.values()];
    };
    const unsubscribe = damage.onChange(collect);
    let isInPlace = true;
    try {
      const lost = await this.files.run();
      // Tables that have moved with their directory are still readable, and must not count as damaged.
      isInPlace = lost.every(({ isRewritten }) => isRewritten);
      progress.damagedFiles = isInPlace ? [...lost, ...(await this.metadata.run())] : lost;
    } catch (error) {
      progress.error = errorMessage(error);
    }
    for (const { fileNumber, sizeBytes } of isInPlace ? tables : []) {
      if (this.#isClosed) return unsubscribe();
      try {
        await damage.verify(fileNumber);
        progress.checkedTables++;
        progress.checkedBytes += sizeBytes;
      } catch (error) {
        progress.error ??= errorMessage(error);
      }
    }
    unsubscribe();
    collect();
    progress.state = 'finished';
    if (progress.error === null && isInPlace) this.scrub.markVerified();
    logger.info({ ...progress, damagedTables: found.size }, 'the verification of the tables has finished');
  }

  #damagedTables(): DamagedTableJson[] {
    return this.#options.damage.tables.map(({ path, cause, message }) => ({ path, cause, message }));
  }

  #damagedReplicas(): DamagedReplicaJson[] {
    const { host } = this.#options;
    const inState = (groups: readonly Group[], state: DamagedReplicaJson['state']): DamagedReplicaJson[] =>
      groups.map((group) => ({
        partition: group === host.meta ? null : group.partition,
        state,
        isOnlyReplica: group.raft.configuration.members.length === 1,
      }));
    const { repairing, unrepairable } = host.tableRepairs;
    return [...inState(repairing, 'repairing'), ...inState(unrepairable, 'waiting')];
  }
}
