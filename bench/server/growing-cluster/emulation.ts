// Two cores stand in for nine machines. Each node's main thread gets an eighth of a core, and the node's clocks and
// disk syncs are slowed by the same factor. An emulation runs only during its turns. In between, its nodes and their
// clock are stopped, so they take no CPU time from other emulations and notice no pause.
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { startCairnCluster, type CairnCluster } from '../../runner/cairn-cluster.ts';
import type { Bench } from '../../runner/row.ts';
import { sum } from '../../runner/statistics.ts';
import type { Round, Side } from './figures.ts';
import { LoadGenerator, type Sample } from './generator.ts';
import { BATCH_POLICY, stolenMs, type Host } from './host.ts';
import { readLayout, stableLayout } from './layout.ts';
import { fill, type Load } from './loads.ts';
import { SlowClock } from './slow-clock.ts';

const SLOWDOWN = 8;
/** The sync of a fast SSD. */
const SYNC_US = 250;
const RAMP_SECONDS = 0.4;
/** The time for SIGSTOP to reach every thread. */
const STOP_MS = 30;
const WARM_UP_STEP_SECONDS_PER_NODE = 1 / 7;
const MAX_WARM_UP_STEPS = 18;
/** V8 is still compiling while its threads take a larger share of the CPU time. */
const MAX_WARM_V8_SHARE = 0.08;
/** A node cannot catch up on a quota that it has missed, so time that the hypervisor takes distorts a round. */
const MAX_STOLEN_SHARE = 0.08;
const MAX_REPEATS = 2;

const PACES = {
  start: { slowdown: 1, isLimited: false },
  /** The clock almost stands still, so that leaderships have no time to follow the writes. */
  fill: { slowdown: 64, isLimited: false },
  warmUp: { slowdown: SLOWDOWN, isLimited: false },
  measure: { slowdown: SLOWDOWN, isLimited: true },
};

/** The clusters of one side, which are loaded together. */
export class Emulation {
  readonly side: Side;
  readonly #host: Host;
  readonly #folder: string;
  readonly #clock: SlowClock;
  readonly #clusters: CairnCluster[] = [];
  readonly #generators: LoadGenerator[] = [];
  #launched = 0;

  constructor(side: Side, host: Host, folder: string) {
    this.side = side;
    this.#host = host;
    this.#folder = path.join(folder, side.name);
    fs.mkdirSync(this.#folder);
    this.#clock = new SlowClock(path.join(this.#folder, 'clock'));
  }

  async start(say: Bench['say']): Promise<void> {
    const layouts = await this.#turn('start', async () => {
      while (this.#clusters.length < this.side.clusters) await this.#addCluster();
      return Promise.all(this.#clusters.map(stableLayout));
    });
    await this.#turn('fill', () => Promise.all(this.#clusters.map(fill)));
    const { partitions } = layouts[0]!;
    const { nodes } = this.#clusters[0]!;
    const led = nodes.map((_, node) => partitions.filter(({ leader }) => leader === node).length);
    const stored = nodes.map((_, node) => partitions.filter(({ voters }) => voters.includes(node)).length);
    say(`${this.side.title} lead ${led.join(', ')} and store ${stored.join(', ')} of ${partitions.length} partitions`);
  }

  warmUp(load: Load): Promise<void> {
    const seconds = this.#pids().length * WARM_UP_STEP_SECONDS_PER_NODE;
    // A light load has small batches, so V8 also optimizes the code that runs once for each batch.
    const light = { ...load, inFlightPerNode: Math.round(load.inFlightPerNode / 10) };
    return this.#turn('warmUp', async () => {
      await this.#send(load, 0, seconds / 2);
      for (let step = 0; step < MAX_WARM_UP_STEPS; step++) {
        const { v8Share } = await this.#send(light, 0, seconds);
        if (step > 0 && v8Share < MAX_WARM_V8_SHARE) break;
      }
      await this.#send(load, 0, seconds / 2);
    });
  }

  /** Repeats a round that the hypervisor has disturbed, whatever its rate was. */
  async measure(load: Load, seconds: number): Promise<Round> {
    const maxStolenMs = MAX_STOLEN_SHARE * this.#host.cores.length * (RAMP_SECONDS + seconds) * 1000;
    for (let repeats = 0; ; repeats++) {
      const beforeMs = stolenMs(this.#host);
      const round = await this.#turn('measure', () => this.#send(load, RAMP_SECONDS, seconds));
      if (stolenMs(this.#host) - beforeMs <= maxStolenMs || round.errors > 0 || repeats === MAX_REPEATS) return round;
    }
  }

  async #addCluster(): Promise<void> {
    const folder = path.join(this.#folder, `cluster-${this.#clusters.length + 1}`);
    // A quick start does not wait for spread leaderships. `stableLayout` waits for more than that.
    const setting = {
      folder,
      build: this.side.build,
      quick: true,
      say: () => undefined,
      launcher: () => this.#nextLauncher(),
    };
    const cluster = await startCairnCluster(setting, undefined, [], this.side.size);
    this.#clusters.push(cluster);
    this.#generators.push(new LoadGenerator(cluster.nodes, path.join(folder, 'requests'), () => readLayout(cluster)));
  }

  /** A node stays on one core, because a quota that is split between cores goes partly unused. */
  #nextLauncher(): string[] {
    const { cores } = this.#host;
    const core = cores[this.#launched++ % cores.length];
    return ['chrt', ...BATCH_POLICY, 'taskset', '-c', String(core), ...this.#clock.launcher];
  }

  async #send(load: Load, rampSeconds: number, seconds: number): Promise<Round> {
    await Promise.all(this.#generators.map((generator) => generator.prepare(load)));
    return roundOf(await Promise.all(this.#generators.map((generator) => generator.run(load, rampSeconds, seconds))));
  }

  /** If `work` fails, the nodes keep running until the row kills them. */
  async #turn<T>(pace: keyof typeof PACES, work: () => Promise<T>): Promise<T> {
    const { slowdown, isLimited } = PACES[pace];
    const limited = isLimited ? this.#pids() : [];
    for (const pid of limited) this.#host.groups.limit(pid, 1 / slowdown);
    this.#clock.resume(slowdown, isLimited ? SYNC_US : 0);
    for (const pid of this.#pids()) process.kill(pid, 'SIGCONT');
    const result = await work();
    for (const pid of limited) this.#host.groups.removeLimit(pid);
    for (const pid of this.#pids()) process.kill(pid, 'SIGSTOP');
    await sleep(STOP_MS);
    this.#clock.pause();
    return result;
  }

  #pids(): number[] {
    return this.#clusters.flatMap(({ nodes }) => nodes.map(({ child }) => child.pid));
  }
}

function roundOf(samples: readonly Sample[]): Round {
  const realPerSecond = sum(samples.map(({ perSecond }) => perSecond));
  const nodes = samples.flatMap((sample) => sample.nodes);
  const cpuMs = sum(nodes.map(({ allMs }) => allMs));
  const busyShares = nodes.map(({ mainMs }) => (mainMs * SLOWDOWN) / 1000);
  return {
    perSecond: realPerSecond * SLOWDOWN,
    cpuUs: (cpuMs * 1000) / realPerSecond,
    v8Share: sum(nodes.map(({ v8Ms }) => v8Ms)) / cpuMs,
    maxBusyShare: Math.max(...busyShares),
    meanBusyShare: sum(busyShares) / nodes.length,
    errors: sum(samples.map(({ errors }) => errors)),
    firstError: samples.find(({ errors }) => errors > 0)?.firstError,
    isSettled: samples.every(({ isSettled }) => isSettled),
  };
}
