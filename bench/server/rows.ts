import type { Row } from '../runner/row.ts';
import { autocannon } from './autocannon.ts';
import { backup } from './backup.ts';
import { batch } from './batch.ts';
import { besideWork } from './beside-work.ts';
import { binaryGetRedis } from './binary-get.ts';
import { binaryPut } from './binary-put.ts';
import { clientBalance } from './client-balance.ts';
import { clientCpu } from './client-cpu.ts';
import { clusterCost } from './cluster-cost.ts';
import { encryption } from './encryption.ts';
import { engine } from './engine.ts';
import { etcdCalls } from './etcd/calls.ts';
import { etcdFirstPage } from './etcd/first-page.ts';
import { etcdGrowth } from './etcd/growth.ts';
import { kubernetes } from './etcd/kubernetes.ts';
import { everydayCalls } from './everyday-calls.ts';
import { valueSizes } from './value-sizes.ts';
import { failover } from './failover.ts';
import { feeds } from './feeds.ts';
import { growingCluster } from './growing-cluster/growing-cluster.ts';
import { importExport } from './import-export.ts';
import { capacity } from './large/capacity.ts';
import { largePartition } from './large/large-partition.ts';
import { largeStore } from './large/large-store.ts';
import { replicaMoves } from './large/replica-moves.ts';
import { shortPrefix } from './large/short-prefix.ts';
import { split } from './large/split.ts';
import { lastingLoad } from './lasting-load.ts';
import { longScans } from './long-scans.ts';
import { edgeRows } from './mirrors/edge.ts';
import { standbyRows } from './mirrors/standby.ts';
import { nodeHttpGet } from './node-http-get.ts';
import { fewerPartitions } from './partitions.ts';
import { infer, predict } from './plugins/models.ts';
import { pluginRoute } from './plugins/plugin-route.ts';
import { againstMongo } from './queries/against-mongodb.ts';
import { besideScan } from './queries/beside-scan.ts';
import { sharedIndex } from './queries/shared-index.ts';
import { indexedPut } from './queries/indexed-put.ts';
import { queryMemory } from './queries/query-memory.ts';
import { busyTransactions } from './busy-transactions.ts';
import { rangeTransactions } from './range-transactions.ts';
import { range } from './range.ts';
import { retries } from './retries.ts';
import { cart } from './shop/cart.ts';
import { beyondCache } from './targets/beyond-cache.ts';
import { leanGenerator } from './targets/lean-generator.ts';
import { secureNodes } from './targets/secure-nodes.ts';
import { targets } from './targets/targets.ts';
import { checkout } from './shop/checkout.ts';
import { threeNodes } from './three-nodes.ts';
import { transactions } from './transactions.ts';
import { claims } from './shop/claims.ts';
import { busyRoom } from './updates/busy-room.ts';
import { updatesAgainstMongo } from './updates/against-mongodb.ts';
import { watch } from './watch.ts';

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
  ...againstMongo,
  cart,
  updatesAgainstMongo,
  claims,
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
  checkout,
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
