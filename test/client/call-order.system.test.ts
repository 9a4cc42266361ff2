// The order between a call that has several steps and the writes of the same client that are not awaited.
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test, type TestContext } from 'node:test';
import { CairnClient } from '../../src/client/index.ts';
import { Cluster } from '../integration/cluster-processes.ts';

/** More writes than a connection sends at once. */
const FULL_WINDOW = 2500;
const COUNT = 30;

const directory = await mkdtemp(join(tmpdir(), 'cairn-order-'));
const single = await Cluster.start(join(directory, 'single'), { members: ['n1'], partitions: 1, memtableSizeMb: 16 });
const three = await Cluster.start(join(directory, 'three'), { partitions: 4, memtableSizeMb: 16 });
await Promise.all([single.whole(), three.whole()]);
after(async () => {
  await Promise.all([single.stopAll(), three.stopAll()]);
  await rm(directory, { recursive: true });
});

const STATES = ['before the first connection', 'on an idle connection', 'with a full window'] as const;
type State = (typeof STATES)[number];

const series = <T>(length: number, make: (i: number) => T): T[] => Array.from({ length }, (_, i) => make(i));
let prefixCount = 0;

function clientOf(t: TestContext, cluster: Cluster, routing: boolean): CairnClient {
  const client = new CairnClient({ endpoints: [cluster.endpoint('n1')], routing, deadlineMs: 60_000 });
  t.after(() => client.close());
  return client;
}

/** `fill` begins the writes that the state needs. */
async function stage(t: TestContext, cluster: Cluster, routing: boolean, state: State) {
  const client = clientOf(t, cluster, routing);
  if (state !== 'before the first connection') for (let i = 0; i < 40; i++) await client.put(`warm:${i}`, i);
  const fill = () => series(state === 'with a full window' ? FULL_WINDOW : 0, (i) => client.put(`bulk:${i}`, i));
  return { client, other: clientOf(t, cluster, false), prefix: `p${prefixCount++}:`, fill };
}

/** Writes 6 keys with each index, in every way. */
function writeAll(client: CairnClient, prefix: string): Promise<unknown>[] {
  const value = { n: 1 };
  return series(COUNT, (i) => [
    client.put(`${prefix}put${i}`, value),
    client.patch(`${prefix}patch${i}`, value),
    client.increment(`${prefix}increment${i}`, { path: 'n' }),
    client.txn({ success: [{ put: `${prefix}txn${i}`, value }] }),
    client.batch([
      { put: `${prefix}other${i}`, value },
      { put: `${prefix}batch${i}`, value },
    ]),
  ]).flat();
}

for (const routing of [true, false]) {
  for (const state of STATES) {
    const when = `${state}, ${routing ? 'with' : 'without'} routing`;

    test(`deleteRange deletes exactly the writes that were called before it, ${when}`, async (t) => {
      for (const cluster of [single, three]) {
        const { client, other, prefix, fill } = await stage(t, cluster, routing, state);
        await other.put(`${prefix}old`, 0);
        const earlier = [...fill(), ...writeAll(client, `${prefix}earlier:`), client.put(`${prefix}both`, 1)];
        const deletion = client.deleteRange({ prefix });
        const later = [...writeAll(client, `${prefix}later:`), client.put(`${prefix}both`, 2)];
        const failed = client.txn({
          compare: [{ key: 'absent', exists: true }],
          success: [{ put: `${prefix}old`, value: 3 }],
        });
        await Promise.all([...earlier, deletion, ...later, failed]);
        const count = async (rest: string) => (await other.count({ prefix: prefix + rest })).count;
        assert.deepEqual([await count('old'), await count('earlier:'), await count('later:')], [0, 0, 6 * COUNT]);
        assert.equal((await deletion).deleted, 6 * COUNT + 1);
        assert.notEqual(await other.get(`${prefix}both`), null);
      }
    });

    test(`calls with several steps see awaited writes, and later calls see theirs, ${when}`, async (t) => {
      const { client, other, prefix, fill } = await stage(t, three, routing, state);
      await Promise.all(['a', 'b', 'c'].flatMap((name) => writeAll(other, `${prefix}${name}:`)));
      const filter = { n: 1 };
      const busy = fill();
      const [patched, deleted, seen] = await Promise.all([
        client.patchMany({ prefix: `${prefix}a:`, filter, patch: { n: 2 } }),
        client.deleteMany({ prefix: `${prefix}b:`, filter }),
        client.transaction(async (tx) => {
          let count = 0;
          for await (const { key } of tx.range({ prefix: `${prefix}c:` })) {
            tx.delete(key);
            count++;
          }
          return count;
        }),
      ]);
      assert.deepEqual([patched.changed, deleted.changed, seen], [6 * COUNT, 6 * COUNT, 6 * COUNT]);
      assert.equal((await client.count({ prefix, filter })).count, 0);
      await Promise.all(busy);
    });
  }
}

for (const state of STATES) {
  test(`on one connection, patchMany and deleteMany do not pass earlier puts, ${state}`, async (t) => {
    const { client, prefix, fill } = await stage(t, single, false, state);
    const earlier = [
      ...fill(),
      ...['a', 'b'].flatMap((name) => series(COUNT, (i) => client.put(`${prefix}${name}:${i}`, { n: 1 }))),
    ];
    const [patched, deleted] = await Promise.all([
      client.patchMany({ prefix: `${prefix}a:`, filter: { n: 1 }, patch: { n: 2 } }),
      client.deleteMany({ prefix: `${prefix}b:`, filter: { n: 1 } }),
      ...earlier,
    ]);
    assert.deepEqual([patched.changed, deleted.changed], [COUNT, COUNT]);
  });
}

test("deleteRange keeps another client's later write, while an earlier write waits in the client", async (t) => {
  const { client, other, prefix, fill } = await stage(t, single, false, 'with a full window');
  const earlier = [...fill(), ...fill(), ...fill(), client.put(`${prefix}earlier`, 1)];
  const deletion = client.deleteRange({ prefix });
  // This read follows the first page of the deletion on the same connection.
  await client.count({ prefix });
  await Promise.all([other.put(`${prefix}later`, 1), deletion, ...earlier]);
  assert.deepEqual(
    (await other.rangePage({ prefix })).items.map(({ key }) => key),
    [`${prefix}later`],
  );
});
