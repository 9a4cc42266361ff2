// Repairs this node's damaged tables from the other replicas, and serves the repairs of other nodes (rule
// holes-are-repaired). Each page of a hole's key range comes from any member that can read it, so the repair succeeds
// even if every replica is damaged somewhere. The engine turns the pages into tables (storage/engine/damage/).

import { AssertionFailure } from '../../base/assert.ts';
import { errorMessage } from '../../base/error-message.ts';
import { CairnError } from '../../base/errors.ts';
import { backOffMs, sleep } from '../../ports/backoff.ts';
import { DiskError } from '../../ports/disk.ts';
import type { DamagedTable } from '../../storage/engine/damage/table-damage.ts';
import type { RepairSource } from '../../storage/engine/damage/table-patcher.ts';
import { readVersionPage } from '../../storage/engine/damage/version-page.ts';
import { EngineClosing } from '../../storage/engine/retry.ts';
import type { Group } from '../groups/group.ts';
import type { ClusterContext } from './context.ts';
import { REPAIR, type RepairPage, type RepairRequest } from './repair-rpc.ts';

const PAGE_TIMEOUT_MS = 5_000;
/** The pause after a failed round doubles, because a repair that fails for lack of space has cost much work. */
const FIRST_PAUSE_MS = 250;
const LAST_PAUSE_MS = 30_000;

export type TableRepairOptions = Pick<
  ClusterContext,
  'nodeId' | 'host' | 'engine' | 'ask' | 'serve' | 'clock' | 'random' | 'logger'
> & {
  /** The size of the pages that this node sends. A page must fit into one response. */
  readonly pageBytes?: number | undefined;
  readonly onFatal: (error: Error) => void;
};

export class TableRepair {
  readonly #options: TableRepairOptions;
  readonly #unsubscribe: () => void;
  /** How often the repair of each table has failed, by file number. */
  readonly #failures = new Map<number, number>();
  /** The highest applied index of the replicas that have sent pages for the current table. */
  readonly #sourceIndexes = new Map<Group, number>();
  /** The node that has sent the latest page for the current table. */
  #lastSource: string | null = null;
  #wake: () => void = () => {};
  #isRunning = false;
  #isClosed = false;

  constructor(options: TableRepairOptions) {
    this.#options = options;
    options.serve(REPAIR, (request) => this.#serve(request));
    this.#unsubscribe = options.engine.damage.onChange(() => this.#start());
    this.#start();
  }

  close(): void {
    this.#isClosed = true;
    this.#unsubscribe();
    this.#wake();
  }

  #start(): void {
    const tables = this.#options.engine.damage.repairable;
    // A table that was not tried yet does not wait for the pause that other tables have caused.
    if (tables.some(({ fileNumber }) => !this.#failures.has(fileNumber))) this.#wake();
    if (this.#isRunning || tables.length === 0) return;
    this.#isRunning = true;
    this.#run().catch(this.#options.onFatal);
  }

  async #run(): Promise<void> {
    const { engine, clock, random } = this.#options;
    // `#start` may be called in the middle of a read or a manifest edit, which must finish first.
    await sleep(clock, 0);
    for (let failedRounds = 0; !this.#isClosed && engine.damage.repairable.length > 0;) {
      let hasRepaired = false;
      for (const table of engine.damage.repairable) hasRepaired = (await this.#attempt(table)) || hasRepaired;
      failedRounds = hasRepaired ? 0 : failedRounds + 1;
      if (!hasRepaired) await this.#pause(backOffMs(random, FIRST_PAUSE_MS, LAST_PAUSE_MS, failedRounds));
    }
    this.#failures.clear();
    this.#isRunning = false;
  }

  #pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      if (this.#isClosed) return resolve();
      const timer = this.#options.clock.setTimer(delayMs, resolve);
      this.#wake = () => {
        timer.cancel();
        resolve();
      };
    });
  }

  async #attempt({ fileNumber, path, replicaIds }: DamagedTable): Promise<boolean> {
    const { engine, host, logger } = this.#options;
    // While other tables were repaired, this table may have been removed or become readable.
    if (this.#isClosed || engine.damage.findingToRepair(fileNumber) === undefined) return false;
    this.#sourceIndexes.clear();
    this.#lastSource = null;
    try {
      await engine.repairTable(fileNumber, this.#source);
      logger.info({ file: path }, 'a damaged table was repaired from other replicas');
      return true;
    } catch (error) {
      if (this.#isClosed) return false;
      if (error instanceof AssertionFailure) throw error;
      const failures = (this.#failures.get(fileNumber) ?? 0) + 1;
      this.#failures.set(fileNumber, failures);
      // A first failure often only reveals the damage of an older table, which the next round repairs first.
      if (failures > 1) host.tableRepairs.stalled(replicaIds);
      if (failures === 2)
        logger.warn({ file: path, reason: errorMessage(error) }, 'a damaged table cannot be repaired now');
      return false;
    }
  }

  readonly #source: RepairSource = {
    read: async ({ groupId, appliedIndex }, range) => {
      const { host } = this.#options;
      const group = host.allGroups[groupId]!;
      const page = await this.#askMembers(group, { ...range, groupId, minIndex: appliedIndex });
      this.#sourceIndexes.set(group, Math.max(page.appliedIndex, this.#sourceIndexes.get(group) ?? 0));
      // The page's floor becomes this node's floor, and reads of the present must stay above it.
      host.raiseClock(page.floor);
      return page;
    },
    catchUp: async () => {
      for (const [group, index] of this.#sourceIndexes) await this.#applyUpTo(group, index);
      if (this.#isClosed) throw new EngineClosing();
      await this.#options.engine.flush();
    },
  };

  /** Waits beyond the request timeout while the replica advances, because a failure discards all fetched pages. */
  async #applyUpTo(group: Group, index: number): Promise<void> {
    while (group.appliedIndex < index) {
      if (this.#isClosed) throw new EngineClosing();
      const { appliedIndex } = group;
      group.delaysRepair = true;
      try {
        await this.#options.host.whenReached(group, index);
      } catch (error) {
        if (group.appliedIndex <= appliedIndex) throw error;
      } finally {
        group.delaysRepair = false;
      }
    }
  }

  async #askMembers(group: Group, request: RepairRequest): Promise<RepairPage> {
    const { nodeId: ownId, host, ask } = this.#options;
    const { members } = group.raft.configuration;
    const others = members.map(({ nodeId }) => nodeId).filter((nodeId) => nodeId !== ownId);
    // The leader is intact if any voter is. But a node that has failed to send a page could delay every further page.
    const first = others.find((nodeId) => nodeId === this.#lastSource) ?? host.leaderOf(group);
    others.sort((a, b) => Number(b === first) - Number(a === first));
    const reasons: string[] = [];
    for (const nodeId of others) {
      try {
        const page = await ask(REPAIR, nodeId, request, PAGE_TIMEOUT_MS);
        this.#lastSource = nodeId;
        return page;
      } catch (error) {
        if (!(error instanceof CairnError)) throw error;
        reasons.push(`; ${nodeId}: ${error.message}`);
      }
    }
    throw new CairnError('unavailable', `no other replica of ${group.name} can send the lost keys${reasons.join('')}`);
  }

  async #serve(request: RepairRequest): Promise<RepairPage> {
    const { host, engine, clock, pageBytes } = this.#options;
    const group = host.allGroups[request.groupId];
    const replicaId = group?.replicaId ?? 0;
    const isUsable = (): boolean => group!.isPresent && group!.replicaId === replicaId && !group!.isInstalling;
    if (group === undefined || !isUsable() || group.appliedIndex < request.minIndex) throw lacksReplica();
    const page = await readVersionPage(engine, clock, replicaId, request, pageBytes).catch((error: unknown) => {
      throw error instanceof DiskError ? new CairnError('unavailable', error.message, { cause: error }) : error;
    });
    if (!isUsable()) throw lacksReplica();
    return { ...page, appliedIndex: group.appliedIndex };
  }
}

function lacksReplica(): CairnError {
  return new CairnError('not_ready', 'this node has no replica that has caught up');
}
