import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SILENT_LOGGER } from '../../../../src/base/logger.ts';
import { featuresOf, HIGHEST_VERSION } from '../../../../src/base/versions.ts';
import { Prng } from '../../../../sim/prng.ts';
import { ForwardedCalls } from '../../../../src/server/api/forwarded/forwarded-calls.ts';
import { PeerRequests, type PeerCall } from '../../../../src/replication/peers/rpc.ts';
import { CALL } from '../../../../src/database/service/routing/routed-call.ts';
import { answerOf } from '../../../replication/peers/response-of.ts';
import type { PartitionMap } from '../../../../src/replication/cluster/partition-map.ts';
import { RoutedService } from '../../../../src/database/service/routing/routed-service.ts';
import { hashKey, type Key } from '../../../../src/database/commands/key.ts';
import { batch, deletionOf, put as writePut, putOperation, type PutOptions } from '../../../../sim/writing.ts';
import { SimNode } from '../../../server/node/sim-node.ts';
import { SimMachine } from '../../../../sim/sim-machine.ts';
import { DEFAULT_MEMORY_BUDGET_BYTES, MemoryBudget } from '../../../../src/ports/memory-budget.ts';

const PARTITIONS = 8;

interface Member {
  readonly node: SimNode;
  readonly routed: RoutedService;
}

/**
 * Real nodes that call each other directly. Each has a data directory and leads some partitions.
 */
async function threeNodes(machine: SimMachine): Promise<Member[]> {
  const nodes: SimNode[] = [];
  for (const name of ['n1', 'n2', 'n3']) {
    machine.disk.blocking.makeDirectory(`/${name}`);
    const options = { nodeId: name, dataDir: `/${name}`, partitions: PARTITIONS };
    nodes.push(await machine.scheduler.run(SimNode.open(machine, options)));
  }
  const { clock } = machine;
  const maps = nodes.map((_, self): PartitionMap => {
    const leaders = nodes.map((_node, i) => ({ nodeId: String(i), isLocal: i === self }));
    return {
      isAlone: false,
      leaderOf: (partition) => leaders[partition % nodes.length]!,
      isLed: () => true,
      hasReplica: (partition) => partition % nodes.length === self,
      mayOutlastDamage: () => false,
      hasData: (partition) => partition % nodes.length === self,
      holdersOf: () => [],
      refused: () => {},
    };
  });
  const questions = nodes.map(({ service }, i) => {
    const answered = new PeerRequests();
    const calls = new ForwardedCalls({
      memory: new MemoryBudget(DEFAULT_MEMORY_BUDGET_BYTES, clock),
      local: service,
      map: maps[i]!,
      clock,
      logger: SILENT_LOGGER,
      requestTimeoutMs: 10_000,
    });
    answered.serve(CALL, (call, from, timeoutMs) => calls.handle(call, from, timeoutMs));
    return answered;
  });
  const askFrom =
    (from: number): PeerCall =>
    async (rpc, to, question, timeoutMs) => {
      await machine.scheduler.sleep(1);
      const received = { rpc: rpc.number, body: rpc.request.encode(question), timeoutMs };
      return answerOf(rpc, await questions[Number(to)]!.handle(received, String(from)));
    };
  return nodes.map((node, i) => ({
    node,
    routed: new RoutedService({
      local: node.service,
      map: maps[i]!,
      ask: askFrom(i),
      clock,
      requestTimeoutMs: 10_000,
      features: featuresOf(HIGHEST_VERSION),
    }),
  }));
}

async function put({ routed }: Member, name: string, value: string, options: PutOptions = {}): Promise<string> {
  return (await writePut(routed, name, value, options)).code;
}

async function get({ routed }: Member, name: string): Promise<string | null> {
  const version = await routed.get(keyOf(name), { at: 0 });
  return version === null ? null : Buffer.from(version.value).toString();
}

function keyOf(name: string): Key {
  return hashKey(Buffer.from(name), PARTITIONS);
}

test('whatever node is asked, what was written through one is read through all, at the leader alone it is stored', async () => {
  const machine = SimMachine.first(new Prng(1));
  const members = await threeNodes(machine);
  const { scheduler } = machine;
  const names = Array.from({ length: 60 }, (_, i) => `key-${i}`);
  const writes = names.map((name, i) =>
    put(members[i % 3]!, name, String(i), i % 4 === 0 ? { condition: { absent: true } } : {}),
  );
  assert.deepEqual(new Set(await scheduler.run(Promise.all(writes))), new Set(['ok']));
  for (const member of members) {
    const values = await scheduler.run(Promise.all(names.map((name) => get(member, name))));
    assert.deepEqual(
      values,
      names.map((_, i) => String(i)),
    );
  }
  const stored = await scheduler.run(Promise.all(members.map(({ node }) => node.scan())));
  assert.ok(stored.every((keys) => keys.length > 0));
  assert.deepEqual(stored.flat().sort(), [...names].sort());
  assert.equal(
    await scheduler.run(put(members[1]!, 'key-0', 'x', { condition: { absent: true } })),
    'precondition_failed',
  );
});

test('a condition that no revision meets holds nowhere, whichever node is asked', async () => {
  const machine = SimMachine.first(new Prng(6));
  const members = await threeNodes(machine);
  const codes = members.map((member) => put(member, 'a', '1', { condition: { revisions: [] } }));
  assert.deepEqual(await machine.scheduler.run(Promise.all(codes)), Array(3).fill('precondition_failed'));
});

test('64 clients on three nodes that count one key up by its revision lose no step', async () => {
  const machine = SimMachine.first(new Prng(2));
  const members = await threeNodes(machine);
  let conflicts = 0;
  const countUp = async (member: Member): Promise<void> => {
    for (;;) {
      const version = await member.routed.get(keyOf('counter'), { at: 0 });
      const next = version === null ? 1 : Number(Buffer.from(version.value).toString()) + 1;
      const condition = version === null ? { absent: true as const } : { revisions: [version.revision] };
      const code = await put(member, 'counter', String(next), { condition });
      if (code === 'ok') return;
      assert.equal(code, 'precondition_failed');
      conflicts++;
    }
  };
  await machine.scheduler.run(Promise.all(Array.from({ length: 64 }, (_, i) => countUp(members[i % 3]!))));
  assert.equal(await machine.scheduler.run(get(members[0]!, 'counter')), '64');
  assert.ok(conflicts > 0);
});

test('a batch over all nodes is stored by each in its part and answered in order', async () => {
  const machine = SimMachine.first(new Prng(3));
  const members = await threeNodes(machine);
  const names = Array.from({ length: 40 }, (_, i) => `key-${i}`);
  await machine.scheduler.run(put(members[2]!, 'key-7', '0'));
  const results = await machine.scheduler.run(
    batch(
      members[0]!.routed,
      names.map((name, i) => (i % 8 === 7 ? deletionOf(PARTITIONS, name) : putOperation(PARTITIONS, name, '1'))),
    ),
  );
  assert.ok(results.every(({ error }) => error === null));
  assert.deepEqual(
    results.flatMap(({ deleted }, i) => (deleted ? [i] : [])),
    [7],
  );
});
