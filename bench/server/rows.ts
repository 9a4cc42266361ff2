import type { Row } from '../runner/row.js';
import { autocannon } from './autocannon.js';
import { backup } from './backup.js';
import { batch } from './batch.js';
import { besideWork } from './beside-work.js';
import { binaryGetRedis } from './binary-get.js';
import { binaryPut } from './binary-put.js';
import { clientBalance } from './client-balance.js';
import { clientCpu } from './client-cpu.js';
import { clusterCost } from './cluster-cost.js';
import { encryption } from './encryption.js';
import { engine } from './engine.js';
import { etcdCalls } from './etcd/calls.js';
import { etcdFirstPage } from './etcd/first-page.js';
import { etcdGrowth } from './etcd/growth.js';
import { kubernetes } from './etcd/kubernetes.js';
import { everydayCalls } from './everyday-calls.js';
import { valueSizes } from './value-sizes.js';
import { failover } from './failover.js';
import { feeds } from './feeds.js';
import { growingCluster } from './growing-cluster/growing-cluster.js';
import { importExport } from './import-export.js';
import { capacity } from './large/capacity.js';
import { largePartition } from './large/large-partition.js';
import { largeStore } from './large/large-store.js';
import { replicaMoves } from './large/replica-moves.js';
import { shortPrefix } from './large/short-prefix.js';
import { split } from './large/split.js';
import { lastingLoad } from './lasting-load.js';
import { longScans } from './long-scans.js';
import { edgeRows } from './mirrors/edge.js';
import { standbyRows } from './mirrors/standby.js';
import { nodeHttpGet } from './node-http-get.js';
import { fewerPartitions } from './partitions.js';
import { infer, predict } from './plugins/models.js';
import { pluginRoute } from './plugins/plugin-route.js';
import { againstMongo } from './queries/against-mongodb.js';
import { besideScan } from './queries/beside-scan.js';
import { sharedIndex } from './queries/shared-index.js';
import { indexedPut } from './queries/indexed-put.js';
import { queryMemory } from './queries/query-memory.js';
import { busyTransactions } from './busy-transactions.js';
import { rangeTransactions } from './range-transactions.js';
import { range } from './range.js';
import { retries } from './retries.js';
import { beyondCache } from './targets/beyond-cache.js';
import { leanGenerator } from './targets/lean-generator.js';
import { secureNodes } from './targets/secure-nodes.js';
import { targets } from './targets/targets.js';
import { threeNodes } from './three-nodes.js';
import { transactions } from './transactions.js';
import { busyRoom } from './updates/busy-room.js';
import { updatesAgainstMongo } from './updates/against-mongodb.js';
import { watch } from './watch.js';

/** In the order in which they run. */
export const rows: readonly Row[] = [
  targets,
  beyondCache,
  secureNodes,
  leanGenerator,
  ...largeStore,
  shortPrefix,
  nodeHttpGet,
  binaryGetRedis,
  binaryPut,
  clientCpu,
  everydayCalls,
  valueSizes,
  range,
  batch,
  importExport,
  longScans,
  againstMongo,
  updatesAgainstMongo,
  indexedPut,
  besideScan,
  sharedIndex,
  queryMemory,
  engine,
  ...besideWork,
  ...threeNodes,
  failover,
  clusterCost,
  clientBalance,
  ...transactions,
  busyTransactions,
  busyRoom,
  rangeTransactions,
  ...etcdCalls,
  ...kubernetes,
  etcdGrowth,
  etcdFirstPage,
  ...autocannon,
  ...retries,
  ...watch,
  backup,
  feeds,
  ...edgeRows,
  ...standbyRows,
  pluginRoute,
  infer,
  predict,
  encryption,
  fewerPartitions,
  growingCluster,
  replicaMoves,
  largePartition,
  split,
  capacity,
  lastingLoad,
];
