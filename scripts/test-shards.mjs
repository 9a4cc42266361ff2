// All slow tests together take too long for one job, so they are divided into shards. A file's shard depends only on
// its path. The tests that best protect durability, consensus and upgrades are in every shard.
import { createHash } from 'node:crypto';

export const SHARD_COUNT = 4;

/** This byte of the hash gives shards of similar size, and leaves room in shard 1 for the install tests. */
const HASH_BYTE = 21;

/** The beginnings of paths below test/. */
export const IN_EVERY_SHARD = [
  // Real processes that are killed, cut off, or given a failing disk.
  'chaos/chaos.',
  'integration/cluster-bootstrap.',
  'integration/cluster-kill.',
  'integration/cluster-members.',
  'integration/corruption.',
  'integration/disk-full.',
  'integration/kill.',
  'integration/log-failure.',
  // Crashes and damage on a simulated disk.
  'server/salvage/',
  'sim/engine-crash.',
  'sim/node-crash.',
  'sim/snapshot-crash.',
  'storage/engine/damage/',
  'storage/engine/engine-crash.',
  'storage/engine/engine-model.',
  'storage/engine/manifest.',
  'storage/log/',
  'streams/backup/backup-run.',
  // Consensus and transactions on a simulated network.
  'database/transactions/',
  'replication/groups/',
  'replication/raft/random-cluster.',
  'sim/cluster/damaged-log.',
  'sim/cluster/leader-change.',
  'sim/cluster/power-cut.',
  'sim/cluster/run.',
  'sim/cluster/snapshot-install.',
  // The data and the nodes of earlier releases.
  'server/node/format-1/',
  'sim/cluster/cluster-version.',
  'sim/cluster/upgrade-data.',
  'sim/cluster/upgrading.',
  'upgrade/',
];

/** `file` is a path from the root, such as `test/base/fifo.test.ts`. `shard` is a result of `parseShard`. */
export function isInShard(file, shard) {
  if (shard === 'all' || IN_EVERY_SHARD.some((start) => file.startsWith(`test/${start}`))) return true;
  return (createHash('sha256').update(file).digest()[HASH_BYTE] % SHARD_COUNT) + 1 === shard;
}

/** Returns 'all', the number of a shard, or null for any other text. */
export function parseShard(text) {
  if (text === 'all') return text;
  return /^[1-9]\d*$/.test(text) && Number(text) <= SHARD_COUNT ? Number(text) : null;
}
