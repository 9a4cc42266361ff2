// Transactions across the four partitions that three nodes have after their first split: at a rate that a small shop
// needs, and at five times the rate that the cluster can carry.
import { Prng } from '../../sim/prng.ts';
import { CairnClient, ClientError } from '../../src/client/index.ts';
import { startCairnCluster, type CairnCluster } from '../runner/cairn-cluster.ts';
import { binarySender, closedLoad, framesOf, httpSender, openLoad, type Sender } from '../runner/open-load.ts';
import type { Bar, Bench, Figure, Row } from '../runner/row.ts';
import { httpPost } from '../runner/socket-load.ts';
import { median, percentile, plainFigure, ratioFigure } from '../runner/statistics.ts';

const PARTITIONS = 4;
const COUNTERS = ['orders:count', 'orders:revenue', 'stock:tea'];
const PREPARED_TXNS = 200_000;
/** V8 compiles the last functions after tens of thousands of transactions, and takes a core for that. */
const SETTLING_TXNS = 30_000;
const SHOP_RATE = 200;
const OVERLOAD = 5;
/** The rate with this many transactions in flight counts as the rate that the cluster can carry. */
const IN_FLIGHT = 256;
/** A round at a fixed rate is this many times longer than other rounds, so that the queues fill. */
const OPEN_ROUND_FACTOR = 3;
const LATENCY_BAR: Bar = { reach: 100, aim: 20, better: 'lower' };
const OVERLOAD_BAR: Bar = { reach: 0.8, aim: 1, better: 'higher' };

const SHAPES = { shared: 'three shared counters', random: 'three random counters' } as const;
const PROTOCOLS = { client: 'the client', binary: 'binary frames to any node', http: 'HTTP to any node' } as const;
type Shape = keyof typeof SHAPES;
type Protocol = keyof typeof PROTOCOLS;

/** The client alone would need both cores for five times the rate of random keys. */
const OVERLOADS: readonly (readonly [Shape, Protocol])[] = [
  ['shared', 'client'],
  ['shared', 'http'],
  ['random', 'binary'],
  ['random', 'http'],
];

/** Each transaction puts an order, and increments three counters. */
interface Order {
  readonly key: string;
  readonly counters: readonly string[];
}

function ordersOf(shape: Shape): Order[] {
  const prng = new Prng(1);
  return Array.from({ length: PREPARED_TXNS }, (_, i) => ({
    key: `order:${i}`,
    counters: shape === 'shared' ? COUNTERS : COUNTERS.map((name) => `${name}:${prng.below(PREPARED_TXNS)}`),
  }));
}

/** Prepares the requests. The returned function makes a sender with new connections. */
function prepare({ nodes }: CairnCluster, shape: Shape, protocol: Protocol): () => Sender | Promise<Sender> {
  const orders = ordersOf(shape);
  const ports = nodes.map((node) => (protocol === 'http' ? Number(new URL(node.httpUrl).port) : node.clientPort));
  if (protocol === 'client') return () => clientSender(ports, orders);
  if (protocol === 'http') {
    const requests = orders.map(({ key, counters }) => {
      const increments = counters.map((counter) => ({ op: 'increment', key: counter }));
      return httpPost('/api/v1/kv/txn', { success: [{ op: 'put', key, value: 1 }, ...increments] });
    });
    return () => httpSender(ports, requests);
  }
  const frames = framesOf(
    orders.map(({ key, counters }) => {
      const increments = counters.map((counter) => ({ increment: { key: Buffer.from(counter), by: 1 } }));
      return { txn: { success: [{ put: { key: Buffer.from(key), value: Buffer.from('1') } }, ...increments] } };
    }),
  );
  return () => binarySender(ports, frames);
}

function clientSender(ports: readonly number[], orders: readonly Order[]): Sender {
  const client = new CairnClient({ endpoints: ports.map((port) => `127.0.0.1:${port}`) });
  let sent = 0;
  return {
    send(onResult) {
      const { key, counters } = orders[sent++ % orders.length]!;
      client.txn({ success: [{ put: key, value: 1 }, ...counters.map((increment) => ({ increment }))] }).then(
        () => onResult('succeeded'),
        (error: unknown) =>
          onResult(error instanceof ClientError && error.code === 'overloaded' ? 'refused' : 'failed'),
      );
    },
    close: () => client.close(),
  };
}

async function shop(bench: Bench, cluster: CairnCluster): Promise<Figure> {
  const sender = await prepare(cluster, 'shared', 'client')();
  const rate = bench.quick ? SHOP_RATE / 10 : SHOP_RATE;
  const rounds: number[] = [];
  try {
    while (rounds.length < bench.rounds) {
      const { succeeded, refused, failed } = (await openLoad(sender, rate, OPEN_ROUND_FACTOR * bench.seconds))
        .latenciesMs;
      const errors = refused.length + failed.length;
      if (errors > 0) throw new Error(`${errors} transactions failed at ${rate} a second`);
      rounds.push(median(succeeded));
    }
  } finally {
    await sender.close();
  }
  const title = `transactions with ${SHAPES.shared}, ${rate} a second without an error: p50`;
  return { ...plainFigure('busy-transactions-p50', title, 'ms', rounds), bar: LATENCY_BAR };
}

async function overload(bench: Bench, cluster: CairnCluster, shape: Shape, protocol: Protocol): Promise<Figure> {
  const connect = prepare(cluster, shape, protocol);
  const carried: number[] = [];
  const overloaded: number[] = [];
  while (carried.length < bench.rounds) {
    const sender = await connect();
    const capacity = await closedLoad(sender, IN_FLIGHT, bench.seconds);
    if (capacity === 0) throw new Error(`no transaction succeeded with ${PROTOCOLS[protocol]}`);
    const { perSecond, latenciesMs } = await openLoad(sender, OVERLOAD * capacity, OPEN_ROUND_FACTOR * bench.seconds);
    await sender.close();
    carried.push(capacity);
    overloaded.push(perSecond);
    const results = Object.entries(latenciesMs).map(
      ([result, each]) => `${each.length} ${result} (p50 ${Math.round(percentile(each, 0.5) || 0)} ms)`,
    );
    bench.say(`${shape}, ${protocol}: ${Math.round(perSecond)} of ${Math.round(capacity)} /s; ${results.join(', ')}`);
  }
  return ratioFigure(
    `busy-transactions-${shape}-${protocol}`,
    `transactions with ${SHAPES[shape]}, ${PROTOCOLS[protocol]}: commits at ${OVERLOAD} times the load`,
    OVERLOAD_BAR,
    { name: 'overloaded', unit: '/s', rounds: overloaded },
    { name: `${IN_FLIGHT} in flight`, unit: '/s', rounds: carried },
  );
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const cluster = await startCairnCluster(bench, bench.partitions ?? PARTITIONS);
  const warming = await prepare(cluster, 'random', 'client')();
  for (let count = 0; count < (bench.quick ? 1 : SETTLING_TXNS);)
    count += 1 + (await closedLoad(warming, IN_FLIGHT, 1));
  await warming.close();
  for (const [shape, protocol] of OVERLOADS) {
    if (bench.wants(`busy-transactions-${shape}-${protocol}`))
      bench.report(await overload(bench, cluster, shape, protocol));
  }
  const figures = bench.wants('busy-transactions-p50') ? [await shop(bench, cluster)] : [];
  await cluster.stop();
  return figures;
}

export const busyTransactions: Row = {
  name: 'busy-transactions',
  title: 'three nodes: transactions across partitions with shared counters, and under overload',
  isLong: true,
  run,
};
