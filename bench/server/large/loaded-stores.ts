// Loading a large store takes minutes. So the rows `large-*` share their stores, and each store is
// loaded when the first row needs it.
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { compiled } from '../../runner/c-program.ts';
import { settle, startCairn, type CairnNode } from '../../runner/cairn-node.ts';
import { Etcd } from '../../runner/etcd.ts';
import { startMongo } from '../../runner/mongodb.ts';
import type { Bench } from '../../runner/row.ts';
import { shuffledIds } from './documents.ts';
import { CACHE_MB, CACHE_FLAGS, cairnStore, etcdStore, LARGE_BATCHES, load, mongoStore } from './stores.ts';
import type { Batching, Store } from './stores.ts';

/** A transaction of etcd has at most 128 operations, and Cairn gets the same batches. */
const COMPARED_BATCHES: Batching = { keysPerBatch: 100, connections: 16 };
const IDLE_CORES = 0.2;
const IDLE_POLL_MS = 250;
const MAX_IDLE_WAIT_MS = 30_000;

export interface LoadedStore extends Store {
  readonly keys: number;
  readonly loadedPerSecond: number;
  readonly lastTenthPerSecond: number;
}

interface LoadedCairn extends LoadedStore {
  readonly node: CairnNode;
  readonly folder: string;
}

interface LoadedEtcd extends LoadedStore {
  readonly etcd: Etcd;
}

export const largeCairn = shared((bench) => loadCairn(bench, 'large', largeKeys(bench)));

/** The same kind of data, but little enough to stay in memory. */
export const smallCairn = shared((bench) => loadCairn(bench, 'small', bench.quick ? 2000 : 100_000));

export const largeEtcd = shared(async (bench): Promise<LoadedEtcd> => {
  const etcd = await Etcd.start(bench.folder, 1);
  return { ...(await fill(bench, etcdStore(etcd), largeKeys(bench), COMPARED_BATCHES)), etcd };
});

/** For a row that reads. The restart frees the read buffer, which the load or an earlier row may have enlarged. */
export async function restartedEtcd(bench: Bench): Promise<LoadedStore> {
  const loaded = await largeEtcd(bench);
  await loaded.etcd.restart();
  return loaded;
}

/** To save time, MongoDB is loaded with its default cache. Its rate of loading is therefore not comparable. */
export const largeMongo = shared(async (bench): Promise<LoadedStore> => {
  const loading = await startMongo(bench.folder);
  const loaded = await fill(bench, mongoStore(loading), largeKeys(bench), LARGE_BATCHES);
  await loading.database.admin().command({ fsync: 1 });
  await loading.stop();
  return { ...loaded, ...mongoStore(await startMongo(bench.folder, [`--wiredTigerCacheSizeGB=${CACHE_MB / 1024}`])) };
});

/** A store's garbage collection or compaction may outlast its round, and would slow down the next store. */
export async function untilIdle(stores: readonly LoadedStore[]): Promise<void> {
  const cpuMs = (): number => stores.reduce((sum, { target }) => sum + target.cpuMs(), 0);
  for (let waitedMs = 0; waitedMs < MAX_IDLE_WAIT_MS; waitedMs += IDLE_POLL_MS) {
    const before = cpuMs();
    await sleep(IDLE_POLL_MS);
    // Without /proc, CPU times are NaN.
    const isBusy = cpuMs() - before > IDLE_CORES * IDLE_POLL_MS;
    if (!isBusy) return;
  }
}

function largeKeys({ keys, quick }: Bench): number {
  return keys ?? (quick ? 20_000 : 3_000_000);
}

async function loadCairn(bench: Bench, name: string, keys: number): Promise<LoadedCairn> {
  const folder = path.join(bench.folder, name);
  const node = await startCairn(folder, CACHE_FLAGS);
  const loaded = await fill(bench, cairnStore(node), keys, COMPARED_BATCHES);
  await settle(node);
  return { ...loaded, node, folder };
}

async function fill({ say }: Bench, store: Store, keys: number, batching: Batching): Promise<LoadedStore> {
  const ids = shuffledIds(keys);
  const split = Math.round(0.9 * keys);
  const first = await load(store, ids.subarray(0, split), batching);
  const last = await load(store, ids.subarray(split), batching);
  const seconds = split / first.keysPerSecond + (keys - split) / last.keysPerSecond;
  const retries = first.retries + last.retries;
  say(
    `${store.name} has loaded ${keys.toLocaleString('en')} keys in ${Math.round(seconds)} s, with ${retries} retries`,
  );
  return { ...store, keys, loadedPerSecond: keys / seconds, lastTenthPerSecond: last.keysPerSecond };
}

/** The rows of a group have the same folder. */
function shared<T>(start: (bench: Bench) => Promise<T>): (bench: Bench) => Promise<T> {
  const byFolder = new Map<string, Promise<T>>();
  return (bench) => {
    compiled('replay');
    const started = byFolder.get(bench.folder) ?? start(bench);
    byFolder.set(bench.folder, started);
    return started;
  };
}
