import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import { plantMutations } from '../../../../src/base/mutations.ts';
import { ReplicaScan } from '../../../../src/database/reads/replica-reads/replica-scan.ts';
import { ReplicaSource } from '../../../../src/database/reads/replica-reads/replica-source.ts';
import type { PartRange } from '../../../../src/encoding/codec/part-protocol.ts';
import type { WantedKey } from '../../../../src/database/reads/replica-reads/replica-reads.ts';
import { collectItems, countItems } from '../../../../src/database/reads/scan-items.ts';
import { ALL_KEYS, holdersOf, keyOf, PARTITIONS, ReplicaWorld } from './replica-world.ts';

afterEach(() => plantMutations([]));

function open(world: ReplicaWorld, reverse = false, options: Partial<PartRange> = {}): ReplicaSource {
  const range = { startKey: new Uint8Array(0), endKey: null, reverse, keysOnly: false, ...options };
  return new ReplicaSource(world.reads, world.instant, PARTITIONS, range);
}

/** Key and revision of each item. */
async function readAll(world: ReplicaWorld, source = open(world)): Promise<string[]> {
  const found: string[] = [];
  while (!source.done) {
    const items = await world.run(collectItems(source, 7, 1 << 20));
    found.push(...items.map(({ key, revision }) => `${Buffer.from(key).toString()}@${revision}`));
  }
  source.close();
  return found;
}

/** The node answers no request from its `nth` on. */
function dies(world: ReplicaWorld, dead: string, nth: number): void {
  let left = nth;
  world.onAsked = ({ nodeId }) => {
    if (nodeId === dead && --left <= 0) throw new CairnError('unavailable', `${dead} is gone`);
  };
}

test('few nodes are asked, each for its partitions together, with the index that each must have applied', async () => {
  const world = new ReplicaWorld();
  assert.deepEqual(await readAll(world), ALL_KEYS);
  assert.deepEqual(
    world.asked.slice(0, 2).map(({ nodeId, partitions, indexes }) => [nodeId, partitions, indexes]),
    [
      ['n1', [0, 2, 3, 5], [10, 12, 13, 15]],
      ['n2', [1, 4], [11, 14]],
    ],
  );
  assert.ok(world.asked.every(({ nodeId, maxBytes }) => nodeId !== 'n3' && maxBytes <= 40));
});

for (const reverse of [false, true]) {
  const order = reverse ? 'backward' : 'forward';
  test(`Rule reads-are-linearizable: when a node dies in the middle of a scan the rest comes from others, as if nothing had been (${order})`, async () => {
    const expected = reverse ? ALL_KEYS.toReversed() : ALL_KEYS;
    for (const dead of ['n2', 'n3']) {
      for (let nth = 1; nth < 8; nth++) {
        const world = new ReplicaWorld();
        dies(world, dead, nth);
        assert.deepEqual(await readAll(world, open(world, reverse)), expected, `${dead} dies at request ${nth}`);
      }
    }
  });
}

test('keys are counted on the nodes that have them, each once, also when a node dies in between', async () => {
  for (let nth = 1; nth < 5; nth++) {
    const world = new ReplicaWorld();
    dies(world, 'n2', nth);
    const source = open(world, false, { keysOnly: true, countOnly: true });
    let keys = 0;
    while (!source.done) for (const { count = 1 } of await world.run(countItems(source))) keys += count;
    assert.equal(keys, ALL_KEYS.length, `n2 dies at request ${nth}`);
  }
});

test('the first page of a count over several nodes leaves out no key before its last one', async () => {
  const world = new ReplicaWorld();
  const source = open(world, false, { keysOnly: true, countOnly: true });
  const scan = new ReplicaScan({ ...world.instant, release: () => undefined }, source);
  await world.run(scan.begin(1));
  const [page] = await world.run(countItems(scan));
  assert.equal(page!.count, ALL_KEYS.length);
});

test('planted bugs of a take-over show', async () => {
  for (const mutation of ['server-part-rest-lost', 'server-part-at-another-instant'] as const) {
    plantMutations([mutation]);
    const world = new ReplicaWorld();
    dies(world, 'n2', 2);
    assert.notDeepEqual(await readAll(world), ALL_KEYS, mutation);
  }
});

test('a scan waits for a partition that nobody can show, looks for leaders, and says so when its time is over', async () => {
  const world = new ReplicaWorld();
  const startedMs = world.scheduler.nowMs;
  world.onAsked = ({ partitions }) => {
    if (partitions.includes(4) && world.scheduler.nowMs < startedMs + 500) throw new CairnError('not_leader', 'moved');
  };
  assert.deepEqual(await readAll(world), ALL_KEYS);
  assert.ok(world.news > 0);
  world.onAsked = () => {
    throw new CairnError('unavailable', 'not connected');
  };
  await assert.rejects(readAll(world), { code: 'unavailable', message: /not connected/ });
});

test('a revision that one holder has lost is read from another one; when all have it is gone', async () => {
  const world = new ReplicaWorld();
  const gone = new CairnError('history_gone', 'too old', { extra: { minRevision: 1500 } });
  world.onAsked = ({ nodeId }) => {
    if (nodeId === 'n2') throw gone;
  };
  assert.deepEqual(await readAll(world), ALL_KEYS);
  world.onAsked = () => {
    throw gone;
  };
  const startedMs = world.scheduler.nowMs;
  await assert.rejects(readAll(world), { code: 'history_gone' });
  assert.ok(world.scheduler.nowMs - startedMs < 100, 'nobody waits for what does not come back');
});

test('keys of several partitions are asked for in as many requests as they need, also when a node fails in between', async () => {
  const world = new ReplicaWorld();
  dies(world, 'n2', 2);
  const wanted = Array.from({ length: 30 }, (_, i): WantedKey => {
    return { key: keyOf(i), partition: i % PARTITIONS.length, found: null };
  });
  await world.run(world.reads.get(world.instant, wanted));
  assert.ok(wanted.every(({ found }) => found?.revision === 1));
  const { read } = world.asked[0]!;
  assert.ok('keys' in read && read.keys.length === 10);
  assert.ok(
    world.asked.every(({ nodeId, partitions }) => partitions.every((each) => holdersOf(each).includes(nodeId))),
  );
});
