import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { REVISIONS_PER_MS } from '../../../../src/base/times.ts';
import type { Host } from '../../../../sim/cluster/host.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import { plantMutations } from '../../../../src/base/mutations.ts';
import { watchFailpoints } from '../../../../src/base/failpoints.ts';
import { RETRIES } from '../../../../src/storage/lsm/row-key.ts';
import type { Answer, Command, KeyedCall, Outcome } from '../../../../src/database/commands/command.ts';
import { systemKey } from '../../../../src/database/commands/key.ts';
import { reservationPartitionOf } from '../../../../src/database/writes/idempotency/row-placement.ts';
import { withRetry } from '../../../../src/database/writes/idempotency/idempotency-keys.ts';
import { Step, type Evaluation } from '../../../../src/database/writes/step.ts';
import { PARTITIONS, txnOf, TxnWorld } from '../../transactions/txn-world.ts';
import { deletionOf, putOf, write, type PutOptions } from '../../../../sim/writing.ts';

const DAY_MS = 24 * 3_600_000;

afterEach(() => {
  watchFailpoints(null);
  plantMutations([]);
});

const once = (command: Command, name = 'k1'): Command => withRetry(command, name);
const putting = (key: string, value: string, options: PutOptions = {}): Command =>
  putOf(PARTITIONS, key, JSON.stringify(value), options);

async function started(seed: number, nodes: 1 | 3 = 3): Promise<{ readonly world: TxnWorld; readonly node: Host }> {
  const world = new TxnWorld(seed, nodes);
  await world.start();
  return { world, node: world.nodes[0]! };
}

function codeOf(outcome: Outcome): string {
  return outcome instanceof CairnError ? outcome.code : 'ok';
}

test('Rule retries-meet-their-record: a write that is sent again gets the same answer from any node, and takes effect once', async () => {
  const { world, node } = await started(1);
  const send = (command: Command, to = node): Promise<Outcome> => world.run(write(world.serviceOf(to), command));
  const [first, again] = await world.run(
    Promise.all([1, 2].map(() => write(world.serviceOf(node), once(putting('a', 'first'))))),
  );
  assert.deepEqual(first, again, 'also while the first one is under way');
  await send(putting('a', 'second'));
  for (const other of world.nodes) assert.deepEqual(await send(once(putting('a', 'first')), other), first);
  assert.equal(await world.run(world.get(node, 'a')), 'second');
  world.cluster.stopAll();
});

test('what was refused is refused again, although it could succeed by now', async () => {
  const { world, node } = await started(2);
  const send = (command: Command): Promise<Outcome> => world.run(write(world.serviceOf(node), command));
  const absent = once(putting('a', 'new', { condition: { exists: true } }));
  assert.equal(codeOf(await send(absent)), 'precondition_failed');
  await send(putting('a', 'there'));
  assert.equal(codeOf(await send(absent)), 'precondition_failed');
  const nothing = once({ ...deletionOf(PARTITIONS, 'b') }, 'k2');
  assert.equal(((await send(nothing)) as { deleted: boolean }).deleted, false);
  await send(putting('b', 'there'));
  assert.equal(((await send(nothing)) as { deleted: boolean }).deleted, false);
  assert.equal(await world.run(world.get(node, 'b')), 'there');
  world.cluster.stopAll();
});

test('a key that was used for another request is refused', async () => {
  const { world, node } = await started(3);
  const send = (command: Command): Promise<Outcome> => world.run(write(world.serviceOf(node), command));
  assert.equal(codeOf(await send(once(putting('a', '1')))), 'ok');
  assert.equal(codeOf(await send(once(putting('a', '2')))), 'idempotency_key_reused');
  assert.equal(codeOf(await send(once(putting('a', '1', { ttlSeconds: 5 })))), 'idempotency_key_reused');
  assert.equal(codeOf(await send(once(putting('a', '2'), 'k2'))), 'ok');
  world.cluster.stopAll();
});

test('Rule retries-meet-their-record: after a failover the next leader gives the recorded answer, for a transaction over several partitions too', async () => {
  const { world, node } = await started(4);
  const keys = world.keysApart(3);
  const txn = once(txnOf({ get: keys, put: Object.fromEntries(keys.map((key) => [key, 1])) }));
  const put = once(putting(keys[0]!, 'put'), 'k2');
  const [first, second] = [
    await world.run(write(world.serviceOf(node), txn)),
    await world.run(write(world.serviceOf(node), put)),
  ];
  assert.equal(codeOf(first), 'ok');
  const leader = world.cluster.leaderOf(0)!;
  world.cluster.kill(leader, 'power-loss');
  await world.until('another node leads', () => world.cluster.isWhole);
  const other = world.nodes.find(({ running }) => running !== null)!;
  assert.deepEqual(await world.run(write(world.serviceOf(other), txn)), first);
  assert.deepEqual(await world.run(write(world.serviceOf(other), put)), second);
  assert.equal(await world.run(world.get(other, keys[0]!)), 'put');
  world.cluster.stopAll();
});

function revisionsOf(outcome: Outcome): unknown[] {
  return outcome instanceof CairnError ? [outcome.code] : outcome.results!.map((result) => (result as Answer).revision);
}

test('a batch that is sent again takes effect once in each partition', async () => {
  const { world, node } = await started(5);
  const keys = world.keysApart(4);
  const operations = keys.map((key) => putOf(PARTITIONS, key, '1') as never);
  const batch = once({ kind: 'batch', operations });
  const first = await world.run(write(world.serviceOf(node), batch));
  await world.run(write(world.serviceOf(node), putting(keys[1]!, 'later')));
  const again = await world.run(write(world.serviceOf(world.nodes[1]!), batch));
  assert.deepEqual(revisionsOf(again), revisionsOf(first));
  assert.equal(await world.run(world.get(node, keys[1]!)), 'later');
  world.cluster.stopAll();
});

test('a transaction that names its keys in another order is noticed', async () => {
  const { world, node } = await started(7);
  const [a, b] = world.keysApart(2) as [string, string];
  const send = (put: Record<string, number>): Promise<Outcome> =>
    world.run(write(world.serviceOf(node), once(txnOf({ put }))));
  assert.equal(codeOf(await send({ [a]: 1, [b]: 1 })), 'ok');
  assert.equal(codeOf(await send({ [b]: 1, [a]: 1 })), 'idempotency_key_reused');
  world.cluster.stopAll();
});

test('Rule one-request-for-a-key: transactions and batches with other keys are refused, on any node and after a failover', async () => {
  const { world, node } = await started(8);
  const [first, ...others] = world.keysApart(4) as [string, ...string[]];
  const send = (command: Command, to: Host): Promise<Outcome> => world.run(write(world.serviceOf(to), once(command)));
  const answer = await send(txnOf({ put: { [first]: 1 } }), node);
  assert.equal(codeOf(answer), 'ok');
  for (const lost of world.nodes) {
    world.cluster.kill(lost, 'power-loss');
    await world.until('other nodes lead', () => world.cluster.isWhole);
    for (const to of world.nodes.filter((each) => each !== lost)) {
      for (const key of others) {
        const batch: Command = { kind: 'batch', operations: [putOf(PARTITIONS, key, '1')] };
        assert.equal(codeOf(await send(txnOf({ put: { [key]: 1 } }), to)), 'idempotency_key_reused');
        assert.equal(codeOf(await send(batch, to)), 'idempotency_key_reused');
        assert.equal(await world.run(world.get(to, key)), null);
      }
      assert.deepEqual(await send(txnOf({ put: { [first]: 1 } }), to), answer);
    }
    await world.run(world.cluster.start(lost));
  }
  world.cluster.stopAll();
});

test('Rule one-request-for-a-key: of different transactions that come at once, one is executed', async () => {
  const { world } = await started(9);
  const sending = world
    .keysApart(3)
    .map((key, i) => write(world.serviceOf(world.nodes[i]!), once(txnOf({ put: { [key]: 1 } }))));
  const codes = (await world.run(Promise.all(sending))).map(codeOf);
  assert.deepEqual(codes.toSorted(), ['idempotency_key_reused', 'idempotency_key_reused', 'ok']);
  world.cluster.stopAll();
});

/** Requests of each kind that store a value under the key, or delete it. */
function requestsFor(key: string): Command[] {
  const put = putOf(PARTITIONS, key, '1');
  return [
    put,
    { kind: 'patch', format: 'merge', key: put.key, patch: put.value, expiry: null, condition: null },
    deletionOf(PARTITIONS, key),
    { kind: 'batch', operations: [put] },
    txnOf({ put: { [key]: 1 } }),
  ];
}

/** An idempotency key whose reservation is in the partition. */
function nameIn(partition: number, begin = 'k'): string {
  for (let i = 0; ; i++) {
    const { rowKey } = once(putting('a', ''), `${begin}-${i}`).retry as KeyedCall;
    if (reservationPartitionOf(rowKey.hash, { partitionCount: PARTITIONS }) === partition) return `${begin}-${i}`;
  }
}

for (const nodes of [1, 3] as const) {
  test(`Rule one-request-for-a-key: on ${nodes} nodes, one of two requests of any kinds is executed`, async () => {
    const { world, node } = await started(12, nodes);
    const [a, b] = world.keysApart(2) as [string, string];
    const other = world.nodes.at(-1)!;
    let count = 0;
    // The reservation is in the partition of the first request, of the second, or of neither.
    for (const partition of [0, 1, 2]) {
      for (const first of requestsFor(a)) {
        for (const second of requestsFor(b)) {
          const send = (command: Command, name: string, to: Host): Promise<Outcome> =>
            write(world.serviceOf(to), once(command, name));
          const [inTurn, atOnce] = [nameIn(partition, `a${count++}`), nameIn(partition, `b${count}`)];
          const answer = await world.run(send(first, inTurn, node));
          assert.equal(codeOf(answer), 'ok');
          assert.equal(codeOf(await world.run(send(second, inTurn, other))), 'idempotency_key_reused');
          assert.deepEqual(await world.run(send(first, inTurn, node)), answer);
          const both = await world.run(Promise.all([send(first, atOnce, node), send(second, atOnce, other)]));
          assert.deepEqual(both.map(codeOf).toSorted(), ['idempotency_key_reused', 'ok']);
        }
      }
    }
    world.cluster.stopAll();
  });
}

test('Rule one-request-for-a-key: on a node alone a reservation precedes its write in one record of the log', async (t) => {
  const { world, node } = await started(13, 1);
  const [key] = world.keysApart(1) as [string];
  const { log, host } = node.running!.node;
  const reserved = t.mock.method(log, 'reserveEntry');
  const service = world.serviceOf(node);
  const sealed = log.statistics.records;
  // The first write schedules the partition of the second before that of the reservation.
  await world.run(Promise.all([write(service, putting(key, '1')), write(service, once(putting(key, '2'), nameIn(1)))]));
  const groupIds = (...partitions: number[]): number[] => partitions.map((each) => host.groups[each]!.groupId);
  const written = (): number[] => reserved.mock.calls.map((call) => call.arguments[0]);
  assert.deepEqual(written(), groupIds(1, 0, 0));
  assert.equal(log.statistics.records, sealed + 1);
  reserved.mock.resetCalls();
  await world.run(write(service, once(putting(key, '3'), nameIn(0))));
  assert.deepEqual(written(), groupIds(0), 'a claim in the partition of the write shares its entry');
  world.cluster.stopAll();
});

test('writes that an earlier version stored without reservations keep their answers', async () => {
  const { world, node } = await started(14);
  const [a, b, c] = world.keysApart(3) as [string, string, string];
  const send = (key: string, value: string): Promise<Outcome> =>
    world.run(write(world.serviceOf(node), once(putting(key, value), nameIn(5))));
  plantMutations(['idempotency-write-unclaimed']);
  const answers = [await send(a, '1'), await send(b, '1')];
  assert.deepEqual(answers.map(codeOf), ['ok', 'ok']);
  plantMutations([]);
  assert.equal(codeOf(await send(a, 'this one claims the key')), 'idempotency_key_reused');
  assert.deepEqual([await send(a, '1'), await send(b, '1')], answers);
  assert.equal(codeOf(await send(c, '1')), 'idempotency_key_reused');
  world.cluster.stopAll();
});

test('reservations do not count among the 64 million records of each partition, and have a limit of their own', async () => {
  const { world, node } = await started(15, 1);
  const setCount = (partition: number, prefix: string, count: number): Promise<Outcome> => {
    class SetCount extends Step {
      evaluate({ revision, rows }: Evaluation): Outcome {
        const hour = Math.floor(revision / REVISIONS_PER_MS / 3_600_000);
        rows.put(RETRIES, systemKey(Buffer.from(`${prefix}${hour}`)), Buffer.from(String(count)), 0, '');
        return { revision };
      }
    }
    return world.run(node.running!.node.writer.execute(partition, new SetCount()));
  };
  await setCount(0, 'count/', 64_000_000 - 1);
  await setCount(2, 'claims/', 128_000_000);
  const [nearlyFull, other] = world.keysApart(2) as [string, string];
  let count = 0;
  const send = async (key: string, claimed: number): Promise<string> =>
    codeOf(await world.run(write(world.serviceOf(node), once(putting(key, '1'), nameIn(claimed, `n${count++}`)))));
  assert.deepEqual([await send(other, 0), await send(other, 0), await send(nearlyFull, 0)], ['ok', 'ok', 'ok']);
  assert.deepEqual([await send(nearlyFull, 1), await send(other, 0)], ['overloaded', 'ok']);
  assert.equal(await send(other, 2), 'overloaded');
  world.cluster.stopAll();
});

test('a reservation that is lost with its leader is sent to the next one', async () => {
  const { world, node } = await started(11);
  const [key] = world.keysApart(1) as [string];
  const leadersOf = (name: string): (Host | undefined)[] =>
    [0, (once(putting(key, ''), name).retry as KeyedCall).rowKey.hash % PARTITIONS].map((each) =>
      world.cluster.leaderOf(each),
    );
  const name = Array.from({ length: 99 }, (_, i) => `k${i}`).find((each) => new Set(leadersOf(each)).size === 2)!;
  const [home, claimed] = leadersOf(name) as [Host, Host];
  const txn = once(txnOf({ put: { [key]: 1 } }), name);
  const first = await world.run(write(world.serviceOf(node), txn));
  const again = write(world.serviceOf(home), txn);
  await world.scheduler.runFor(0.05);
  world.cluster.kill(claimed, 'power-loss');
  assert.deepEqual(await world.run(again), first);
  world.cluster.stopAll();
});

test('invalid requests and an empty batch do not use up their key', async () => {
  const { world, node } = await started(10);
  const send = (command: Command): Promise<Outcome> => world.run(write(world.serviceOf(node), once(command)));
  const tooMany = Object.fromEntries(Array.from({ length: 1001 }, (_, i) => [`k${i}`, i]));
  assert.equal(codeOf(await send(txnOf({ put: tooMany }))), 'too_large');
  assert.equal(codeOf(await send(putting('a', 'x'.repeat(2 << 20)))), 'too_large');
  assert.equal(codeOf(await send({ kind: 'batch', operations: [] })), 'ok');
  assert.equal(codeOf(await send(txnOf({ put: { a: 1 } }))), 'ok');
  world.cluster.stopAll();
});

test('after a day a key is new again', async () => {
  const { world, node } = await started(6);
  const send = (command: Command): Promise<Outcome> => world.run(write(world.serviceOf(node), command));
  const first = await send(once(putting('a', '1')));
  for (const { machine } of world.nodes) machine.clock.jumpWall(DAY_MS + 1000);
  world.cluster.clocks.look();
  await world.scheduler.runFor(100);
  assert.notDeepEqual(await send(once(putting('a', '1'))), first);
  world.cluster.stopAll();
});

test('a name that is no header value is refused before anything is sent', () => {
  for (const name of ['a\n', 'é', ' a', 'x'.repeat(256)]) {
    assert.throws(() => once(putting('a', '1'), name), { code: 'invalid_request' });
  }
});

test('a write that comes again is answered at once, also while a transaction has its key', async () => {
  const { world, node } = await started(20);
  const [home, other] = world.keysApart(2) as [string, string];
  const first = await world.run(write(world.serviceOf(node), once(putting(other, 'old'), nameIn(1))));
  const order: string[] = [];
  let again: Promise<Outcome> | null = null;
  watchFailpoints({
    takes: () => false,
    passed: (place) => {
      if (place === 'txn-committed') order.push('txn');
      if (place !== 'txn-locked' || again !== null) return;
      again = write(world.serviceOf(node), once(putting(other, 'old'), nameIn(1)));
      void again.then(() => order.push('put'));
    },
  });
  await world.run(world.txn(node, { put: { [home]: 1, [other]: 2 } }));
  assert.deepEqual(await world.run(again!), first);
  assert.deepEqual(order, ['put', 'txn']);
  world.cluster.stopAll();
});
