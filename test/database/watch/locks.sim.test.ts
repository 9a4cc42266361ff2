import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import type { WatchedEvent } from '../../../sim/checkers/watched.ts';
import { plantMutations } from '../../../src/base/mutations.ts';
import { keyRanges, StagedWatch } from '../../sim/cluster/staged-watch.ts';
import { put } from '../../../sim/writing.ts';
import { answered, TxnWorld } from '../transactions/txn-world.ts';

afterEach(() => plantMutations([]));

interface Told {
  /** What the watch of the locked keys told while the transaction was open, */
  readonly before: readonly string[];
  /** how far it said it was, less the revision of the first lock, */
  readonly ahead: number;
  /** and what it had told at the end. */
  readonly after: readonly string[];
  /** The lists of a watch that also has the key of the home. */
  readonly lists: readonly (readonly string[])[];
}

/** Watches keys that a transaction has locked while its home can't commit. */
async function watchLockedKeys(seed: number): Promise<Told> {
  const world = new TxnWorld(seed);
  await world.start();
  await world.scheduler.runFor(2_000);
  const { cluster } = world;
  const home = cluster.leaderOf(0)!;
  const others = [1, 2, 3, 4, 5, 6, 7].filter((partition) => cluster.leaderOf(partition) !== home).slice(0, 2);
  const [first, free] = world.keysOf(others[0]!, 2) as [string, string];
  const [homeKey, second] = [world.keysOf(0, 1)[0]!, world.keysOf(others[1]!, 1)[0]!];
  const node = cluster.leaderOf(others[0]!)!;
  const watch = await world.run(StagedWatch.open(node, { ranges: keyRanges(first, second, free) }));
  const whole = await world.run(StagedWatch.open(node, { ranges: keyRanges(homeKey, first, second) }));

  const { host } = home.running!.node;
  host.fenceCommits(host.groups[0]!, host.groups[0]!.raft.latestTimestamp);
  const txn = world.txn(home, { put: { [homeKey]: 'new', [first]: 'new', [second]: 'new' } });
  const { records } = node.running!.node.transactions;
  const locks = (): number[] =>
    others.flatMap((partition) => [...records.of(partition).intents.values].map(({ revision }) => revision));
  await world.until('both keys are locked', () => locks().length === 2);
  const firstLock = Math.min(...locks());
  assert.equal((await world.run(put(world.serviceOf(node), free, '"free"'))).code, 'ok');
  await world.scheduler.runFor(1_200);
  const [before, ahead] = [watch.events, watch.told - firstLock];

  host.fenceCommits(host.groups[0]!, Infinity);
  const { revision } = answered(await world.run(txn));
  await world.settle();
  await world.scheduler.runFor(1_000);
  for (const { key, revision: own } of whole.events) assert.equal(own, revision, key);
  cluster.stopAll();
  const names = new Map(Object.entries({ [homeKey]: 'home', [first]: 'first', [second]: 'second', [free]: 'free' }));
  const namesOf = (events: readonly WatchedEvent[]): string[] => events.map(({ key }) => names.get(key)!).sort();
  return { before: namesOf(before), ahead, after: namesOf(watch.events), lists: whole.lists.map(namesOf) };
}

test('Rule watches-stop-at-locks: a watch waits for an open transaction, then delivers all of its keys at one revision', async () => {
  const { before, ahead, after, lists } = await watchLockedKeys(1);
  assert.deepEqual(before, []);
  assert.ok(ahead < 0, `it says that it is ${ahead} behind the lock`);
  assert.deepEqual(after, ['first', 'free', 'second']);
  assert.deepEqual(lists, [['first', 'home', 'second']]);
  plantMutations(['watch-passes-lock']);
  const wrong = await watchLockedKeys(1);
  assert.deepEqual(wrong.before, ['free']);
  assert.deepEqual(wrong.after, ['free'], 'otherwise it misses the transaction');
});
