import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { CairnError } from '../../../src/base/errors.ts';
import type { FeedRequest } from '../../../src/streams/feeds/definition.ts';
import type { Feeds } from '../../../src/streams/feeds/feeds.ts';
import type { FeedStatus } from '../../../src/streams/feeds/status.ts';
import type { FeedTuning } from '../../../src/streams/feeds/tuning.ts';
import type { Node } from '../../../src/server/node/node.ts';
import { sleep } from '../../../src/ports/backoff.ts';
import { SinkError, type FileSink, type MessageSink, type Sinks, type SinkSpec } from '../../../src/ports/sink.ts';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import type { SimMachine } from '../../../sim/sim-machine.ts';
import { put } from '../../../sim/writing.ts';
import type { FeedState } from '../../../src/base/feed-json.ts';

export interface SentChange {
  readonly type: string;
  readonly key: string;
  readonly revision: number;
  readonly value?: unknown;
}

export interface SentBatch {
  readonly feed: string;
  readonly feedId: string;
  readonly run: number;
  readonly after: number;
  readonly revision: number;
  readonly changes: readonly SentChange[];
}

/** A webhook that follows the rule for receivers. */
export class Receiver {
  /** What it answers. Null confirms. */
  answer: (body: string) => SinkError | null = () => null;
  /** Each request, also those that failed. */
  readonly attempts: { readonly atMs: number; readonly body: string; readonly spec: SinkSpec }[] = [];
  readonly batches: SentBatch[] = [];
  /** The changes that it has not skipped. */
  readonly handled: SentChange[] = [];
  readonly #highest = new Map<number, number>();

  get values(): unknown[] {
    return this.handled.map(({ value }) => value);
  }

  fail(advice?: ConstructorParameters<typeof SinkError>[1]): void {
    this.answer = () => new SinkError('the receiver has failed', advice);
  }

  /** Fails only the batches whose body has this text. */
  refuse(text: string): void {
    this.answer = (body) => (body.includes(text) ? new SinkError('the receiver has refused it') : null);
  }

  mend(): void {
    this.answer = () => null;
  }

  receive(attempt: Receiver['attempts'][number]): void {
    this.attempts.push(attempt);
    const error = this.answer(attempt.body);
    if (error !== null) throw error;
    const { data } = JSON.parse(attempt.body) as { data: SentBatch };
    const highest = this.#highest.get(data.run) ?? 0;
    this.batches.push(data);
    this.handled.push(...data.changes.filter(({ revision }) => revision > highest));
    this.#highest.set(data.run, Math.max(highest, data.revision));
  }
}

export interface WorldOptions {
  readonly nodes?: number;
  readonly tuning?: Partial<FeedTuning>;
}

/** A simulated cluster with feeds, which keeps no history unless a feed holds it. */
export class FeedWorld {
  readonly staged: StagedCluster;
  /** The files of all folders, by address and name. Nothing compresses them. */
  readonly files = new Map<string, string>();
  /** Whether the `--feed-allow` of this node has the sinks. */
  isAllowed: (node: string) => boolean = () => true;
  readonly #receivers = new Map<string, Receiver>();

  private constructor({ nodes = 1, tuning }: WorldOptions) {
    this.staged = new StagedCluster(1, { nodes, groups: 2, limits: { ...ROOMY, historyWindowMs: 0 } });
    this.staged.cluster.feeds = (machine) => ({
      sinks: this.#sinksOf(machine),
      tuning: { minReserves: 0, historyPollMs: 100, checkpointMs: 200, ...tuning },
    });
  }

  static async start(t: TestContext, options: WorldOptions = {}): Promise<FeedWorld> {
    const world = new FeedWorld(options);
    t.after(() => world.staged.cluster.stopAll());
    await world.staged.start();
    await world.staged.until('feeds can be made', () => !!world.staged.metaLeader());
    return world;
  }

  get nodes(): Node[] {
    return this.staged.cluster.hosts.flatMap(({ running }) => running?.node ?? []);
  }

  /** The leader of the meta group, which owns the job unless it has handed it over. */
  get leader(): Host {
    return this.staged.metaLeader()!;
  }

  get feeds(): Feeds {
    return this.leader.running!.node.feeds!;
  }

  run<T>(promise: Promise<T>): Promise<T> {
    return this.staged.run(promise);
  }

  runFor(ms: number): Promise<void> {
    return this.staged.scheduler.runFor(ms);
  }

  receiver(name: string): Receiver {
    const { url } = sinkOf(name);
    if (!this.#receivers.has(url)) this.#receivers.set(url, new Receiver());
    return this.#receivers.get(url)!;
  }

  /** Makes a feed of all keys, with a webhook of the same name. */
  async create(name: string, request: FeedRequest = {}): Promise<Receiver> {
    const receiver = this.receiver(name);
    await this.run(this.feeds.put(null, name, { prefix: '', sink: sinkOf(name), ...request }));
    return receiver;
  }

  /** Puts the values one after the other, and resolves with the last revision. */
  async write(key: string, ...values: unknown[]): Promise<number> {
    let revision = 0;
    for (const value of values) {
      const written = await this.run(put(this.leader.running!.node.service, key, JSON.stringify(value)));
      assert.equal(written.code, 'ok');
      revision = written.revision;
    }
    return revision;
  }

  /** Waits until the sink has confirmed everything up to this revision. */
  delivered(name: string, revision: number): Promise<void> {
    return this.staged.until(`${name} has reached ${revision}`, () => (this.#known(name)?.revision ?? 0) >= revision);
  }

  async becomes(name: string, state: FeedState): Promise<FeedStatus> {
    await this.staged.until(`${name} is ${state}`, () => this.#known(name)?.state === state);
    return this.run(this.feeds.get(name));
  }

  /** Cuts the power of a node, and starts it again. */
  async restart(host: Host, whileDown: () => void = () => {}): Promise<void> {
    this.staged.cluster.kill(host, 'power-loss');
    whileDown();
    await this.run(this.staged.cluster.start(host));
    await this.staged.until('the cluster serves', () => this.staged.cluster.isWhole && !!this.staged.metaLeader());
  }

  /** Compacts every node after the holds have moved, and returns the history floors. */
  async compact(): Promise<number[]> {
    await this.runFor(1500);
    for (const { engine } of this.nodes) await this.run(engine.flush().then(() => engine.compact()));
    return this.nodes.map(({ engine }) => engine.history.floor);
  }

  #known(name: string): FeedStatus | undefined {
    return this.staged.metaLeader()?.running?.node.feeds!.known.find((feed) => feed.name === name);
  }

  #sinksOf(machine: SimMachine): Sinks {
    const isAllowed = (): boolean =>
      this.isAllowed(this.staged.cluster.hosts.find((host) => host.machine === machine)?.name ?? '');
    const open: Sinks['open'] = (spec): MessageSink => ({
      send: async (body) => {
        await sleep(machine.clock, 1);
        if (!isAllowed()) throw new SinkError('the sink is not allowed');
        const attempt = { atMs: this.staged.scheduler.nowMs, body: Buffer.from(body).toString(), spec };
        this.#receivers.get(spec.url)!.receive(attempt);
      },
      close: () => undefined,
    });
    return {
      allowed: [],
      compressor: { gzip: (bytes) => Promise.resolve(bytes) },
      check: () => (isAllowed() ? Promise.resolve() : Promise.reject(new CairnError('feed_refused', 'not allowed'))),
      open,
      openFolder: ({ address }) => this.#folder(address),
    };
  }

  #folder(address: string): FileSink {
    const { files } = this;
    const write = (name: string, bytes: Uint8Array): Promise<void> =>
      Promise.resolve(void files.set(`${address}/${name}`, Buffer.from(bytes).toString()));
    return {
      address,
      read(name) {
        const text = files.get(`${address}/${name}`);
        return Promise.resolve(text === undefined ? null : Buffer.from(text));
      },
      write,
      create: (name, bytes) =>
        files.has(`${address}/${name}`) ? Promise.resolve(false) : write(name, bytes).then(() => true),
      close: () => undefined,
    };
  }
}

export function sinkOf(name: string): { readonly type: 'webhook'; readonly url: string } {
  return { type: 'webhook', url: `https://hooks.example/${name}` };
}
