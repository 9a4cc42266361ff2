import { Prng } from '../../../sim/prng.ts';
import { RandomRequests } from './random-requests.ts';
import { ALL_KEYS, type StorePair } from './store-pair.ts';
import { WatchPair } from './watch-pair.ts';

const STEPS = 400;
const MAX_WATCHERS_PER_STREAM = 2;

/** Makes the calls of one seed. Resolves with the number of watch events that were compared. */
export async function runSeed(stores: StorePair, seed: number): Promise<number> {
  const prng = new Prng(seed);
  const random = new RandomRequests(prng, stores.revisions);
  const streams = stores.nodes.map((_, node) => new WatchPair(stores, node, random.keys));

  const compareEvents = async (): Promise<void> => {
    for (const stream of streams) await stream.catchUp();
  };
  const range = async (): Promise<void> => {
    const [request, node] = [random.range(), prng.below(stores.nodes.length)];
    // A linearizable read brings the node up to date, so that the serializable read has only one correct result.
    if (request.serializable) await stores.call('Range', { ...ALL_KEYS, countOnly: true }, node);
    await stores.call('Range', request, node);
  };
  const watch = async (): Promise<void> => {
    const stream = prng.pick(streams);
    if (stream.watchers.size === MAX_WATCHERS_PER_STREAM) await stream.cancel(prng.pick([...stream.watchers.keys()]));
    await stream.create(random.watch());
  };
  const compact = async (): Promise<void> => {
    // Difference "a slow watcher".
    await compareEvents();
    await stores.compact(random.revision());
  };
  const weighted: readonly (readonly [number, () => Promise<unknown>])[] = [
    [24, range],
    [24, () => stores.call('Put', random.put())],
    [4, () => stores.call('DeleteRange', random.deleteRange())],
    [28, () => stores.call('Txn', random.txn())],
    [1, compact],
    [6, watch],
    [6, () => stores.call('LeaseGrant', random.grant())],
    [2, () => stores.call('LeaseRevoke', { ID: random.lease() })],
    [1, () => stores.call('LeaseKeepAlive', { ID: random.lease() })],
    [3, () => stores.call('LeaseTimeToLive', { ID: random.lease(), keys: prng.chance(0.8) })],
    [1, () => stores.call('LeaseLeases', {})],
  ];
  const steps = weighted.flatMap(([weight, step]) => Array.from({ length: weight }, () => step));

  try {
    for (let i = 0; i < STEPS; i++) await prng.pick(steps)();
    await compareEvents();
    await stores.call('Range', ALL_KEYS);
    return streams.reduce((sum, { comparedEvents }) => sum + comparedEvents, 0);
  } finally {
    for (const stream of streams) stream.close();
  }
}
