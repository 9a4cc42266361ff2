import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SILENT_LOGGER } from '../../../../src/base/logger.ts';
import type { Latencies } from '../../../../src/base/slowness.ts';
import type { Clock } from '../../../../src/ports/clock.ts';
import { ClusterHealth } from '../../../../src/replication/groups/health/cluster-health.ts';
import {
  LatencySampler,
  type LatencySamplerOptions,
} from '../../../../src/replication/groups/health/latency-sampler.ts';

const TICK_MS = 50;
const FAST: Latencies = { cpu: 1, log: 1, tables: 1, network: 1 };

/** A node with idle disks, whose ticks and peers the test controls. */
class TickedNode {
  peers: readonly Latencies[] = [FAST, FAST];
  /** The nodes that the peers miss. */
  unreached: string[] = [];
  readonly warnings: string[] = [];
  readonly links = {
    jitterMs: 0,
    peerIds: [],
    isResponding: (): boolean => true,
    announceHealth: (): void => undefined,
  };
  #nowMs = 0;
  #cpuMs = 0;
  readonly #clock = { monotonicMs: () => this.#nowMs, cpuMs: () => this.#cpuMs } as Clock;
  readonly health = new ClusterHealth({
    nodeId: 'self',
    clock: this.#clock,
    links: this.links,
    logger: { ...SILENT_LOGGER, warn: (_fields, text) => void this.warnings.push(text) },
  });
  readonly #sampler = new LatencySampler({
    clock: this.#clock,
    tickMs: TICK_MS,
    log: { isWriting: false, durableSequence: 0 },
    isDiskFull: () => false,
    engine: { probeTables: () => Promise.resolve() },
    networkJitterMs: () => this.links.jitterMs,
  } as LatencySamplerOptions);

  /** Resolves to whether the node is healthy afterwards. */
  async run(durationMs: number, tickDelayMs = 0, cpuShare = 0.1): Promise<boolean> {
    const endMs = this.#nowMs + durationMs;
    while (this.#nowMs < endMs) {
      this.#nowMs += TICK_MS + tickDelayMs;
      this.#cpuMs += cpuShare * (TICK_MS + tickDelayMs);
      const report = { slowness: null, unreached: this.unreached };
      this.peers.forEach((peaks, i) => this.health.heard(`peer${i}`, { peaks, ...report }));
      const measurement = this.#sampler.tick();
      if (measurement !== null) this.health.measured(measurement);
      await Promise.resolve();
    }
    return this.health.isHealthy('self');
  }
}

test('late ticks make a starved node slow, but not a busy node', async () => {
  const node = new TickedNode();
  node.links.jitterMs = 200;
  assert.ok(await node.run(20_000, 200, 1));
  assert.ok(!(await node.run(4000, 200, 0.1)));
  assert.equal(node.warnings.length, 1);
  assert.match(node.warnings[0]!, /too little CPU time/);
});

test('a long pause of the process does not make a node slow', async () => {
  const node = new TickedNode();
  await node.run(3000);
  await node.run(1, 60_000, 0);
  assert.ok(await node.run(5000));
});

test('a node is slow only if most peers, and at least two, are much faster', async () => {
  const slow = { ...FAST, cpu: 30 };
  for (const peers of [[], [FAST], [FAST, slow], [FAST, FAST, slow, slow], [FAST, FAST, FAST, slow]]) {
    const node = new TickedNode();
    node.peers = peers;
    assert.equal(await node.run(5000, 100), peers[2] !== FAST);
  }
});

test('the last report of a dead peer does not make a node slow', async () => {
  for (const unreached of [[], ['peer1']]) {
    const node = new TickedNode();
    await node.run(3000);
    node.peers = [FAST];
    node.unreached = unreached;
    await node.run(1600);
    node.links.jitterMs = 200;
    assert.equal(await node.run(3000), unreached.length > 0);
  }
});

test('a slow node does not recover while its latency stays just below the threshold', async () => {
  const node = new TickedNode();
  await node.run(4000, 30);
  assert.ok(!(await node.run(60_000, 20)));
});

test('Rule slow-node-leads-nothing: each relapse doubles the recovery time, up to 8 minutes', async () => {
  const node = new TickedNode();
  for (const seconds of [30, 60, 120, 240, 480, 480]) {
    await node.run(4000, 100);
    await node.run(seconds * 1000 - 1000);
    assert.deepEqual(node.health.slownessOf('self'), { cause: 'cpu', isRecovering: true });
    assert.ok(await node.run(2000));
  }
});

test('each interrupted recovery doubles the time until the node counts as recovering', async () => {
  const node = new TickedNode();
  for (const seconds of [2, 4, 8, 16]) {
    await node.run(4000, 100);
    await node.run(seconds * 1000 - 1000);
    assert.equal(node.health.slownessOf('self')?.isRecovering, false);
    await node.run(2000);
    assert.equal(node.health.slownessOf('self')?.isRecovering, true);
  }
});

test('a full peer is forgotten when it stays silent', async () => {
  const node = new TickedNode();
  node.health.heard('gone', { peaks: FAST, slowness: null, isDiskFull: true });
  await node.run(3000);
  assert.ok(node.health.isFull('gone'));
  await node.run(4000);
  assert.ok(!node.health.hasFullPeers);
});
