import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import { LOWEST_VERSION } from '../../../base/versions.ts';
import { peerWire } from '../../../encoding/codec/peer-protocol.ts';
import type { Rpc } from '../../peers/rpc.ts';
import { Backoff } from '../../../ports/backoff.ts';
import type { ClusterContext } from '../context.ts';
import { jsonRpc, retry, RpcEndpoint, withLeader } from '../leader-rpc.ts';
import { versionOf, withVersion, type ClusterMap } from './cluster-map.ts';
import type { ClusterVersion } from './cluster-version.ts';
import type { Setting } from '../settings.ts';

export type UpgradeRequest =
  /** The leader of the meta group runs the upgrade, and responds with the new version. */
  | { readonly kind: 'upgrade' }
  /** The node answers the highest version that it can run. */
  | { readonly kind: 'highest' }
  /** The node calls this method of ClusterVersion, and responds with the same version. */
  | { readonly kind: 'prepare' | 'learn'; readonly version: number };

export interface UpgradeResponse {
  readonly version: number;
}

export const UPGRADE: Rpc<UpgradeRequest, UpgradeResponse> = jsonRpc(
  peerWire.Rpc.UPGRADE,
  'the cluster version',
  { upgrade: () => true, highest: () => true, prepare: hasVersion, learn: hasVersion },
  hasVersion,
);

/** How long to wait for a node's response. This allows for a node that has only just started. */
const ANSWER_MS = 3000;
/** The leader asks all nodes three times, and commits an entry. */
const UPGRADE_MS = 4 * ANSWER_MS;
const [FIRST_PAUSE_MS, LAST_PAUSE_MS] = [20, 200];

export interface UpgradeOptions extends ClusterContext {
  readonly version: ClusterVersion;
  readonly map: Setting<ClusterMap>;
}

/**
 * Raises the cluster version (rule nothing-new-before-the-version).
 *
 * 1. The operator restarts each node with the new release.
 * 2. The leader of the meta group asks every node of the map for its highest version, and takes the lowest.
 * 3. Each node raises the format of its data directory, so no older release can start on it.
 * 4. The leader stores the version in the map, if the map is still that of step 2. Otherwise a node may have
 *    joined that was not asked. From then on the same row refuses an older node that wants to join.
 *
 * A node that crashes after step 3 can only come back with a release that runs the version, so step 4 needs no
 * more than a quorum. After any failure the cluster works at its old version, and all steps may be repeated.
 */
export class Upgrade {
  readonly #options: UpgradeOptions;
  readonly #endpoint: RpcEndpoint<UpgradeRequest, UpgradeResponse>;

  constructor(options: UpgradeOptions) {
    this.#options = options;
    this.#endpoint = new RpcEndpoint(options, UPGRADE, ANSWER_MS, (request) => this.handle(request));
  }

  /**
   * Resolves with the cluster version afterwards. It is the same as before if a node can't run a
   * higher one. Rejects with `upgrade_refused` and the names of the nodes that did not answer.
   */
  async run(): Promise<number> {
    const { host } = this.#options;
    const request = { kind: 'upgrade' } as const;
    return withLeader(this.#options, host.meta, (leader) => this.#ask(leader, request, UPGRADE_MS));
  }

  /** Answers another node, or this one. */
  async handle(request: UpgradeRequest): Promise<UpgradeResponse> {
    const { version, map } = this.#options;
    if (request.kind === 'upgrade') return { version: await this.#lead() };
    if (request.kind === 'highest') return { version: version.highest };
    // An initial member without a map may still lower its format
    // (`ClusterVersion.meetInitialMember`).
    if (map.current === null && !map.isUnreadable)
      throw new CairnError('not_ready', 'this node has not received the list of cluster members yet; retry');
    version.prepare(request.version);
    if (request.kind === 'learn') version.learn(request.version);
    return { version: request.version };
  }

  async #lead(): Promise<number> {
    const { map, version: own } = this.#options;
    // Changes nothing, and fails unless this node leads.
    const seen = await map.change(() => null);
    if (seen === null)
      throw new CairnError('unavailable', 'the cluster is still forming, so it was not upgraded; retry');
    if (versionOf(seen) >= own.highest) return versionOf(seen);
    const version = Math.min(...(await this.#askAll(seen, { kind: 'highest' })));
    if (version <= versionOf(seen)) return versionOf(seen);
    if (!bugPlanted('version-not-prepared')) await this.#askAll(seen, { kind: 'prepare', version });
    await map.change((current) => {
      if (current!.epoch === seen.epoch || bugPlanted('version-epoch-unchecked')) return withVersion(current!, version);
      throw new CairnError('not_ready', 'the members of the cluster have changed during the upgrade; retry');
    });
    // Nodes also learn the version from the map. Telling them now ensures that the operator's next call sees it.
    await Promise.all(
      seen.nodes.map(({ nodeId }) => this.#ask(nodeId, { kind: 'learn', version }, ANSWER_MS).catch(errorOrThrow)),
    );
    return version;
  }

  /** The answers of all nodes of the map. */
  async #askAll({ nodes }: ClusterMap, request: UpgradeRequest): Promise<number[]> {
    const answers = await Promise.all(
      nodes.map(({ nodeId }) => this.#askWithRetries(nodeId, request).catch(errorOrThrow)),
    );
    const versions = answers.filter((answer) => typeof answer === 'number');
    if (versions.length === nodes.length || bugPlanted('version-silent-node-skipped')) return versions;
    const failures = nodes.flatMap(({ nodeId }, i) => {
      const answer = answers[i]!;
      return typeof answer === 'number' ? [] : [{ nodeId, reason: reasonOf(answer) }];
    });
    const found = failures.map(({ nodeId, reason }) => `node "${nodeId}": ${reason}`).join('; ');
    const remedy = 'Repair or start such a node, or remove it with `cairn node remove`, then upgrade again';
    const warning = request.kind === 'prepare' ? ". The other nodes can't go back to an older release any more" : '';
    throw new CairnError(
      'upgrade_refused',
      `every node must take part in an upgrade, but ${found}. ${remedy}${warning}`,
      {
        extra: { nodes: failures.map(({ nodeId }) => nodeId).join(',') },
      },
    );
  }

  #askWithRetries(nodeId: string, request: UpgradeRequest): Promise<number | CairnError> {
    const backoff = new Backoff(this.#options.clock, ANSWER_MS, FIRST_PAUSE_MS, LAST_PAUSE_MS);
    const attempt = (): Promise<number> => this.#ask(nodeId, request, Math.max(1, Math.ceil(backoff.leftMs)));
    return retry(backoff, attempt, ({ code }) => code !== 'upgrade_refused');
  }

  async #ask(nodeId: string, request: UpgradeRequest, timeoutMs: number): Promise<number> {
    return (await this.#endpoint.call(nodeId, request, timeoutMs)).version;
  }
}

function hasVersion({ version }: UpgradeResponse): boolean {
  return Number.isSafeInteger(version) && version >= LOWEST_VERSION;
}

/** Rewords the errors of lost requests, because their standard messages assume a write. */
function reasonOf({ code, message }: CairnError): string {
  return code === 'unavailable' || code === 'deadline_exceeded' ? 'the node does not answer' : message;
}
