import assert from 'node:assert/strict';
import type { Host } from '../../../sim/cluster/host.ts';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import type { EtcdMessages, RangeResponse } from '../../../src/encoding/codec/etcd-messages.ts';
import { withDefaults, type Fields } from '../../../src/encoding/codec/etcd-protocol.ts';

export const PARTITIONS = 4;
export const bytes = (text: string) => Buffer.from(text);
export const text = (value: Uint8Array) => Buffer.from(value).toString();
export const keysIn = ({ kvs }: RangeResponse) => kvs.map(({ key }) => text(key));
export const EVERYTHING = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };

export const message = withDefaults;

/** A simulated cluster whose calls go to the node `via`. */
export class KvWorld extends StagedCluster {
  via!: Host;

  /** Runs the scenario on simulated time. */
  static async play(nodes: number, scenario: (world: KvWorld) => Promise<void>, historyWindowMs = 600_000) {
    const world = new KvWorld(1, { nodes, groups: PARTITIONS, limits: { ...ROOMY, historyWindowMs } });
    await world.start();
    world.via = world.cluster.hosts[0]!;
    try {
      await world.run(scenario(world));
    } finally {
      world.cluster.stopAll();
    }
  }

  get node() {
    return this.via.running!.node;
  }

  get kv() {
    return this.node.etcd.kv(null);
  }

  enable() {
    return this.node.etcd.keyspace.enable();
  }

  async set(key: string, value = '1', lease = 0n) {
    return (await this.kv.put(message('PutRequest', { key: bytes(key), value: bytes(value), lease }))).header.revision;
  }

  range(fields: Fields<EtcdMessages['RangeRequest']>) {
    return this.kv.range(message('RangeRequest', fields));
  }

  async one(key: string) {
    const [found] = (await this.range({ key: bytes(key) })).kvs;
    assert.ok(found, `expected the key ${key}`);
    return found;
  }
}
