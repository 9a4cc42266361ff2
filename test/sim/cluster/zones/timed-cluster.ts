import assert from 'node:assert/strict';
import { hashKey } from '../../../../src/database/commands/key.ts';
import type { MirrorService } from '../../../../src/streams/mirror/mirror-service.ts';
import { keyed, named, put } from '../../../../sim/writing.ts';
import { askTransaction } from '../../../../sim/cluster/client-transaction.ts';
import { ROOMY, StagedCluster } from '../../../../sim/cluster/staged-cluster.ts';
import { keyIn } from '../../../../sim/cluster/zones/key-in.ts';
import type { ZoneLayout } from '../../../../sim/cluster/zones/zone-layout.ts';
import { ZonedCluster } from '../../../../sim/cluster/zones/zoned-cluster.ts';

const PARTITIONS = 4;
const EVERYTHING = { startKey: new Uint8Array(0), endKey: null, reverse: false, keysOnly: false, at: 0 };
const SESSION = new Uint8Array(16).fill(1);

/** Fails unless it is answered. `prefix` tells the keys of clients apart, and `number` counts a client's calls. */
export type Call = (service: MirrorService, prefix: string, number: number) => Promise<void>;

function keyOf(prefix: string, number: number): string {
  return keyIn(number % PARTITIONS, PARTITIONS, prefix);
}

export const CALLS = {
  async put(service, prefix, number) {
    assert.equal((await put(service, keyOf(prefix, number), '1')).code, 'ok');
  },
  /** As the TypeScript client sends it. */
  async namedPut(service, prefix, number) {
    const target = named(service, { client: SESSION, slot: 0, sequence: number + 1, repeated: false });
    assert.equal((await put(target, keyOf(prefix, number), '1')).code, 'ok');
  },
  async keyedPut(service, prefix, number) {
    assert.equal((await put(keyed(service, prefix + number), keyOf(prefix, number), '1')).code, 'ok');
  },
  async get(service, prefix, number) {
    await service.get(hashKey(Buffer.from(keyOf(prefix, number)), PARTITIONS), { at: 0 });
  },
  /** It writes three partitions, and two of its keys are those of the one before. */
  async transaction(service, prefix, number) {
    const writes = [0, 1, 2].map((i) => ({ key: keyOf(prefix, number + i), value: 'v' }));
    assert.equal((await askTransaction(service, { compares: [], reads: [], writes })).kind, 'committed');
  },
  async scan(service) {
    const scan = await service.openScan(EVERYTHING);
    while (!scan.done) await scan.read(100, 1 << 20, () => undefined);
    scan.close();
  },
} satisfies Record<string, Call>;

/** A cluster with zones and the ticks of production, which times calls in simulated time. */
export class TimedCluster extends StagedCluster {
  readonly zones: ZonedCluster;
  readonly #loads: Promise<void>[] = [];
  #isLoaded = false;
  #number = 0;

  constructor(layout: ZoneLayout) {
    const limits = { ...ROOMY, historyWindowMs: 600_000 };
    super(1, { nodes: layout.zones.length, groups: PARTITIONS, limits }, undefined, undefined, layout);
    this.zones = new ZonedCluster(this.cluster, this.scheduler, layout);
  }

  async settle(leaderZone: string | null): Promise<this> {
    await this.start();
    if (leaderZone !== null) await this.run(this.zones.setLeaderZone(leaderZone));
    await this.run(this.zones.settled());
    if (leaderZone !== null) await this.run(this.zones.ledFrom(leaderZone));
    return this;
  }

  /** The times of calls that a client in the zone makes one after the other, at its nodes in turn. */
  async timesMs(zone: string, call: Call, count: number, before?: Call | number): Promise<number[]> {
    const times: number[] = [];
    for (let i = 0; i < count; i++) {
      const number = this.#number++;
      const service = this.#serviceIn(zone, number >> 2);
      if (typeof before === 'number') await this.scheduler.runFor(before);
      else if (before !== undefined) await this.run(before(service, 'timed', number));
      const beganMs = this.scheduler.nowMs;
      await this.run(call(service, 'timed', number + 1));
      times.push(this.scheduler.nowMs - beganMs);
    }
    return times;
  }

  /** Another client in the zone begins this call at each interval, until `endLoad`. */
  load(zone: string, call: Call, intervalMs: number): void {
    this.#isLoaded = true;
    this.#loads.push(this.#repeat(zone, call, intervalMs, `load${this.#loads.length}:`));
  }

  async #repeat(zone: string, call: Call, intervalMs: number, prefix: string): Promise<void> {
    const calls: Promise<void>[] = [];
    for (let number = 0; ; number++) {
      const done = call(this.#serviceIn(zone, number), `${prefix}${number % 32}:`, number);
      calls.push(done.catch((error: unknown) => this.scheduler.fail(error)));
      await this.scheduler.sleep(intervalMs);
      if (!this.#isLoaded) break;
    }
    await Promise.all(calls);
  }

  async endLoad(): Promise<void> {
    this.#isLoaded = false;
    await this.run(Promise.all(this.#loads.splice(0)));
  }

  #serviceIn(zone: string, number: number): MirrorService {
    const hosts = this.zones.hostsIn(zone);
    return hosts[number % hosts.length]!.running!.node.service;
  }
}

export function mean(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}
