import type { TestContext } from 'node:test';
import type { Host } from '../../../../sim/cluster/host.ts';
import { ROOMY, StagedCluster } from '../../../../sim/cluster/staged-cluster.ts';
import { ALL_ETCD_KEYS } from '../../../../src/database/commands/etcd/layout.ts';
import type { Etcd } from '../../../../src/database/etcd/etcd.ts';
import type { EtcdLeases } from '../../../../src/database/etcd/leases/leases.ts';
import { decodeEtcd, encodeEtcd } from '../../../../src/encoding/codec/etcd-protocol.ts';

/** Resolves with the id of a new lease that has these keys. */
export async function grantWithKeys(etcd: Etcd, TTL: number, keys: readonly string[], wanted = 0n): Promise<bigint> {
  const { ID: lease } = await etcd.leases(null).grant({ ID: wanted, TTL });
  const requests = keys.map((key) => encodeEtcd('PutRequest', { key: Buffer.from(key), lease }));
  for (const request of requests) await etcd.kv(null).put(decodeEtcd('PutRequest', request));
  return lease;
}

export async function allKeys(etcd: Etcd): Promise<string[]> {
  const request = encodeEtcd('RangeRequest', { ...ALL_ETCD_KEYS, key: Uint8Array.of(0) });
  const { kvs } = await etcd.kv(null).range(decodeEtcd('RangeRequest', request));
  return kvs.map(({ key }) => Buffer.from(key).toString());
}

/** A simulated cluster with one partition. Calls go to the leader unless they name a host. */
export class LeaseWorld extends StagedCluster {
  static async start(
    t: TestContext,
    { nodes = 1, isEnabled = true, historyWindowMs = 600_000 } = {},
  ): Promise<LeaseWorld> {
    const world = new LeaseWorld(1, {
      nodes,
      groups: 1,
      limits: { ...ROOMY, memtableSizeBytes: 1 << 20, historyWindowMs },
    });
    t.after(() => world.cluster.stopAll());
    await world.start();
    await world.pass(500);
    if (isEnabled) await world.run(world.etcd().keyspace.enable());
    return world;
  }

  get leader(): Host {
    return this.cluster.leaderOf(0)!;
  }

  get follower(): Host {
    return this.cluster.hosts.find((host) => this.groupsOf(host)[0]?.role === 'follower')!;
  }

  etcd(host = this.leader): Etcd {
    return host.running!.node.etcd;
  }

  leases(host = this.leader): EtcdLeases {
    return this.etcd(host).leases(null);
  }

  async pass(durationMs: number): Promise<void> {
    await this.scheduler.runFor(durationMs);
  }

  grant(ttlSeconds: number, ...keys: string[]): Promise<bigint> {
    return this.run(grantWithKeys(this.etcd(), ttlSeconds, keys));
  }

  async keepAlive(ID: bigint, host = this.leader): Promise<number> {
    return (await this.run(this.leases(host).keepAlive({ ID }))).TTL;
  }

  keys(host = this.leader): Promise<string[]> {
    return this.run(allKeys(this.etcd(host)));
  }

  async restartLeader(): Promise<void> {
    const { leader, cluster } = this;
    cluster.kill(leader, 'exit');
    await this.run(cluster.start(leader));
    await this.until('the keyspace has a leader', () => cluster.isWhole);
  }
}
