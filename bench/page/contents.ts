// What docs/benchmarks.md shows: the rows that `--page` runs, and the figures of each table.
import type { Row } from '../runner/row.ts';
import { QUERY_LOADS, queryFigureName } from '../server/queries/against-mongodb.ts';

/** The long rows `capacity`, `growing-cluster` and `lasting-load` have commands of their own. */
const PAGE_ROWS = [
  'targets',
  'beyond-cache',
  'cluster-cost',
  'everyday-calls',
  'value-sizes',
  'binary-get-redis',
  'binary-put',
  'range',
  'batch',
  'import-export',
  'queries-mongodb',
  'updates-mongodb',
  'checkout-mongodb',
  'cart',
  'claims',
  'engine',
  'three-nodes-http-put',
  'three-nodes-http-get',
  'three-nodes-single-put',
  'failover',
  'transactions-three-nodes',
  'etcd-calls-1',
  'etcd-calls-3',
  'etcd-kubernetes-1',
  'etcd-kubernetes-3',
  'queries-put',
  'retries-one-node',
  'retries-three-nodes',
  'watch-one-node',
  'backup',
  'feeds',
  'mirror-edge-get',
  'mirror-standby-put',
  'plugin-route',
  'encryption',
];

/** The figures of the row `node-http-get`. */
export const HTTP_SERVERS: readonly (readonly [label: string, figure: string])[] = [
  ['CPU time of a GET', 'node-http-get-uws'],
  ['CPU time of a PUT', 'node-http-put-uws'],
  ['CPU time of a GET, with TLS', 'node-http-get-tls'],
  ['CPU time of a PUT, with TLS', 'node-http-put-tls'],
];

export interface PageTable {
  readonly heading: string;
  /** The head of the first column of figures. Default: Cairn. */
  readonly ours?: string;
  /** One column for each store that Cairn is compared with. A table without peers shows remarks instead. */
  readonly peers: readonly string[];
  /** Leaves out what another table gives (all values, or those of the peers), or ratios that would mislead. */
  readonly omits?: 'values' | 'references' | 'ratios';
  /** A label, and the name of a figure for each peer. The label null stands for the title of the figure. */
  readonly lines: readonly (readonly [label: string | null, ...figures: string[]])[];
}

function queryLines(load: keyof typeof QUERY_LOADS, calls: readonly string[]): PageTable['lines'] {
  const titleOf = (call: string): string => QUERY_LOADS[load].calls[call]!.title;
  return calls.map((call) => [`${load}, ${titleOf(call)}`, queryFigureName('one', 'client', load, call)]);
}

/** By the name of the block in the page. */
export const TABLES: Readonly<Record<string, PageTable>> = {
  'cluster-cost': {
    heading: 'CPU time of a cluster of three',
    peers: ['three separate nodes'],
    omits: 'values',
    lines: [
      ['binary GET', 'cluster-cost-get'],
      ['stale binary GET', 'cluster-cost-stale-get'],
      ['HTTP GET', 'cluster-cost-http-get'],
    ],
  },
  large: {
    heading: 'one node',
    peers: ['etcd', 'MongoDB'],
    lines: [
      ['loading in batches of 100', 'large-load-etcd'],
      ['GET of a random key', 'large-get-etcd'],
      ['range of 100 at a random key', 'large-range-etcd'],
      ['YCSB A: 50 % reads, 50 % updates', 'large-ycsb-a-etcd', 'large-ycsb-a-mongodb'],
      ['YCSB B: 95 % reads, 5 % updates', 'large-ycsb-b-etcd', 'large-ycsb-b-mongodb'],
      ['YCSB C: only reads', 'large-ycsb-c-etcd', 'large-ycsb-c-mongodb'],
      ['YCSB E: 95 % ranges of 1 to 100, 5 % inserts', 'large-ycsb-e-etcd', 'large-ycsb-e-mongodb'],
    ],
  },
  'large-costs': {
    heading: 'the same store',
    peers: ['a store of 100,000 keys'],
    omits: 'references',
    lines: [
      ['CPU time of a GET', 'large-cpu-get'],
      ['CPU time of a range of 100', 'large-cpu-range'],
      ['GET, with the page cache dropped before each round', 'large-cold-get'],
      ['range of 100, likewise', 'large-cold-range'],
      ['peak memory during the load and all workloads', 'large-peak'],
    ],
  },
  latency: {
    heading: 'p99',
    peers: ['etcd'],
    omits: 'ratios',
    lines: [
      ['GET', 'large-latency-get-etcd'],
      ['PUT', 'large-latency-put-etcd'],
    ],
  },
  capacity: {
    heading: 'one node',
    peers: [],
    lines: [
      ...['load', 'amplification', 'memory', 'memory-per-gb', 'get-p99', 'put-p99', 'restart', 'count'],
      ...['backup', 'restore', 'index', 'join', 'join-memory'],
    ].map((name) => [null, `capacity-${name}`]),
  },
  etcd: {
    heading: 'call',
    peers: ['etcd'],
    lines: [
      ['three nodes: HTTP GET, 64 in flight', 'three-nodes-http-get'],
      ['three nodes: HTTP PUT, 64 in flight', 'three-nodes-http-put'],
      ['three nodes: binary PUT of a single client', 'three-nodes-single-put'],
      ['three nodes: transaction in 1 partition, 64 in flight', 'transactions-3-1'],
      ['the same over 2 partitions', 'transactions-3-2'],
      ['the same over 5 partitions', 'transactions-3-5'],
      ['one node: HTTP batch of 100 puts, 8 in flight', 'batch'],
      ['one node: HTTP range of 100, 8 in flight', 'range-http-tables'],
      ['the same, each key written four times', 'range-http-versions'],
    ],
  },
  mongodb: {
    heading: 'one node',
    peers: ['MongoDB'],
    lines: [
      ['update of a 2 KB document among 1,000, 64 in flight', 'mongodb-update-1000'],
      ['the same, all of one document', 'mongodb-update-1'],
      ['append to one of 1,000 logs, 64 in flight', 'mongodb-append-1000'],
      ['the same, all to one log', 'mongodb-append-1'],
    ],
  },
  shop: {
    heading: 'step',
    peers: ['MongoDB'],
    lines: [
      ['three nodes: checkout with a gapless invoice number, 8 in flight', 'checkout-mongodb-1'],
      ['the same with 16 partitions', 'checkout-mongodb-16'],
      ["one node: change one of a cart's 20 lines by its SKU, 64 in flight", 'mongodb-cart'],
      ['one node: claim the oldest job, 64 workers', 'mongodb-claims'],
    ],
  },
  queries: {
    heading: 'the time of one call',
    peers: ['MongoDB'],
    lines: [
      ...queryLines('orders', ['email', 'product', 'fields', 'count', 'cities', 'update']),
      ...queryLines('events', ['latest', 'export', 'hours', 'pattern']),
      ...queryLines('profiles', ['names', 'skill', 'city', 'pattern']),
    ],
  },
  failover: {
    heading: 'the slowest put',
    peers: ['etcd'],
    omits: 'ratios',
    lines: [
      ['the leader is killed', 'failover-kill'],
      ['the leader freezes', 'failover-freeze'],
    ],
  },
  'etcd-api': {
    heading: 'call',
    peers: ['etcd'],
    lines: [1, 3].flatMap((nodes) => [
      [
        `${nodes === 1 ? 'one node' : 'three nodes'}: Range of one key, 4 connections x 16 calls`,
        `etcd-${nodes}-range`,
      ],
      ['Range, 64 x 1', `etcd-${nodes}-range-64`],
      ['Put, 4 x 16', `etcd-${nodes}-put`],
      ['Put, 64 x 1', `etcd-${nodes}-put-64`],
      ['kube-apiserver creates 10,000 objects', `etcd-${nodes}-create`],
      ['kube-apiserver lists these objects', `etcd-${nodes}-list`],
    ]),
  },
  features: {
    heading: 'rate of one node, over HTTP',
    peers: ['the rate without the feature'],
    omits: 'values',
    lines: [
      ['PUT under an index whose field changes', 'put-index-changed'],
      ['PUT under an index whose field stays the same', 'put-index-unchanged'],
      ['PUT with an `Idempotency-Key`, which adds a row', 'retries-key-one-node'],
      ['the same on three nodes, where the key also adds a commit', 'retries-key-three-nodes'],
      ['PUT beside 10,000 idle watches, which each get a progress event per second', 'watch-idle-put'],
      ['PUT with a feed to a webhook', 'feeds-http-put-same-keys'],
      ['PUT with a standby', 'standby-http-put'],
      ['binary PUT with a continuous backup', 'backup-rate'],
      ['PUT with encryption at rest', 'encryption-put'],
      ['GET that misses the cache, with encryption at rest', 'encryption-cold-get'],
      ['stale GET at an edge, against a GET at its source', 'edge-get'],
      ["a plugin's route, against bare `node:http`", 'plugin-route'],
    ],
  },
  others: {
    heading: 'one node; the reference',
    peers: ['reference'],
    lines: [
      ['binary GET, 50 clients; Redis', 'binary-get-redis-50x1'],
      ['binary GET, 16 clients with 16 in flight; Redis', 'binary-get-redis-16x16'],
      ['binary PUT, 50 clients; Redis', 'binary-put-redis-50x1'],
      ['binary PUT, 50 clients with 16 in flight; Redis', 'binary-put-redis-50x16'],
      ['the engine alone, batches of 100 without sync; LevelDB', 'engine-fill'],
      ['the engine, random reads of five times the cache; LevelDB', 'engine-get'],
      ['the engine, scan; LevelDB', 'engine-scan'],

      ['`cairn import` of 200,000 values of 1 KB; only parsing the lines', 'import'],
      ['`cairn export` of these values; only parsing the lines', 'export'],
    ],
  },
};

export function isPageRow({ name, group }: Row): boolean {
  return (group === 'large' && name !== 'large-compacting') || PAGE_ROWS.includes(name);
}

export function isOnPage(figure: string): boolean {
  if (figure.startsWith('everyday-')) return true;
  return Object.values(TABLES).some(({ lines }) => lines.some(([, ...names]) => names.includes(figure)));
}
