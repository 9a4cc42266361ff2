import assert from 'node:assert/strict';
import { hashKey } from '../../../src/database/commands/key.ts';
import { test, type TestContext } from 'node:test';
import { tryBatch } from '../../../src/client/bulk.ts';
import { CairnError } from '../../../src/base/errors.ts';
import { BinaryClient } from '../../../src/client/client.ts';
import { CairnClient } from '../../../src/client/index.ts';
import { NodeNetwork } from '../../../src/platform/network/node-network.ts';
import { NodeClock } from '../../../src/platform/node-clock.ts';
import { NodeRandom } from '../../../src/platform/node-random.ts';
import { peopledAccess, type MemoryAccess } from '../../database/access/memory-access.ts';
import { startServer, type Running } from '../../server/api/binary/harness.ts';

const PARTITIONS = 64;
const KEYS = Array.from({ length: 40 }, (_, i) => `key:${i}`);

/** Nodes of which each leads every third partition; all of them take any call. */
async function startNodes(t: TestContext, names: readonly string[], access?: MemoryAccess): Promise<Running[]> {
  const more = access === undefined ? {} : { access: access.known };
  const nodes = await Promise.all(names.map(() => startServer(t, {}, undefined, more)));
  for (const [i, { server, service }] of nodes.entries()) {
    Object.assign(service, { nodeId: names[i] });
    Object.assign(server, {
      clusterMap: () => ({
        epoch: 1,
        nodes: nodes.map((node, place) => ({ nodeId: names[place]!, host: '127.0.0.1', port: node.server.port })),
        leaders: Array.from({ length: PARTITIONS }, (_, partition) => 1 + (partition % names.length)),
      }),
    });
  }
  return nodes;
}

function clientOf(t: TestContext, node: Running, options: { routing?: boolean; token?: string } = {}): CairnClient {
  const client = new CairnClient({ endpoints: [`127.0.0.1:${node.server.port}`], backoffMs: 1, ...options });
  t.after(() => client.close());
  return client;
}

function leaderOf(nodes: readonly Running[], key: string): Running {
  const { partition } = hashKey(Buffer.from(key), nodes[0]!.service.partitionCount);
  return nodes[partition % nodes.length]!;
}

function has({ service }: Running, key: string): boolean {
  return service.tryGet(Buffer.from(key), 0, key.length) === 'found';
}

/** Writes until each key was written to its leader: connections come by the way. */
async function untilDirect(client: CairnClient, nodes: readonly Running[]): Promise<void> {
  for (let i = 0; i < 500; i++) {
    for (const key of KEYS) await client.put(key, i);
    if (KEYS.every((key) => has(leaderOf(nodes, key), key))) return;
  }
  assert.fail('expected each call at the leader of its key');
}

test('calls go straight to the leader of their key, those of a batch too', async (t) => {
  const nodes = await startNodes(t, ['n1', 'n2', 'n3']);
  const client = clientOf(t, nodes[0]!);
  await untilDirect(client, nodes);
  const results = await client.batch(KEYS.map((key) => ({ put: `${key}:b`, value: 1 })));
  assert.ok(results.every((result) => result.error === undefined));
  for (const key of KEYS) {
    for (const node of nodes) assert.equal(has(node, `${key}:b`), node === leaderOf(nodes, `${key}:b`));
  }
});

test('a part of a batch that fails leaves the others as they are', async (t) => {
  const nodes = await startNodes(t, ['n1', 'n2', 'n3']);
  const client = clientOf(t, nodes[0]!);
  await untilDirect(client, nodes);
  nodes[1]!.service.writeError = new CairnError('disk_full', 'no room');
  const results = await tryBatch(
    client,
    KEYS.map((key) => ({ put: key, value: 1 })),
  );
  for (const [i, key] of KEYS.entries()) {
    assert.equal(results[i]!.error?.code, leaderOf(nodes, key) === nodes[1] ? 'disk_full' : undefined);
  }
});

test('a batch with a forbidden key is written at no leader, also right after the rights have changed', async (t) => {
  const access = peopledAccess();
  const mayWrite = (...prefixes: string[]): void => {
    const allow = prefixes.map((prefix) => ({ prefix, rights: ['write'] }) as const);
    access.apply({ what: 'role', role: { name: 'clerk', allow } });
  };
  mayWrite('key:', 'other');
  const nodes = await startNodes(t, ['n1', 'n2', 'n3'], access);
  const client = clientOf(t, nodes[0]!, { token: access.tokenOf('ann') });
  await untilDirect(client, nodes);
  mayWrite('key:');
  const keys = KEYS.map((key) => `${key}:b`);
  const puts = keys.map((key) => ({ put: key, value: 1 }));
  await assert.rejects(client.batch([...puts, { put: 'other', value: 1 }]), { code: 'forbidden' });
  assert.ok(nodes.every((node) => keys.every((key) => !has(node, key))));
  // A client that closes finishes the batch.
  await Promise.all([client.batch(puts), client.close()]);
  assert.ok(keys.every((key) => has(leaderOf(nodes, key), key)));
});

test('a leader that is gone, or leads no more, costs no call', async (t) => {
  const nodes = await startNodes(t, ['n1', 'n2', 'n3']);
  const client = clientOf(t, nodes[0]!);
  await untilDirect(client, nodes);
  nodes[1]!.service.writeError = new CairnError('not_leader', 'another one does');
  await nodes[2]!.server.close(100);
  for (const key of KEYS) await client.put(key, 'later');
  for (const key of KEYS) assert.equal((await client.get(key))?.value, 'later');
});

test('an address that means another node from here is not used, until it means the leader again', async (t) => {
  const nodes = await startNodes(t, ['n1', 'n2', 'n3']);
  Object.assign(nodes[1]!.service, { nodeId: 'somebody else' });
  const clock = new NodeClock({ keepsAlive: true });
  const ports = { clock, network: new NodeNetwork({}), random: new NodeRandom() };
  const client = new BinaryClient({ endpoints: [`127.0.0.1:${nodes[0]!.server.port}`] }, ports);
  t.after(() => client.close());
  for (let i = 0; i < 50; i++) for (const key of KEYS) await client.put(key, i);
  assert.ok(KEYS.every((key) => !has(nodes[1]!, key)));

  Object.assign(nodes[1]!.service, { nodeId: 'n2' });
  t.mock.method(clock, 'monotonicMs', () => performance.now() + 60_000);
  await untilDirect(client, nodes);
});

test('without routing all calls go to the endpoints', async (t) => {
  const nodes = await startNodes(t, ['n1', 'n2', 'n3']);
  const client = clientOf(t, nodes[0]!, { routing: false });
  for (let i = 0; i < 20; i++) for (const key of KEYS) await client.put(key, i);
  assert.ok(KEYS.every((key) => has(nodes[0]!, key) && !has(nodes[1]!, key)));
});
