import { binaryLoad, buildBinaryLoad, type BinaryLoadResult, type TxnLoad } from '../runner/binary-load.ts';
import { MANY_PARTITIONS, startCairnCluster } from '../runner/cairn-cluster.ts';
import { startCairn } from '../runner/cairn-node.ts';
import { KEY_COUNT, VALUE_TEXT } from '../runner/data-set.ts';
import { etcdTxn } from '../runner/etcd-requests.ts';
import { Etcd } from '../runner/etcd.ts';
import { partitionTags } from '../runner/partition-tags.ts';
import type { RequestSequence } from '../runner/replay.ts';
import type { Bar, Bench, Figure, Row } from '../runner/row.ts';
import { interleave, ratioFigure } from '../runner/statistics.ts';

const CLIENTS = 64;
/** V8 compiles the last functions after tens of thousands of transactions, and takes a core for that. */
const SETTLING_TRANSACTIONS = 60_000;
const RATE_BAR: Bar = { reach: 1.1, aim: 2, better: 'higher' };
/** Over two partitions Cairn commits twice in sequence, etcd once. */
const TIME_BAR: Bar = { reach: 2, aim: 1, better: 'lower' };

interface Shape extends TxnLoad {
  readonly name: string;
  readonly title: string;
  readonly bar: Bar;
  /** The client does not know the leaders, so two of three transactions take a hop. */
  readonly toAnyNode?: true;
}

/** Compares revisions and writes two keys, as a transfer between two accounts does. */
const TRANSFER: Shape = {
  name: 'transfer',
  title: 'over 2 partitions with comparisons',
  puts: 2,
  compares: true,
  bar: RATE_BAR,
};

const SHAPES: readonly Shape[] = [
  { name: '1', title: 'in 1 partition', puts: 1, compares: false, bar: RATE_BAR },
  { name: '2', title: 'over 2 partitions', puts: 2, compares: false, bar: RATE_BAR },
  { name: '5', title: 'over 5 partitions', puts: 5, compares: false, bar: { ...RATE_BAR, stretch: true } },
  TRANSFER,
  {
    name: 'any-node',
    title: 'over 2 partitions, sent to any node',
    puts: 2,
    compares: false,
    toAnyNode: true,
    bar: RATE_BAR,
  },
  {
    name: 'hot-first',
    title: 'over 2 partitions, all with the same first key',
    puts: 2,
    compares: false,
    hot: 'first',
    bar: RATE_BAR,
  },
  {
    name: 'hot-last',
    title: 'over 2 partitions, all with the same last key',
    puts: 2,
    compares: false,
    hot: 'last',
    bar: { ...RATE_BAR, reach: 0.8 },
  },
];

interface Servers {
  readonly ports: readonly number[];
  /** As in `CairnCluster`; null for one node. */
  readonly leaders: (() => Promise<readonly number[]>) | null;
  stop(): Promise<void>;
}

async function start(bench: Bench, nodes: 1 | 3): Promise<Servers> {
  const { partitions = MANY_PARTITIONS } = bench;
  if (nodes === 1) {
    const { clientPort, child } = await startCairn(bench.folder, [`--partitions=${partitions}`]);
    return { ports: [clientPort], leaders: null, stop: () => child.stop() };
  }
  const cluster = await startCairnCluster(bench, partitions);
  return {
    ports: cluster.nodes.map(({ clientPort }) => clientPort),
    leaders: cluster.leaders,
    stop: () => cluster.stop(),
  };
}

/** Transactions go to the leader of their first key, as those of the client do. etcd gets its load at its leader too. */
async function load(
  { ports, leaders }: Servers,
  shape: Shape,
  connections: number,
  length: { readonly seconds: number } | { readonly requests: number },
): Promise<BinaryLoadResult> {
  const txn = leaders === null || shape.toAnyNode === true ? shape : { ...shape, leaders: await leaders() };
  return binaryLoad({ op: 'txn', txn, port: ports, connections, pipeline: 1, keys: KEY_COUNT, ...length });
}

/** Draws the keys as bench/load/cairn-load.c does: each key of a transaction has another tag. */
function etcdLoad(etcd: Etcd, { puts, compares, hot }: TxnLoad, clients: number): RequestSequence {
  const tags = partitionTags();
  return etcd.requests((prng) => {
    const numbers = new Map<string, number>(hot === undefined ? [] : [[tags[0]!, 0]]);
    while (numbers.size < puts) {
      const tag = prng.pick(tags);
      if (!numbers.has(tag)) numbers.set(tag, prng.below(KEY_COUNT));
    }
    const keys = Array.from(numbers, ([tag, number]) => `{${tag}}:${String(number).padStart(10, '0')}`);
    return etcdTxn(
      keys.map((key) => [key, VALUE_TEXT]),
      compares,
    );
  }, clients);
}

async function run(bench: Bench, nodes: 1 | 3): Promise<readonly Figure[]> {
  buildBinaryLoad();
  const etcd = await Etcd.start(bench.folder, nodes);
  const servers = await start(bench, nodes);
  if (!bench.quick) await load(servers, TRANSFER, CLIENTS, { requests: SETTLING_TRANSACTIONS });
  const shapes = bench.quick ? SHAPES.slice(-1) : SHAPES.filter(({ toAnyNode }) => nodes > 1 || toAnyNode !== true);
  const wanted = shapes.filter(({ name }) => bench.wants(`transactions-${nodes}-${name}`));
  const figures = [
    ...(await rates(bench, nodes, servers, etcd, wanted)),
    ...(bench.wants(`transactions-${nodes}-p50`) ? await times(bench, nodes, servers, etcd) : []),
  ];
  await Promise.all([servers.stop(), etcd.stop()]);
  return figures;
}

async function rates(
  bench: Bench,
  nodes: 1 | 3,
  servers: Servers,
  etcd: Etcd,
  shapes: readonly Shape[],
): Promise<Figure[]> {
  // Some shapes share a peer, because etcd has no partitions and the order of the keys does not matter to it.
  const runs = new Map<string, (seconds: number) => Promise<number>>();
  for (const shape of shapes) {
    runs.set(shape.title, async (seconds) => {
      const { perSecond, refused } = await load(servers, shape, CLIENTS, { seconds });
      if (refused > 0) bench.say(`${refused} transactions gave up, as others had the key for too long`);
      return perSecond;
    });
    const requests = etcdLoad(etcd, shape, CLIENTS);
    runs.set(peerOf(shape), async (seconds) => (await requests.round(seconds)).perSecond);
  }
  const contestants = Array.from(runs, ([name, each]) => ({ name, run: each }));
  const results = await interleave(bench.rounds, bench.seconds, contestants, bench.say);
  const rounds = new Map(contestants.map(({ name }, i) => [name, results[i]!]));
  return shapes.map((shape) => {
    const [ours, theirs] = [shape.title, peerOf(shape)];
    return ratioFigure(
      `transactions-${nodes}-${shape.name}`,
      `${placeOf(nodes)}: transactions ${shape.title}, ${CLIENTS} in progress`,
      shape.bar,
      { name: 'Cairn', unit: '/s', rounds: rounds.get(ours)! },
      { name: theirs, unit: '/s', rounds: rounds.get(theirs)! },
    );
  });
}

/** p50 and p99 of a single client. */
async function times(bench: Bench, nodes: 1 | 3, servers: Servers, etcd: Etcd): Promise<Figure[]> {
  const p99: { readonly ours: number[]; readonly theirs: number[] } = { ours: [], theirs: [] };
  const requests = etcdLoad(etcd, TRANSFER, 1);
  const contestants = [
    {
      name: 'Cairn, p50 of a single client, us',
      run: async (seconds: number) => {
        const { p50Ms, p99Ms } = await load(servers, TRANSFER, 1, { seconds });
        p99.ours.push(p99Ms * 1000);
        return p50Ms * 1000;
      },
    },
    {
      name: 'etcd, p50 of a single client, us',
      run: async (seconds: number) => {
        const { p50Ms, p99Ms } = await requests.round(seconds);
        p99.theirs.push(p99Ms * 1000);
        return p50Ms * 1000;
      },
    },
  ];
  const [ours = [], theirs = []] = await interleave(bench.rounds, bench.seconds, contestants, bench.say);
  const figure = (share: string, own: readonly number[], other: readonly number[]): Figure =>
    ratioFigure(
      `transactions-${nodes}-${share}`,
      `${placeOf(nodes)}: transaction ${TRANSFER.title}, ${share} of a single client`,
      TIME_BAR,
      { name: 'Cairn', unit: 'us', rounds: own },
      { name: `${peerOf(TRANSFER)} ${share}`, unit: 'us', rounds: other },
    );
  // A round before these only warms up.
  return [figure('p50', ours, theirs), figure('p99', p99.ours.slice(-bench.rounds), p99.theirs.slice(-bench.rounds))];
}

function peerOf({ puts, compares, hot }: TxnLoad): string {
  if (hot !== undefined) return `etcd txn of ${puts} puts with a shared key`;
  return `etcd txn of ${puts} ${puts === 1 ? 'put' : 'puts'}${compares ? ' with comparisons' : ''}`;
}

function placeOf(nodes: 1 | 3): string {
  return nodes === 1 ? 'one node' : 'three nodes';
}

export const transactions: readonly Row[] = ([1, 3] as const).map((nodes) => ({
  name: nodes === 1 ? 'transactions-one-node' : 'transactions-three-nodes',
  title: `${placeOf(nodes)}: transactions over 1, 2 and 5 partitions, against etcd`,
  run: (bench: Bench) => run(bench, nodes),
}));
