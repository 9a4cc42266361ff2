import { CairnError } from '../../../base/errors.ts';
import type { ClusterContext } from '../../../replication/cluster/context.ts';
import type { BackupTarget, TargetSettings } from '../../../ports/backup-target.ts';
import { MARKER } from '../format/names.ts';
import { ownerIn } from '../ownership.ts';
import type { BackupOptions, BackupPlan } from '../plan.ts';
import { BACKUP_RPC } from '../requests.ts';

export interface TargetReachOptions extends Pick<ClusterContext, 'nodeId' | 'others' | 'ask' | 'logger'> {
  /** Throws `configuration`. */
  readonly openTarget: (address: string, settings: TargetSettings) => BackupTarget;
}

type Location = Pick<BackupOptions, 'address' | 'settings' | 'version'>;

/** This is well below the time for which a node waits for the response to `backup start`. */
const FIND_MS = 3000;

/**
 * Finds out which nodes can read a backup target. Each has its own mounts, credentials and network.
 */
export class TargetReach {
  readonly #options: TargetReachOptions;
  #last: { readonly name: string; readonly target: BackupTarget } | null = null;

  constructor(options: TargetReachOptions) {
    this.#options = options;
  }

  /**
   * Caches the target object. On a hung mount each object blocks threads, so new objects would exhaust the thread pool.
   * Throws `backup_refused`.
   */
  open({ address, settings: given, version }: Location): BackupTarget {
    const settings = { ...given, hasBasicProfile: version === undefined };
    const name = JSON.stringify([address, settings]);
    try {
      if (this.#last?.name !== name) this.#last = { name, target: this.#options.openTarget(address, settings) };
      return this.#last.target;
    } catch (error) {
      this.refuse(error);
    }
  }

  /** Rejects with `backup_refused` if this node does not find the backup with the plan's id. */
  async find(plan: Location & Pick<BackupPlan, 'id'>): Promise<void> {
    const target = this.open(plan);
    try {
      const marker = await target.read(MARKER);
      if (marker !== null && ownerIn(marker).id === plan.id) return;
      const found = marker === null ? 'is missing' : 'belongs to another backup';
      const text = `${target.address}: on this node, ${MARKER} ${found}`;
      throw new CairnError('backup_refused', `${text}. All nodes must use the same shared folder or bucket`);
    } catch (error) {
      this.refuse(error);
    }
  }

  /**
   * Rethrows an error as `backup_refused`. The message names this node, because the user may have called another node.
   */
  refuse(error: unknown): never {
    if (!(error instanceof CairnError)) throw error;
    const where = this.#options.others().length === 0 ? '' : `node ${this.#options.nodeId}: `;
    throw new CairnError('backup_refused', `${where}${error.message}`, { cause: error, extra: extraOf([error]) });
  }

  /** Any node may have to take over, so all nodes must find the target. An unreachable node only causes a warning. */
  async mustBeFoundByOthers(plan: BackupOptions, id: string): Promise<void> {
    const { others, ask, logger } = this.#options;
    const refusalOf = async (peer: string): Promise<CairnError[]> => {
      try {
        await ask(BACKUP_RPC, peer, { kind: 'find', id, plan }, FIND_MS);
      } catch (error) {
        if (!(error instanceof CairnError)) throw error;
        if (error.code === 'backup_refused') return [error];
        logger.warn({ peer, reason: error.message }, 'could not check whether a node can reach the backup target');
      }
      return [];
    };
    const refusals = (await Promise.all(others().map(refusalOf))).flat();
    if (refusals.length === 0) return;
    const reasons = refusals.map(({ message }) => message).join('; ');
    throw new CairnError('backup_refused', `not all nodes can use the backup target; ${reasons}`, {
      extra: extraOf(refusals),
    });
  }
}

/** Passes on that a node has no S3 credentials, so that the CLI can say whose credentials are missing. */
function extraOf(causes: readonly CairnError[]): Record<string, boolean> {
  return causes.some(({ extra }) => extra?.['lacksCredentials'] === true) ? { lacksCredentials: true } : {};
}
