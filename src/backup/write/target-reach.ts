import { CairnError } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import type { GroupHost } from '../../groups/group-host.js';
import type { PeerCall } from '../../peers/rpc.js';
import { succeedsWithin } from '../../ports/backoff.js';
import type { BackupTarget } from '../../ports/backup-target.js';
import type { Clock } from '../../ports/clock.js';
import { MARKER } from '../format/names.js';
import { ownerIn } from '../ownership.js';
import type { BackupOptions, TargetSettings } from '../plan.js';
import { BACKUP } from '../requests.js';

export interface TargetReachOptions {
  readonly nodeId: string;
  readonly host: Pick<GroupHost, 'meta' | 'leadership'>;
  /** Throws `configuration`. */
  readonly openTarget: (address: string, settings: TargetSettings) => BackupTarget;
  readonly ask: PeerCall;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** What a node has answered; `error` is null if it finds the backup. */
interface Finding {
  readonly nodeId: string;
  readonly error: CairnError | null;
}

/** Well below the time for which a node waits for the answer to `backup start`. */
const FIND_MS = 3000;

/** Finds out which nodes can read the target of a backup. Each has its own mounts, credentials and network. */
export class TargetReach {
  readonly #options: TargetReachOptions;
  #last: { readonly name: string; readonly target: BackupTarget } | null = null;

  constructor(options: TargetReachOptions) {
    this.#options = options;
  }

  /**
   * Returns the same object for the same target. On a dead mount, the calls of each object block
   * threads, so new objects would use up all threads. Throws `configuration`.
   */
  open(plan: Pick<BackupOptions, 'address' | 'settings' | 'version'>): BackupTarget {
    const { address } = plan;
    const settings = { ...plan.settings, hasBasicProfile: plan.version === undefined };
    const name = JSON.stringify([address, settings]);
    if (this.#last?.name !== name) this.#last = { name, target: this.#options.openTarget(address, settings) };
    return this.#last.target;
  }

  /** Rejects with `backup_refused` if this node does not find the backup with this id. */
  async find(plan: BackupOptions, id: string): Promise<void> {
    try {
      const target = this.open(plan);
      const marker = await target.read(MARKER);
      if (marker !== null && ownerIn(marker).id === id) return;
      const found = marker === null ? 'none' : 'another';
      const text = `expected the ${MARKER} that another node has written, found ${found}`;
      throw new CairnError('backup_refused', `${target.address}: ${text}. Is it the same folder or store on each node?`);
    } catch (error) {
      throw this.asRefusal(error);
    }
  }

  /** An error of this node with a target. In a cluster it names the node, as the user may have asked another one. */
  asRefusal(error: unknown): unknown {
    if (!(error instanceof CairnError)) return error;
    const where = this.#others.length === 0 ? '' : `node ${this.#options.nodeId}: `;
    return new CairnError('backup_refused', `${where}${error.message}`, { cause: error });
  }

  /** Any node may have to take over. One that does not answer is no reason to have no backup. */
  async mustBeFoundByOthers(plan: BackupOptions, id: string): Promise<void> {
    const { logger } = this.#options;
    const reasons: string[] = [];
    for (const { nodeId: peer, error } of await this.#askOthers(plan, id)) {
      if (error === null) continue;
      if (error.code === 'backup_refused') reasons.push(error.message);
      else logger.warn({ peer, reason: error.message }, 'it is not known whether a node can reach the backup');
    }
    if (reasons.length === 0) return;
    throw new CairnError('backup_refused', `expected a target that all nodes can use; ${reasons.join('; ')}`);
  }

  /** Hands the meta group, and so the backup, to a node that can read the target, if this one can't. */
  async handOverIfCutOff(plan: BackupOptions, id: string): Promise<void> {
    const { host, logger } = this.#options;
    if (this.#others.length === 0 || (await this.#findsInTime(plan, id))) return;
    const heirs = (await this.#askOthers(plan, id)).filter(({ error }) => error === null);
    // The target may just have come back for all nodes.
    if (heirs.length === 0 || (await this.#findsInTime(plan, id)) || !host.meta.isServing) return;
    for (const { nodeId: peer } of heirs) {
      try {
        host.leadership.give(host.meta, peer);
        logger.warn({ peer, place: plan.address }, 'this node can not reach the backup, so another one takes over');
        return;
      } catch (error) {
        // That node can't lead now.
        if (!(error instanceof CairnError)) throw error;
      }
    }
  }

  get #others(): readonly string[] {
    const { nodeId: self, host } = this.#options;
    return host.meta.raft.configuration.members.map(({ nodeId }) => nodeId).filter((nodeId) => nodeId !== self);
  }

  #findsInTime(plan: BackupOptions, id: string): Promise<boolean> {
    return succeedsWithin(this.#options.clock, this.find(plan, id), FIND_MS);
  }

  #askOthers(plan: BackupOptions, id: string): Promise<Finding[]> {
    const { ask } = this.#options;
    return Promise.all(
      this.#others.map(async (nodeId) => ({
        nodeId,
        error: await errorOf(ask(BACKUP, nodeId, { kind: 'find', id, plan }, FIND_MS)),
      })),
    );
  }
}

async function errorOf(promise: Promise<unknown>): Promise<CairnError | null> {
  try {
    await promise;
    return null;
  } catch (error) {
    if (error instanceof CairnError) return error;
    throw error;
  }
}
