// One seeded run: three nodes compete for a trigger while writers work and faults come. Most faults
// hit the node that runs the trigger, and the first ones come during its state.

import type { Host } from '../../../../sim/cluster/host.ts';
import { sleep } from '../../../../src/ports/backoff.ts';
import { keys, processName, type PluginProcess, type TriggerWorld } from './trigger-world.ts';

const KEYS = 400;
const WRITERS = 2;
const FAULTS_MS = 8000;
const FAULTS = [
  'kill-node',
  'power-loss',
  'cut-node',
  'kill-process',
  'stop-process',
  'pause-process',
  'break-connection',
  'handler-fails',
] as const;

export class TriggerRun {
  readonly #world: TriggerWorld;
  #isOver = false;
  #failsUntilMs = 0;

  constructor(world: TriggerWorld) {
    this.#world = world;
  }

  async run(): Promise<void> {
    const world = this.#world;
    const { prng, scheduler } = world;
    for (let first = 0; first < KEYS; first += 100) await world.run(world.write(keys(100, first)));
    const slowestMs = prng.pick([2, 50, 300]);
    world.handle = async (_, { machine }) => {
      await sleep(machine.clock, prng.unit() * slowestMs);
      if (scheduler.nowMs < this.#failsUntilMs || prng.chance(0.05)) throw new Error('the handler fails');
    };
    world.startsPlugins = true;
    const writers = Array.from({ length: WRITERS }, () => this.#write());
    await world.run(Promise.all([this.#inflictFaults(), ...writers]));
    await world.catchUp();
  }

  async #write(): Promise<void> {
    const { prng, scheduler } = this.#world;
    while (!this.#isOver) {
      const count = prng.chance(0.05) ? prng.between(101, 150) : prng.between(1, 4);
      const chosen = keys(count, prng.below(KEYS));
      const deletes = chosen.splice(0, prng.below(3));
      await this.#world.write(chosen, deletes);
      await scheduler.sleep(prng.unit() * 200);
    }
  }

  async #inflictFaults(): Promise<void> {
    const { prng, scheduler, processes } = this.#world;
    const endMs = scheduler.nowMs + FAULTS_MS;
    const faults: Promise<void>[] = [];
    while (scheduler.nowMs < endMs) {
      await scheduler.sleep(prng.between(100, faults.length === 0 ? 400 : 1500));
      if (processes.size === 0) continue;
      const victim = (prng.chance(0.8) ? this.#world.holder : undefined) ?? prng.pick([...processes.values()]);
      faults.push(this.#inflict(prng.pick(FAULTS), victim, prng.between(100, 2000)));
    }
    await Promise.all(faults);
    this.#isOver = true;
  }

  /** Resolves when the fault has ended. */
  async #inflict(fault: (typeof FAULTS)[number], victim: PluginProcess, lastsMs: number): Promise<void> {
    const world = this.#world;
    const { cluster, scheduler, prng } = world;
    const { host, machine } = victim;
    switch (fault) {
      case 'kill-node':
      case 'power-loss':
        if (host.running === null) return;
        cluster.kill(host, fault === 'kill-node' ? 'exit' : 'power-loss');
        await scheduler.sleep(lastsMs);
        return cluster.start(host);
      case 'cut-node':
        world.cutOff(host);
        await scheduler.sleep(lastsMs);
        return this.#reconnect(host);
      case 'kill-process':
        return world.kill(victim);
      case 'stop-process':
        // Another fault may kill the process first, and then the stop never ends.
        return void world.stopGracefully(victim);
      case 'pause-process':
        machine.events.pause();
        await scheduler.sleep(lastsMs);
        return machine.events.resume(prng.chance(0.5));
      case 'break-connection':
        return cluster.network.streams.breakConnections(processName(host), host.name);
      case 'handler-fails':
        this.#failsUntilMs = scheduler.nowMs + lastsMs;
    }
  }

  #reconnect({ name }: Host): void {
    const { network, names } = this.#world.cluster;
    for (const other of names) {
      network.heal(name, other);
      network.heal(other, name);
    }
  }
}
