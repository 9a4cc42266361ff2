// The steps of a prefix change (prefix-change.ts) that need all nodes of the edge. A change begins only
// when all of them have the same `--mirror-prefix`. Otherwise each new leader of a rolling restart
// could undo the change of the leader before it.

import { CairnError } from '../../base/errors.ts';
import { jsonRpc, RpcEndpoint } from '../../replication/cluster/leader-rpc.ts';
import { peerWire } from '../../encoding/codec/peer-protocol.ts';
import { afterPurge, isBlankEdge, prefixesText, withPrefixChange } from './prefix-change.ts';
import { TaskRunner, type Task } from './standby/task-runner.ts';
import type { MirrorState } from './state.ts';
import type { MirrorContext } from './context.ts';

type PrefixRequest = { readonly kind: 'agree'; readonly prefixes: readonly string[] } | { readonly kind: 'purge' };

const MIRROR_PREFIXES = jsonRpc<PrefixRequest, object>(peerWire.Rpc.MIRROR_PREFIXES, 'the prefixes of an edge', {
  agree: ({ prefixes }) => Array.isArray(prefixes),
  purge: () => true,
});
const RETRY_MS = 1000;

export class PrefixChanger {
  readonly #context: MirrorContext;
  readonly #restartReplicator: () => void;
  readonly #endpoint: RpcEndpoint<PrefixRequest, object>;
  readonly #steps: TaskRunner;
  /** A compaction may outlast a request, so repeated requests share it. */
  #compaction: { readonly id: string; readonly done: Promise<void> } | null = null;
  #isRunning = false;

  constructor(context: MirrorContext, restartReplicator: () => void) {
    this.#context = context;
    this.#restartReplicator = restartReplicator;
    this.#steps = new TaskRunner(context, () => this.#taskOf(context.role.state));
    this.#endpoint = new RpcEndpoint(context, MIRROR_PREFIXES, context.requestTimeoutMs, async (request) => {
      if (request.kind === 'agree') this.#mustHave(request.prefixes);
      else await this.#purge();
      return {};
    });
  }

  reconcile(isRunning: boolean): void {
    this.#isRunning = isRunning;
    this.#steps.reconcile(isRunning);
  }

  /** Says why the edge does not serve the prefixes of this node's option yet, or null. */
  get warning(): string | null {
    const { state } = this.#context.role;
    const prefixes = this.#wanted ?? (state.prefixChange && state.prefixes);
    if (prefixes === undefined) return null;
    const needs = 'the source must be reachable, and all nodes of this edge must run with that --mirror-prefix';
    return `the change to the prefixes ${prefixesText(prefixes)} has not finished: ${this.#steps.failure ?? needs}`;
  }

  /** This node's `--mirror-prefix` values if they differ from the stored prefixes, or null. */
  get #wanted(): readonly string[] | null {
    const { role, mirrorFrom } = this.#context;
    if (mirrorFrom === undefined || role.state.isStandby || isBlankEdge(role.state)) return null;
    const { prefixes } = mirrorFrom;
    return prefixesText(prefixes) === prefixesText(role.state.prefixes) ? null : prefixes;
  }

  #taskOf({ generation, prefixChange, divergence }: MirrorState): Task | null {
    if (divergence !== null) return null;
    const task = (request: PrefixRequest, next: (state: MirrorState) => MirrorState): Task => ({
      name: `${request.kind} ${generation}`,
      intervalMs: RETRY_MS,
      run: () => this.#step(request, generation, next),
    });
    const prefixes = this.#wanted;
    if (prefixes !== null) return task({ kind: 'agree', prefixes }, (state) => withPrefixChange(state, prefixes));
    if (prefixChange?.stage !== 'purging') return null;
    return task({ kind: 'purge' }, (state) => (state.prefixChange === undefined ? state : afterPurge(state)));
  }

  /** Stores the next state when all nodes have confirmed the request. */
  async #step(request: PrefixRequest, generation: number, next: (state: MirrorState) => MirrorState): Promise<void> {
    const { nodeId, others, role } = this.#context;
    const nodes = [nodeId, ...others()];
    await Promise.all(nodes.map((node) => this.#endpoint.call(node, request)));
    await role.setting.change((state) => {
      if (state?.generation === generation && others().every((node) => nodes.includes(node))) return next(state);
      throw new CairnError(
        'not_ready',
        'the new --mirror-prefix is not applied yet, ' +
          'because this edge has started copying keys or gained a node; it retries automatically',
      );
    });
    if (role.state.generation > generation) this.#restartReplicator();
  }

  #mustHave(prefixes: readonly string[]): void {
    const { nodeId, mirrorFrom } = this.#context;
    const own = prefixesText(mirrorFrom?.prefixes ?? []);
    if (own === prefixesText(prefixes)) return;
    throw new CairnError('unavailable', `node ${nodeId} has --mirror-prefix ${own}; give all nodes the same prefixes`);
  }

  /** Resolves when no table of this node has a key that the last copy has deleted. Snapshots leave them out too. */
  async #purge(): Promise<void> {
    const { nodeId, role, host, engine } = this.#context;
    const { mark, historyFrom } = await role.latest();
    const replicas = host.groups.filter(({ isPresent }) => isPresent);
    for (const group of replicas) await host.whenReached(group, mark?.indexes[group.partition] ?? 0);
    if (engine.history.attainableAt(host.now()) < historyFrom) {
      throw new CairnError(
        'not_ready',
        `waiting for a read on node ${nodeId} that still uses keys that were removed from --mirror-prefix`,
      );
    }
    const id = [historyFrom, ...replicas.map(({ replicaId }) => replicaId)].join();
    if (this.#compaction?.id !== id) this.#compaction = { id, done: engine.compact() };
    await this.#compaction.done.catch((cause: unknown) => {
      this.#compaction = null;
      throw new CairnError('unavailable', `node ${nodeId} can't compact: ${(cause as Error).message}`, { cause });
    });
    // An engine that closes ends a compaction without an error.
    if (!this.#isRunning) throw new CairnError('shutting_down', `node ${nodeId} is shutting down`);
  }
}
