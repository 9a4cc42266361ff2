import { TcpServer, type TcpServerOptions } from '../../../src/server/api/binary/tcp-server.ts';
import { RequestGate } from '../../../src/server/api/request-gate.ts';
import { assert } from '../../../src/base/assert.ts';
import type { MirrorStatusJson } from '../../../src/base/mirror-json.ts';
import type { Prng } from '../../prng.ts';
import { jsonProblem } from '../../../src/encoding/codec/json-scan.ts';
import { META_GROUP } from '../../../src/replication/groups/group-ids.ts';
import type { NodeOptions } from '../../../src/server/node/node-options.ts';
import { TRANSACTIONS, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import type { Node } from '../../../src/server/node/node.ts';
import { Metrics } from '../../../src/server/observability/metrics.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import { SHOWS_THE_SOURCE } from '../../checkers/mirrors/mirrors.ts';
import { WrittenEntries, type Row, type WrittenEntry } from '../../checkers/queries/written-entries.ts';
import type { Scheduler } from '../../ports/scheduler.ts';
import type { SimMachine } from '../../sim-machine.ts';
import type { ClusterNetwork } from '../cluster-network.ts';
import type { Host, Running } from '../host.ts';
import type { Reached } from '../reached.ts';
import { SimCluster, type QuerySetup } from '../sim-cluster.ts';
import type { Swarm } from '../swarm.ts';
import type { ZoneLayout } from '../zones/zone-layout.ts';

const CLIENT_PORT = 9090;
const QUERIES: QuerySetup = { firstOrdinaryKey: '', indexRowBytes: 14_000, buildStepKeys: 5, queryStepKeys: 20 };

export interface SiteOptions {
  readonly name: string;
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly swarm: Swarm;
  readonly reached: Reached;
  readonly network: ClusterNetwork | undefined;
  readonly skewMs: number;
  readonly zones?: ZoneLayout | undefined;
  readonly tuning: NodeOptions['tuning'];
}

/** The options of `cairn serve` that make a mirror. */
export type Following = Omit<NonNullable<NodeOptions['mirrorFrom']>, 'network' | 'token'>;

/** One of the two clusters of a world. Its nodes serve the binary protocol. */
export class Site {
  readonly name: string;
  readonly cluster: SimCluster;
  /** The mirror options of the processes that start from now on. */
  following: Following | null = null;
  /** The token that the site's nodes send to their source. */
  token = '';
  /** Extra options for the processes that start from now on. */
  moreOptions: Partial<NodeOptions> = {};
  /** After a split, the ports hold requests for this much longer, as on a busy machine. */
  extraHoldMs = 0;
  /** Clients do not ask these nodes. */
  avoided: readonly Host[] = [];
  /** The highest revision of a user's row in any log, also in an entry that was never committed. */
  highestRow = 0;
  readonly #scheduler: Scheduler;
  #entries: WrittenEntries;
  /** By group: the last entry that any replica has applied. */
  #applied = new Map<number, { readonly index: number; readonly term: number }>();
  /** By process: serves the next node on the port that has stayed open during a split. */
  readonly #resume = new WeakMap<SimMachine, (running: Running) => void>();
  readonly #marks = new WeakMap<Node, number>();
  readonly #beganAtMs: number;
  #mark = 0;

  constructor({ name, network, skewMs, tuning, ...shared }: SiteOptions) {
    this.name = name;
    this.#scheduler = shared.scheduler;
    const optionsOf = (options: NodeOptions): NodeOptions => ({
      ...options,
      ...this.moreOptions,
      clientPort: () => CLIENT_PORT,
      tuning: { ...options.tuning, ...tuning },
      ...(this.following && {
        mirrorFrom: { ...this.following, network: options.network, token: async () => this.token },
      }),
    });
    const onRunning = (host: Host, running: Running): void => this.#serve(host, running);
    this.cluster = new SimCluster({
      ...shared,
      queries: QUERIES,
      site: { name, network, skewMs, optionsOf, onRunning },
    });
    this.#entries = new WrittenEntries(this.cluster.lineage);
    this.#beganAtMs = this.cluster.hosts[0]!.machine.clock.wallMs() - this.#scheduler.nowMs;
    this.cluster.watchEntries((group, entry, previousTerm) => {
      for (const { namespace, revision } of this.#entries.add(group, entry, previousTerm)) {
        if (namespace === USER_DATA) this.highestRow = Math.max(this.highestRow, revision);
      }
    });
    this.cluster.watchApplied((group, index, term) => {
      if (index > (this.#applied.get(group)?.index ?? 0)) this.#applied.set(group, { index, term });
    });
  }

  get endpoints(): Following['endpoints'] {
    return this.cluster.names.map((host) => ({ host, port: CLIENT_PORT }));
  }

  /** The running nodes. */
  get nodes(): Node[] {
    return this.cluster.hosts.flatMap(({ running }) => running?.node ?? []);
  }

  /** The leader of the meta group, which runs a mirror's `SourceReplicator`. */
  get metaLeader(): Host | undefined {
    return this.cluster.hosts.find(({ running }) => running?.node.host.meta.isServing === true);
  }

  /** The leader of the meta group, or else any node that runs. */
  get node(): Node {
    const node = this.metaLeader?.running?.node ?? this.nodes[0];
    assert(node !== undefined, `a node of ${this.name} runs`);
    return node;
  }

  /** Undefined while the meta group has no leader. The status says `offline` until the first page has come. */
  get isCopying(): boolean | undefined {
    const state = this.metaLeader?.running?.node.mirror.role.state;
    return state && state.copy !== null;
  }

  get hasSourceNode(): boolean {
    return this.nodes.some(({ mirror }) => mirror.status().role === 'source');
  }

  get hasDiverged(): boolean {
    const { nodes } = this;
    return nodes.length > 0 && nodes.every(({ mirror }) => mirror.role.state.divergence !== null);
  }

  /** How far faults have set back the wall clock of any node. */
  get setBackMs(): number {
    const rightMs = this.#beganAtMs + this.#scheduler.nowMs;
    return Math.max(0, ...this.cluster.hosts.map(({ machine }) => Math.trunc(rightMs - machine.clock.wallMs())));
  }

  status(): MirrorStatusJson {
    return this.node.mirror.status();
  }

  /** The highest watermark that any node has reported. Fails the run if the watermark of a process has decreased. */
  get mark(): number {
    for (const node of this.nodes) {
      const { role, revision } = node.mirror.status();
      // A source that was just fenced has no watermark yet.
      if (role === 'source' || revision === 0) continue;
      const before = this.#marks.get(node) ?? 0;
      if (revision < before) {
        const problem = `the mark of ${node.service.nodeId} has fallen from ${before} to ${revision}`;
        this.#scheduler.fail(new InvariantViolation(SHOWS_THE_SOURCE, problem));
      }
      this.#marks.set(node, revision);
      this.#mark = Math.max(this.#mark, revision);
    }
    return this.#mark;
  }

  /**
   * The upper bound for revisions in this node's responses. A fault may have killed the node in the step in which its
   * watermark rose.
   */
  markFor(mirror: Node['mirror']): number {
    return Math.max(this.mark, mirror.status().revision);
  }

  /** The users' rows in the committed entries of all partitions. */
  committedRows(): Row[] {
    return this.#rowsOf(USER_DATA);
  }

  get hasIntents(): boolean {
    const last = new Map(this.#rowsOf(TRANSACTIONS).map(({ key, payload }) => [key, payload]));
    return [...last].some(([key, payload]) => key.startsWith('lock/') && payload !== null);
  }

  /** As `SimCluster.copyDisks`. The committed rows go back with the disks. */
  copyDirectories(prng: Prng): () => void {
    const putBack = this.cluster.copyDisks(prng);
    const [entries, applied] = [this.#entries.copy(), new Map(this.#applied)];
    return () => {
      putBack();
      this.#entries = entries;
      this.#applied = applied;
    };
  }

  #rowsOf(wanted: number): Row[] {
    const groups = [...this.#applied.keys()].filter((group) => group !== META_GROUP).sort((a, b) => a - b);
    const entries = groups.flatMap((group) => this.#committed(group));
    return entries.flatMap(({ rows }) => rows.filter(({ namespace }) => namespace === wanted));
  }

  #committed(group: number): WrittenEntry[] {
    const { index, term } = this.#applied.get(group)!;
    return this.#entries.ownUpTo(group, index, term);
  }

  /** Ends all processes at once. */
  kill(end: 'exit' | 'power-loss'): void {
    for (const host of this.cluster.hosts) if (!host.isDown) this.cluster.kill(host, end);
  }

  /** Starts the nodes that are down. The scheduler must run meanwhile, as for the next two calls. */
  async start(): Promise<void> {
    await Promise.all(this.cluster.hosts.filter(({ isDown }) => isDown).map((host) => this.cluster.start(host)));
  }

  restart(end: 'exit' | 'power-loss' = 'exit'): Promise<void> {
    this.kill(end);
    return this.start();
  }

  /** Drops the history that is older than the window. It never ends if a node is killed meanwhile. */
  async compact(): Promise<void> {
    await Promise.all(this.nodes.map(({ engine }) => engine.compact()));
  }

  #serve({ name }: Host, running: Running): void {
    const { machine } = running;
    const resume = this.#resume.get(machine);
    if (resume !== undefined) return resume(running);
    const gate = new RequestGate(machine.clock);
    const keepOpen = (server: TcpServer, { onClosing }: Running): void => {
      onClosing.push(() => {
        const hold = gate.hold();
        gate.endStreams();
        this.#resume.set(machine, (next) => {
          gate.abortRequests();
          server.switchTo(this.#serverOptions(name, next, gate));
          if (this.extraHoldMs === 0) hold.release();
          else machine.clock.setTimer(this.extraHoldMs, () => hold.release());
          keepOpen(server, next);
        });
      });
    };
    TcpServer.listen(this.#serverOptions(name, running, gate)).then(
      (server) => keepOpen(server, running),
      (error: unknown) => this.#scheduler.fail(error),
    );
  }

  #serverOptions(name: string, { node, machine }: Running, gate: RequestGate): TcpServerOptions {
    return {
      gate,
      service: node.service,
      memory: node.memory,
      source: node.mirror.source,
      access: node.access.known,
      network: this.cluster.network.streams.host(name),
      clock: machine.clock,
      random: machine.random,
      host: name,
      port: CLIENT_PORT,
      checkJson: jsonProblem,
      metrics: new Metrics(),
    };
  }
}
