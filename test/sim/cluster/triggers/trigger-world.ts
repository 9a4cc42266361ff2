// A simulated cluster whose nodes serve the binary protocol, with a plugin process beside each
// node. The processes run the real trigger on the real client. The world has generators of its own,
// so it changes no seed of an ordinary run.

import type { Host, Running } from '../../../../sim/cluster/host.ts';
import { TcpServer } from '../../../../src/server/api/binary/tcp-server.ts';
import { SILENT_LOGGER } from '../../../../src/base/logger.ts';
import type { TriggerJson } from '../../../../src/base/plugin-json.ts';
import { Prng } from '../../../../sim/prng.ts';
import { BinaryClient } from '../../../../src/client/client.ts';
import { jsonProblem } from '../../../../src/encoding/codec/json-scan.ts';
import { Metrics } from '../../../../src/server/observability/metrics.ts';
import type { TriggerTimings } from '../../../../src/plugins/runtime/triggers/context.ts';
import { Trigger } from '../../../../src/plugins/runtime/triggers/trigger.ts';
import type { Change, TriggerOptions } from '../../../../src/plugins/runtime/types.ts';
import { sleep } from '../../../../src/ports/backoff.ts';
import type { MemoryAccess } from '../../../database/access/memory-access.ts';
import { TriggerChecker } from '../../checkers/triggers.ts';
import { SimMachine } from '../../../../sim/sim-machine.ts';
import { ROOMY, StagedCluster } from '../../../../sim/cluster/staged-cluster.ts';

export const CHECKPOINT_KEY = 'triggers/plugin/trigger';
const CLIENT_PORT = 9090;
const SUPERVISOR_MS = 50;
/** A writer repeats its call through all faults, so the checker knows the outcome of each. */
const WRITER_DEADLINE_MS = 100_000;
const PLUGIN_DEADLINE_MS = 3000;

/** Simulated nodes tick five times as fast as real ones, and these times are shortened alike. */
export const SHORT_TIMINGS: TriggerTimings = {
  lockTtlMs: 1000,
  checkpointMs: 100,
  idleCheckpointMs: 1000,
  saveMs: 1000,
  stateSliceMs: 500,
  firstPauseMs: 20,
  lastPauseMs: 400,
  slowCallMs: 2000,
  maxCallMs: 4000,
  stopMs: 200,
};

export interface PluginProcess {
  readonly host: Host;
  readonly machine: SimMachine;
  readonly trigger: Trigger;
  readonly stop: AbortController;
  /** Resolves when the trigger has stopped. */
  readonly ended: Promise<void>;
}

export interface WorldShape {
  readonly seed?: number;
  readonly nodes?: number;
  readonly historyWindowMs?: number;
  /** With it the writer is `root`, and the plugin is `ann`. */
  readonly access?: MemoryAccess;
}

export class TriggerWorld extends StagedCluster {
  readonly checker = new TriggerChecker();
  readonly prng: Prng;
  readonly writer: BinaryClient;
  readonly processes = new Map<Host, PluginProcess>();
  /** The list of each call, as the handler got it. */
  readonly calls: (readonly Change[])[] = [];
  /** Of the processes that start from now on. */
  options: TriggerOptions = { prefix: 'k' };
  /** While this is false, no plugin process starts. */
  startsPlugins = false;
  /** What the handler does before it returns. */
  handle: (list: readonly Change[], process: PluginProcess) => unknown = () => undefined;
  readonly #served = new WeakMap<Host, Running>();
  readonly #writerMachine: SimMachine;
  readonly #access: MemoryAccess | undefined;
  #lastValue = 0;

  constructor({ seed = 1, nodes = 1, historyWindowMs = 600_000, access }: WorldShape = {}) {
    super(seed, { nodes, groups: 2, replicationFactor: nodes, limits: { ...ROOMY, historyWindowMs } });
    this.#access = access;
    this.prng = new Prng(seed).fork();
    this.#writerMachine = SimMachine.inWorld(this.scheduler, this.prng.fork());
    this.writer = this.#clientOn('writer', this.#writerMachine, this.cluster.names, 'root');
  }

  override async start(): Promise<void> {
    await super.start();
    this.#supervise();
  }

  /** The process that believes that it runs the trigger. */
  get holder(): PluginProcess | undefined {
    return [...this.processes.values()].find(({ trigger }) => trigger.status().runsHere);
  }

  get statuses(): TriggerJson[] {
    return [...this.processes.values()].map(({ trigger }) => trigger.status());
  }

  /** Lets the processes start, and waits until one has delivered the state. */
  async startPlugins(): Promise<void> {
    this.startsPlugins = true;
    await this.until('the trigger has had the state', () => (this.holder?.trigger.status().revision ?? 0) > 0, 30_000);
  }

  /** One transaction. Each value is a number that no other write has. */
  async write(puts: readonly string[], deletes: readonly string[] = []): Promise<void> {
    const isDue = this.calls.length > 0 || this.statuses.some(({ revision }) => revision > 0);
    const written = puts.map((put) => ({ put, value: ++this.#lastValue }));
    const success = [...written, ...deletes.map((key) => ({ delete: key }))];
    const { revision, results } = await this.writer.txn({ success });
    for (const { put, value } of written) this.checker.written({ key: put, revision, value }, isDue);
    for (const [i, key] of deletes.entries()) {
      if (results[puts.length + i]?.deleted === true) this.checker.written({ key, revision, value: undefined }, isDue);
    }
  }

  async catchUp(newest = this.checker.newest): Promise<void> {
    await this.until('the trigger catches up', () => (this.holder?.trigger.status().revision ?? 0) >= newest, 20_000);
  }

  /** Drops the history that is older than the window. */
  async compact(): Promise<void> {
    await Promise.all(this.cluster.hosts.flatMap(({ running }) => running?.node.engine.compact() ?? []));
  }

  /** Afterwards no node has recent changes in memory, and each has a new plugin process. */
  async restartNodes(): Promise<void> {
    for (const process of this.processes.values()) this.kill(process);
    for (const host of this.cluster.hosts) this.cluster.kill(host, 'exit');
    await super.start();
  }

  kill({ host, machine }: PluginProcess): void {
    if (this.processes.get(host)?.machine !== machine) return;
    this.cluster.network.detach(processName(host), 'exit');
    machine.powerOff();
    this.processes.delete(host);
  }

  async stopGracefully(process: PluginProcess): Promise<void> {
    process.stop.abort();
    await process.ended;
    this.kill(process);
  }

  end(): void {
    for (const process of this.processes.values()) process.machine.powerOff();
    this.#writerMachine.powerOff();
    this.cluster.stopAll();
  }

  /** As a node does, this opens the client port, and keeps one plugin process alive that ends with the node. */
  #supervise(): void {
    for (const host of this.cluster.hosts) {
      const { running } = host;
      const process = this.processes.get(host);
      if (process !== undefined) this.checker.claimed(process.trigger.status().revision);
      if (running !== this.#served.get(host)) {
        if (process !== undefined) this.kill(process);
        if (running !== null) this.#serve(host, running);
      } else if (process === undefined && this.startsPlugins) {
        this.#startProcess(host);
      }
    }
    this.scheduler.schedule(SUPERVISOR_MS, () => this.#supervise());
  }

  #serve(host: Host, running: Running): void {
    this.#served.set(host, running);
    TcpServer.listen({
      service: running.node.service,
      source: running.node.mirror.source,
      network: this.cluster.network.streams.host(host.name),
      clock: running.machine.clock,
      random: running.machine.random,
      host: host.name,
      port: CLIENT_PORT,
      checkJson: jsonProblem,
      metrics: new Metrics(),
      ...(this.#access && { access: this.#access.known }),
    }).catch((error: unknown) => this.scheduler.fail(error));
  }

  #startProcess(host: Host): void {
    const machine = SimMachine.inWorld(this.scheduler, this.prng.fork());
    const stop = new AbortController();
    const trigger = new Trigger({
      plugin: 'plugin',
      name: 'trigger',
      options: this.options,
      handler: (list) => this.#called(list, process),
      cairn: this.#clientOn(processName(host), machine, [host.name], 'ann'),
      clock: machine.clock,
      random: machine.random,
      log: SILENT_LOGGER,
      signal: stop.signal,
      // The default has the id of the real process, whose length would change the run.
      holder: host.name,
      timings: SHORT_TIMINGS,
    });
    const ended = trigger.run().catch((error: unknown) => this.scheduler.fail(error));
    const process: PluginProcess = { host, machine, trigger, stop, ended };
    this.processes.set(host, process);
  }

  async #called(list: readonly Change[], process: PluginProcess): Promise<void> {
    const given = structuredClone(list);
    this.calls.push(given);
    await this.handle(list, process);
    // A process that was killed during the call has a clock that stands still.
    await sleep(process.machine.clock, 0);
    this.checker.took(given);
  }

  #clientOn(name: string, machine: SimMachine, nodes: readonly string[], user: 'root' | 'ann'): BinaryClient {
    const { clock, random } = machine;
    const network = this.cluster.network.attach(name, machine);
    const endpoints = nodes.map((node) => `${node}:${CLIENT_PORT}`);
    const deadlineMs = user === 'root' ? WRITER_DEADLINE_MS : PLUGIN_DEADLINE_MS;
    const login = this.#access && { token: this.#access.tokenOf(user) };
    const options = { endpoints, deadlineMs, routing: false, silenceMs: 300, maxBackoffMs: 200, ...login };
    return new BinaryClient(options, { network, clock, random });
  }
}

export function processName({ name }: Host): string {
  return `plugin-of-${name}`;
}

/** `count` keys below the prefix `k`, in their order. */
export function keys(count: number, first = 0): string[] {
  return Array.from({ length: count }, (_, i) => `k${String(first + i).padStart(4, '0')}`);
}
