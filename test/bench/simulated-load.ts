import type { Host } from '../../sim/cluster/host.js';
import { Prng } from '../../sim/prng.js';
import { CairnError } from '../../src/base/errors.js';
import { putOf } from '../../sim/writing.js';
import { Reached } from '../../sim/cluster/reached.js';
import { SimCluster } from '../../sim/cluster/sim-cluster.js';
import { drawSwarm } from '../../sim/cluster/swarm.js';
import { Scheduler } from '../../sim/ports/scheduler.js';
import { KEY_COUNT, valueOf } from '../../bench/runner/data-set.js';
import { costOf, workOf, type SimulatedLoad, type WriteCosts, type WriteWork } from '../../bench/runner/write-costs.js';

const PARTITIONS = 64;
const START_LIMIT_MS = 60_000;
/** Until there is a map and leadership is spread. */
const SETTLING_MS = 6000;
const WARM_UP_MS = 30;
const MEASURED_MS = 200;
/** At each node: enough that it is its event loop that they wait for. */
const OUTSTANDING = 512;
/** An event loop without work looks this often. */
const IDLE_MS = 0.05;
/** From one node to another, and for a synced write of the log. */
const LONGEST_DELAY_MS = 0.3;
const LOG_WRITE_MS = 1;
/** Turns of the world until what a node found when it woke has run, and what that deferred. */
const SETTLING_TURNS = 4;
const ROOM = 64 << 20;
const LIMITS = {
  memtableSizeBytes: ROOM,
  logSegmentSizeBytes: ROOM,
  snapshotAfterEntries: 1 << 20,
  inFlightBytes: 1 << 20,
  sendQueueBytes: ROOM,
  windowBytes: 1 << 20,
  entriesPerMessage: 1000,
  historyWindowMs: 600_000,
  requestsUnderWay: 16_384,
};

/**
 * A simulated node whose event loop takes time: after each turn it stands still for as long as the
 * turn's work costs, and meets then what has come meanwhile. So more is done in a turn, and shares
 * frames, the busier it is.
 */
class BusyLoop {
  busyMs = 0;
  frames = 0;
  acknowledged = 0;
  /** Puts of clients that came here, and of them those whose partition another node leads. */
  asked = 0;
  readonly #host: Host;
  readonly #costs: WriteCosts;
  #seen: WriteWork;

  constructor(host: Host, costs: WriteCosts) {
    this.#host = host;
    this.#costs = costs;
    this.#seen = this.#look();
  }

  turn(): void {
    const { events, scheduler } = this.#host.machine;
    events.resume(true);
    const settle = (turns: number): void => {
      scheduler.defer(() => {
        if (turns > 0) return settle(turns - 1);
        const seen = this.#look();
        const work = workOf((kind) => Math.max(0, seen[kind] - this.#seen[kind]));
        this.#seen = seen;
        const costMs = costOf(work, this.#costs);
        this.frames += work.frames;
        this.busyMs += costMs;
        events.pause();
        scheduler.schedule(Math.max(IDLE_MS, costMs), () => this.turn());
      });
    };
    settle(SETTLING_TURNS);
  }

  /** What it has done since its start. */
  #look(): WriteWork {
    const { node } = this.#host.running!;
    const { counters } = node.peers;
    let led = 0;
    let followed = 0;
    for (const { isPresent, raft } of node.host.groups) {
      if (isPresent && raft.role === 'leader') led += raft.lastIndex;
      else if (isPresent) followed += raft.lastIndex;
    }
    const sent = node.service.routing.forwardedCalls;
    // Whatever it led and was not asked for by its own clients came from other nodes.
    const received = led - (this.asked - sent);
    return {
      led,
      followed,
      hops: sent + received,
      messages: counters.sentMessages + counters.receivedMessages,
      frames: counters.sentFrames + counters.receivedFrames,
      records: node.log.statistics.records,
    };
  }
}

/**
 * Puts of small values to random keys, as many under way at each node, while all event loops take
 * the time that their work costs.
 */
async function simulateLoad(nodes: number, costs: WriteCosts): Promise<SimulatedLoad> {
  const prng = new Prng(1);
  const scheduler = new Scheduler(prng);
  const drawn = drawSwarm(prng);
  const fixed = { nodes, groups: PARTITIONS, replicationFactor: 3, hasMessageFaults: false, limits: LIMITS } as const;
  const workload = { ...drawn.workload, clients: nodes * OUTSTANDING, longestBatch: 12, longestValueBytes: 1000 };
  const swarm = { ...drawn, ...fixed, workload, faults: new Set<never>() };
  const cluster = new SimCluster({ scheduler, prng, swarm, reached: new Reached(), ringBytes: ROOM });
  await scheduler.run(cluster.startAll(), START_LIMIT_MS);
  if (!(await scheduler.runUntil(() => cluster.isWhole, START_LIMIT_MS))) throw new Error('expected leaders');
  cluster.network.change({ longestDelayMs: LONGEST_DELAY_MS });
  for (const host of cluster.hosts) host.logWriteMs = LOG_WRITE_MS;
  await scheduler.runFor(SETTLING_MS);

  const loops = cluster.hosts.map((host) => new BusyLoop(host, costs));
  const value = Buffer.from(JSON.stringify(valueOf(1)));
  for (const [i, host] of cluster.hosts.entries()) {
    const loop = loops[i]!;
    const put = (): void => {
      loop.asked++;
      host.running!.node.service.write(putOf(PARTITIONS, `user:${prng.below(KEY_COUNT)}`, value), (outcome) => {
        if (outcome instanceof CairnError) scheduler.fail(outcome);
        loop.acknowledged++;
        ask();
      });
    };
    const ask = (): void =>
      void scheduler.schedule(prng.unit() * LONGEST_DELAY_MS, () => host.machine.events.arrive(put));
    for (let client = 0; client < OUTSTANDING; client++) ask();
    loop.turn();
  }
  await scheduler.runFor(WARM_UP_MS);
  const before = loops.map(({ busyMs, frames, acknowledged }) => ({ busyMs, frames, acknowledged }));
  await scheduler.runFor(MEASURED_MS);
  const sum = (what: 'frames' | 'acknowledged'): number =>
    loops.reduce((all, loop, i) => all + loop[what] - before[i]![what], 0);
  const busy = loops.map(({ busyMs }, i) => (busyMs - before[i]!.busyMs) / MEASURED_MS);
  cluster.stopAll();
  return {
    putsPerNodeSecond: sum('acknowledged') / nodes / (MEASURED_MS / 1000),
    framesPerPut: sum('frames') / sum('acknowledged'),
    busy: [Math.min(...busy), Math.max(...busy)],
  };
}

// `npm run bench -- --only scaling` runs this with the number of nodes and the costs.
const [nodeCount = '3', measured = '{}'] = process.argv.slice(2);
process.stdout.write(`${JSON.stringify(await simulateLoad(Number(nodeCount), JSON.parse(measured) as WriteCosts))}\n`);
process.exit();
