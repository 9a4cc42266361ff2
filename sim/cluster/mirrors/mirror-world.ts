// Two simulated clusters on one network: a source, and an edge or a standby that follows it over the
// real binary protocol. The world has generators of its own, so it changes no seed of an ordinary run.
//
// Its own calls run the scheduler, so a test awaits them directly. Those of `clients`, `writers` and
// of a site do not, and go through `run`.

import assert from 'node:assert/strict';
import { checkStoredRows } from '../../checkers/queries/stored-rows.ts';
import { Prng } from '../../prng.ts';
import type { PromotionJson } from '../../../src/base/promotion-json.ts';
import type { NodeOptions } from '../../../src/server/node/node-options.ts';
import type { Branch, Fork } from '../../checkers/mirrors/branches.ts';
import { MirrorChecker } from '../../checkers/mirrors/mirrors.ts';
import { RowHistory } from '../../checkers/queries/row-history.ts';
import { Scheduler } from '../../ports/scheduler.ts';
import { Reached } from '../reached.ts';
import { ROOMY } from '../staged-cluster.ts';
import { drawSwarm, type Swarm, type SwarmLimits } from '../swarm.ts';
import type { ZoneLayout } from '../zones/zone-layout.ts';
import { Clients, type ClientWorld, type ReadMode } from './clients.ts';
import { Site } from './site.ts';
import { Writers, type KeyWrite } from './writers.ts';

const LIMIT_MS = 120_000;
const POLL_MS = 50;
/** After the last fault, a mirror has everything within this time. */
const CATCH_UP_MS = 30_000;
export const ALL_PREFIXES = ['a/', 'b/', 'c/'] as const;
const EDGE_PREFIXES = ['a/', 'c/'] as const;
const EDGE_ROUND_TRIP_MS = 50;

export interface WorldShape {
  readonly seed?: number;
  readonly kind?: 'edge' | 'standby';
  readonly sourceNodes?: number;
  readonly mirrorNodes?: number;
  /** Default: 3. */
  readonly sourcePartitions?: number | undefined;
  /** A standby with as many partitions as its source gets packed changes. Default: for even seeds. */
  readonly hasSourcePartitions?: boolean;
  /** The prefixes that an edge mirrors. */
  readonly prefixes?: readonly string[];
  /** Adds a third site: an edge that lists both other sites as its source. The caller must start it. */
  readonly hasEdge?: boolean;
  /** How far the clocks of `b` are ahead of those of `a`. */
  readonly skewMs?: number;
  /** The zones of the source and of a standby. */
  readonly zones?: ZoneLayout;
  readonly roundTripMs?: number;
  readonly historyWindowMs?: number;
  readonly maxStalenessMs?: number;
  readonly limits?: Partial<SwarmLimits>;
  readonly tuning?: NodeOptions['tuning'];
}

/** A period in which one site was the source. */
interface Era {
  readonly site: Site;
  readonly lastRevision: number;
  /** Null if the era ended with a planned promotion. */
  readonly fork: Fork | null;
}

export interface Rewind {
  readonly site: Site;
  readonly atMs: number;
  /** All that was committed until then. */
  readonly lost: RowHistory;
}

export class MirrorWorld implements ClientWorld {
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly reached = new Reached();
  readonly checker = new MirrorChecker();
  readonly clients: Clients = new Clients(this);
  readonly writers: Writers = new Writers(this, this.clients);
  readonly prefixes: readonly string[];
  /** The configuration of site `a`. */
  readonly swarm: Swarm;
  readonly zones: ZoneLayout | undefined;
  /** The first source. */
  readonly a: Site;
  /** The first mirror. */
  readonly b: Site;
  readonly edge: Site | null = null;
  /** A world has at most one rewind, and never both a rewind and a forced promotion. */
  rewind: Rewind | null = null;
  /** A forced promotion or a rewind has begun. */
  mayLoseWrites = false;
  /** Is called when the source is down, before it loses its branch. */
  onRewind: () => void = () => {};
  readonly #isStandby: boolean;
  readonly #pastEras: Era[] = [];

  constructor(shape: WorldShape = {}) {
    const { seed = 1, sourceNodes = 1, mirrorNodes = 1, skewMs = 0, historyWindowMs = 600_000, tuning } = shape;
    const prng = (this.prng = new Prng(seed));
    this.scheduler = new Scheduler(prng);
    this.zones = shape.zones;
    this.#isStandby = shape.kind === 'standby';
    this.prefixes = this.#isStandby ? ALL_PREFIXES : (shape.prefixes ?? EDGE_PREFIXES);
    const drawn = drawSwarm(prng.fork());
    const swarmOf = (nodes: number, groups: number): Swarm => ({
      ...drawn,
      nodes,
      groups,
      replicationFactor: Math.min(3, nodes),
      hasMessageFaults: false,
      faults: new Set(),
      limits: { ...ROOMY, historyWindowMs, ...shape.limits },
      workload: { ...drawn.workload, longestValueBytes: 3000, longestBatch: 4 },
    });
    const { sourcePartitions = 3 } = shape;
    this.swarm = swarmOf(sourceNodes, sourcePartitions);
    const shared = { scheduler: this.scheduler, reached: this.reached, tuning, zones: shape.zones };
    this.a = new Site({ ...shared, name: 'a', prng: prng.fork(), swarm: this.swarm, skewMs: 0, network: undefined });
    const otherPartitions = sourcePartitions === 2 ? 1 : 2;
    const standbyPartitions = (shape.hasSourcePartitions ?? seed % 2 === 0) ? sourcePartitions : otherPartitions;
    const swarm = swarmOf(mirrorNodes, this.#isStandby ? standbyPartitions : 1);
    const { network } = this.a.cluster;
    const zones = this.#isStandby ? shape.zones : undefined;
    this.b = new Site({ ...shared, name: 'b', prng: prng.fork(), swarm, skewMs, network, zones });
    this.b.following = {
      endpoints: this.a.endpoints,
      prefixes: this.#isStandby ? [''] : this.prefixes,
      standby: this.#isStandby ? 'b' : '',
      maxStalenessMs: shape.maxStalenessMs ?? Infinity,
    };
    const { streams } = network;
    for (const [from, to] of this.links) streams.link(from, to).distanceMs = (shape.roundTripMs ?? 10) / 2;
    if (shape.hasEdge !== true) return;
    const own = { name: 'e', prng: prng.fork(), swarm: swarmOf(1, 1), skewMs: 0, network, zones: undefined };
    this.edge = new Site({ ...shared, ...own });
    const endpoints = [...this.a.endpoints, ...this.b.endpoints];
    this.edge.following = { ...this.b.following, endpoints, prefixes: this.prefixes, standby: '' };
    for (const { host } of endpoints) {
      streams.link(host, 'e1').distanceMs = streams.link('e1', host).distanceMs = EDGE_ROUND_TRIP_MS / 2;
    }
  }

  get source(): Site {
    return this.#pastEras.length % 2 === 0 ? this.a : this.b;
  }

  get mirror(): Site {
    return this.source === this.a ? this.b : this.a;
  }

  get mirrors(): Site[] {
    return this.edge === null ? [this.mirror] : [this.mirror, this.edge];
  }

  get sites(): Site[] {
    return [this.source, ...this.mirrors];
  }

  /** The fork that the last forced promotion has caused. */
  get fork(): Fork | null {
    return this.#pastEras.findLast(({ fork }) => fork !== null)?.fork ?? null;
  }

  /** The last event that may have lost answered writes. */
  get lastLoss(): Fork | Rewind | null {
    return this.fork ?? this.rewind;
  }

  get promotions(): number {
    return this.#pastEras.length;
  }

  /** The last revision of the old source, for each promotion. */
  get promotionRevisions(): number[] {
    return this.#pastEras.map(({ lastRevision }) => lastRevision);
  }

  get hasDamage(): boolean {
    return this.sites.some(({ cluster }) => cluster.damaged !== null);
  }

  /** Each direction between a node of one site and a node of the other. */
  get links(): (readonly [from: string, to: string])[] {
    const pairs = this.a.cluster.names.flatMap((a) => this.b.cluster.names.map((b) => [a, b] as const));
    return [...pairs, ...pairs.map(([a, b]) => [b, a] as const)];
  }

  /** Runs the simulated time until the promise is settled. */
  run<T>(promise: Promise<T>, extraMs = 0): Promise<T> {
    return this.scheduler.run(promise, LIMIT_MS + extraMs);
  }

  pass(ms: number): Promise<void> {
    return this.scheduler.runFor(ms);
  }

  async until(what: string, isSo: () => boolean, limitMs = LIMIT_MS): Promise<void> {
    if (await this.scheduler.runUntil(isSo, limitMs)) return;
    assert.fail(`liveness: expected within ${limitMs} ms that ${what}; ${this.#state}`);
  }

  /** Repeats the call until it has an answer. The scheduler must run meanwhile. */
  async insist<T>(what: string, call: () => Promise<T | null>): Promise<T> {
    const endMs = this.scheduler.nowMs + CATCH_UP_MS;
    while (this.scheduler.nowMs < endMs) {
      const answer = await call();
      if (answer !== null) return answer;
      await this.scheduler.sleep(POLL_MS);
    }
    return assert.fail(`liveness: expected within ${CATCH_UP_MS} ms that ${what}; ${this.#state}`);
  }

  async start(): Promise<void> {
    await this.startSource();
    await this.startMirror();
  }

  /**
   * Starts the source. If the mirror is a standby, the source then restarts with the options to follow it after a
   * promotion.
   */
  async startSource(): Promise<void> {
    await this.#up(this.a);
    if (!this.#isStandby) return;
    await this.run(this.insist('the source serves', () => this.clients.get(this.a, 'a/first')));
    this.a.following = { ...this.b.following!, endpoints: this.b.endpoints, standby: 'a' };
    await this.restart(this.a);
  }

  /** Starts the mirror, and waits until its initial copy is complete. */
  async startMirror(): Promise<void> {
    await this.#up(this.b);
    await this.until('the first copy ends', () => this.b.mark > 0, CATCH_UP_MS);
  }

  async restart(site: Site, end: 'exit' | 'power-loss' = 'exit'): Promise<void> {
    site.kill(end);
    await this.#up(site);
  }

  cutLink(): void {
    for (const [from, to] of this.links) this.a.cluster.network.cut(from, to);
  }

  healLink(): void {
    for (const [from, to] of this.links) this.a.cluster.network.heal(from, to);
  }

  /** Makes the source forget all changes so far. The mirror must be away, and the history window short. */
  async outlastHistory(): Promise<void> {
    await this.pass(2 * this.swarm.limits.historyWindowMs);
    await this.put('b/later', 0);
    await this.run(this.source.compact());
    // A node has recent changes in memory too.
    await this.restart(this.source);
  }

  /** Resolves with the revision. */
  put(key: string, value: unknown, { site = this.source, ttlSeconds = 0 } = {}): Promise<number> {
    return this.#write(site, { key, value: JSON.stringify(value), ttlSeconds });
  }

  remove(key: string, { site = this.source } = {}): Promise<number> {
    return this.#write(site, { key, value: null });
  }

  /** Resolves with the JSON value, or with null if the key is absent. Rejects with the refusal. */
  async get(site: Site, key: string, mode: Omit<ReadMode, 'at'> = {}): Promise<unknown> {
    const read = await this.#answer(() => this.clients.get(site, key, mode));
    return read.kind === 'get' && read.item !== null ? JSON.parse(read.item.value) : null;
  }

  /**
   * Waits until each node of each mirror shows every answered write, and has heard of the source just now.
   * After a forced promotion or a rewind a mirror may diverge instead, and answered writes may be lost.
   */
  async catchUp(): Promise<void> {
    const read = await this.run(this.insist('the source serves', () => this.clients.read(this.source, {}, '')));
    const isForked = this.lastLoss !== null;
    const newest = Math.max(isForked ? 0 : this.writers.newest, read.kind === 'snapshot' ? read.revision : 0);
    const hasAll = (site: Site): boolean =>
      site.nodes.every(({ mirror }) => mirror.role.isMirror && mirror.status().revision >= newest) &&
      site.status().state === 'following';
    const isDone = (site: Site): boolean => hasAll(site) || (isForked && site.hasDiverged);
    // A watermark of the lost branch may be above the revisions of the source.
    if (this.rewind !== null) await this.run(this.meet(this.mirrors));
    await this.until(`the mirror reaches ${newest}`, () => this.mirrors.every(isDone), CATCH_UP_MS);
  }

  /** Resolves when each of these mirrors has answered a linearizable read, or has diverged. */
  async meet(mirrors: readonly Site[]): Promise<void> {
    const hear = async (site: Site): Promise<unknown> => site.hasDiverged || this.clients.get(site, 'a/0');
    await Promise.all(mirrors.map((site) => this.insist(`${site.name} meets the source`, () => hear(site))));
  }

  /** Promotes the mirror. Rejects with the refusal. */
  async promote({ force = false } = {}): Promise<PromotionJson> {
    const promotion = await this.run(this.mirror.node.mirror.promote({ force }));
    this.promoted(promotion);
    return promotion;
  }

  /** The mirror has answered a promotion, so the sites change their roles. */
  promoted({ revision, forced, firstRevision, inexactPartitions }: PromotionJson): void {
    const promoted = this.mirror.nodes.find(({ mirror }) => mirror.role.isSource);
    const historyId = promoted?.mirror.role.state.history?.id ?? '';
    const isExact = inexactPartitions === undefined;
    const fork = forced ? { historyId, mark: revision, floor: firstRevision - 1, isExact } : null;
    this.#pastEras.push({ site: this.source, lastRevision: revision, fork });
    this.checker.promoted();
  }

  /** The source is down without intents, and is about to get older directories. */
  rewinding(): void {
    assert.ok(
      !this.mirrors.some(({ hasDiverged }) => hasDiverged),
      `a mirror has diverged without a cause; ${this.#state}`,
    );
    this.onRewind();
    this.rewind = { site: this.source, atMs: this.scheduler.nowMs, lost: this.historyAt(this.source) };
  }

  /** Reads all keys at all sites, and checks all answers so far. Nobody may write, and all nodes must be up. */
  async check(): Promise<void> {
    const { source, clients } = this;
    // This also resolves the last intents, so the logs have all rows of committed transactions.
    await this.run(this.insist('the source serves', () => clients.read(source, {}, '')));
    for (const mirror of this.mirrors) {
      const { state, revision } = mirror.status();
      const modes: ReadMode[] = state === 'following' ? [{}] : [];
      if (state === 'following' || (state === 'diverged' && revision > 0)) modes.push({ consistency: 'stale' });
      for (const prefix of this.prefixes) {
        for (const each of modes)
          await this.run(this.insist('the mirror serves', () => clients.read(mirror, each, prefix)));
      }
    }
    for (const node of this.sites.flatMap(({ nodes }) => nodes)) await this.run(checkStoredRows(node, this.reached));
    this.checker.check(this.#branches());
  }

  /** The last branch of which the site was the source. The source must have resolved all intents. */
  historyAt(site: Site): RowHistory {
    const isLeftBehind = site !== this.source && (this.#pastEras.at(-1)?.fork ?? null) !== null;
    return this.#branches().at(isLeftBehind ? -2 : -1)!.history;
  }

  /** Switches all machines off, so that nothing keeps memory. */
  end(): void {
    for (const { cluster } of this.sites) cluster.stopAll();
  }

  /** A branch ends with all that its last source has committed, even after the forced promotion of another site. */
  #branches(): Branch[] {
    const eras = [...this.#pastEras, { site: this.source, lastRevision: Infinity, fork: null }];
    const branches: Branch[] = [];
    let fork: Fork | null = null;
    for (const [i, era] of eras.entries()) {
      if (era.fork === null && i < eras.length - 1) continue;
      branches.push({ fork, history: historyOf([...eras.slice(0, i), { ...era, lastRevision: Infinity }]) });
      fork = era.fork;
    }
    if (this.rewind === null) return branches;
    return [
      { fork: null, history: this.rewind.lost },
      { ...branches[0]!, rewoundMs: this.rewind.atMs },
    ];
  }

  get #state(): string {
    const nodes = this.sites.flatMap((site) => site.nodes);
    const states = nodes.map(({ service, mirror }) => `${service.nodeId} ${JSON.stringify(mirror.status())}`);
    return `${states.join(', ')}; the last refusal: ${this.clients.refusal?.message ?? 'none'}`;
  }

  async #up(site: Site): Promise<void> {
    await this.run(site.start());
    await this.until(
      `each group of ${site.name} has a leader`,
      () => site.cluster.isWhole && site.metaLeader !== undefined,
    );
  }

  async #write(site: Site, write: KeyWrite): Promise<number> {
    return (await this.#answer(() => this.writers.write(site, 'single', [write]))).revision;
  }

  async #answer<T>(call: () => Promise<T | null>): Promise<T> {
    this.clients.refusal = null;
    const answer = await this.run(call());
    if (answer === null) throw (this.clients.refusal as Error | null) ?? new Error('the call got no answer');
    return answer;
  }
}

/** What each site has committed while it was the source. */
function historyOf(eras: readonly Era[]): RowHistory {
  const history = new RowHistory();
  let after = 0;
  for (const { site, lastRevision } of eras) {
    for (const row of site.committedRows()) if (row.revision > after && row.revision <= lastRevision) history.add(row);
    after = lastRevision;
  }
  return history;
}

export type Story = (world: MirrorWorld) => Promise<void>;

export interface Staging {
  /** False: the story calls `startMirror`. */
  readonly startsMirror?: boolean;
  /** False: the story leaves a mirror that can't follow, such as a diverged one. */
  readonly catchesUp?: boolean;
}

/** Runs a story in which only the test causes faults. Then the link heals, and all answers are checked. */
export async function staged(shape: WorldShape, story: Story, staging: Staging = {}): Promise<void> {
  const { startsMirror = true, catchesUp = true } = staging;
  const world = new MirrorWorld(shape);
  try {
    await (startsMirror ? world.start() : world.startSource());
    await story(world);
    world.healLink();
    if (catchesUp) await world.catchUp();
    await world.check();
  } finally {
    world.end();
  }
}
