// Nodes and clients act on a suspicion after a second or less, and most suspicions are false alarms. This run disturbs
// one node for a time that the seed chooses, and lets it recover. Callers of every kind must notice only a delay (rule
// false-alarms-cost-only-time).

import { CALLS_OF } from '../../../src/client/calls.ts';
import type { BinaryClient } from '../../../src/client/client.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import type { Host } from '../host.ts';
import { Application } from './application.ts';
import { disturb, drawDisturbance, type Disturbance } from './disturbance.ts';
import { beginRange, burst, OTHER_CALLS } from './every-call.ts';
import { PlainCaller } from './plain-caller.ts';
import { ServingCluster } from './serving-cluster.ts';

const HISTORY_WINDOW_MS = 20_000;
const LOCK_TTL_SECONDS = 10;
const PLAIN_ROUND_MS = 100;
/** The callers go on for this time after the disturbance, in which each client must return to its endpoint. */
const RECOVERY_MS = 12_000;

export interface FalseAlarmRun {
  readonly seed: number;
  readonly partitions: number;
  /** The seed chooses all that is not given here. */
  readonly given?: Partial<Disturbance>;
}

interface Caller {
  readonly application: Application;
  readonly client: BinaryClient;
  /** The address of the client's first connection. */
  readonly endpoint: string | undefined;
  readonly endRange: () => Promise<void>;
}

/** Throws an InvariantViolation. */
export async function runFalseAlarm(run: FalseAlarmRun): Promise<void> {
  const world = new World(run.seed, run.partitions, HISTORY_WINDOW_MS);
  const disturbance = { ...drawDisturbance(world.prng), ...run.given };
  const problems: string[] = [];
  const onRejection = (error: unknown): void => void problems.push(`a rejection was not handled: ${String(error)}`);
  process.on('unhandledRejection', onRejection);
  try {
    problems.push(...(await world.play(disturbance)));
  } finally {
    world.cluster.stopAll();
    // Node.js reports rejections after the microtasks, in which a whole run may take place.
    await new Promise(setImmediate);
    process.off('unhandledRejection', onRejection);
  }
  if (problems.length === 0) return;
  const { kind, role, durationMs } = disturbance;
  const found = problems.slice(0, 12).join('; ');
  throw new InvariantViolation('false-alarms-cost-only-time', `${kind} of a ${role} for ${durationMs} ms: ${found}`);
}

class World extends ServingCluster {
  async play(disturbance: Disturbance): Promise<string[]> {
    const { cluster, scheduler, prng } = this;
    await this.startServing();
    const leader = cluster.leaderOf(0)!;
    const victim = disturbance.role === 'leader' ? leader : cluster.hosts.find((host) => host !== leader)!;
    const callers = await this.#callersAround(victim);
    await scheduler.runFor(HISTORY_WINDOW_MS);
    await this.run(Promise.all(cluster.hosts.map(({ running }) => running!.node.compact())));
    for (const caller of callers) await this.run(this.#start(caller));
    const plainCallers = cluster.hosts.map((host) => new PlainCaller(host));
    const stopPlainRounds = this.#beginPlainRounds(plainCallers);
    await scheduler.runFor(prng.between(1000, 2000));

    const bursting = prng.pick(callers);
    bursting.application.call('burst', burst(bursting.client, 'burst:'));
    await scheduler.runFor(prng.between(0, 10));
    // Half of the readers wait for a page during the disturbance, and the others read on afterwards.
    const rangesEndMs = prng.chance(0.5) ? 1 : disturbance.durationMs + 1000;
    scheduler.schedule(rangesEndMs, () => {
      for (const { application, endRange } of callers) application.call('old range', endRange());
    });
    await disturb(this, victim, disturbance);
    await scheduler.runFor(RECOVERY_MS);

    stopPlainRounds();
    const strayed = callers.flatMap(({ application, client, endpoint }) =>
      endpointOf(client) === endpoint
        ? []
        : [`${application.name} has moved from ${endpoint} to ${endpointOf(client)}`],
    );
    const all = [...callers.map(({ application }) => application), ...plainCallers];
    await this.run(Promise.all(all.map((caller) => caller.stop())));
    const failures = all.flatMap(({ name, problems }) => problems.slice(0, 2).map((problem) => `${name}: ${problem}`));
    return [...failures, ...strayed];
  }

  async #callersAround(victim: Host): Promise<Caller[]> {
    const others = this.cluster.names.filter((name) => name !== victim.name);
    const nodes = [victim.name, ...others];
    await this.startBalancer(nodes);
    return [
      await this.#caller('balanced', ['balancer'], false),
      await this.#caller('routed', nodes, true),
      await this.#caller('unrouted', nodes, false),
      await this.#caller('elsewhere', [...others, victim.name], this.prng.chance(0.5)),
    ];
  }

  async #caller(name: string, hosts: readonly string[], routing: boolean): Promise<Caller> {
    const { clock, connect } = this.program(name, hosts, routing);
    const client = connect();
    const endRange = await this.run(beginRange(client, `${name}-range:`));
    return { application: new Application(name, client, clock), client, endpoint: endpointOf(client), endRange };
  }

  #start({ application, client }: Caller): Promise<void> {
    const calls = Object.entries(OTHER_CALLS);
    return application.start(LOCK_TTL_SECONDS, (round) => {
      const [kind, call] = calls[round % calls.length]!;
      application.call(kind, call(client, `${application.name}-other:${round}:`));
    });
  }

  /** Returns the function that ends the rounds. */
  #beginPlainRounds(callers: readonly PlainCaller[]): () => void {
    let round = 0;
    const next = (): void => {
      for (const caller of callers) caller.round(round);
      round++;
      timer = this.scheduler.schedule(PLAIN_ROUND_MS, next);
    };
    let timer = this.scheduler.schedule(0, next);
    return () => timer.cancel();
  }
}

function endpointOf(client: BinaryClient): string | undefined {
  return CALLS_OF.get(client)!.pool.ready?.endpoint;
}
