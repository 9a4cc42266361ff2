// A shop's checkout on three nodes, beside a replica set of MongoDB. One transaction checks and lowers a product's stock,
// and stores an invoice under the next number of one counter. Concurrent buyers have different products, so they share
// only that counter. Both stores are called through their own clients, and respond once a majority has synced its log.
import path from 'node:path';
import { CairnClient } from '../../../src/client/index.ts';
import { startCairnCluster } from '../../runner/cairn-cluster.ts';
import { startReplicaSet, type Mongo } from '../../runner/mongodb.ts';
import type { Bar, Bench, Figure, Row } from '../../runner/row.ts';
import { interleave, plainFigure, ratioFigure } from '../../runner/statistics.ts';

const BUYERS = 8;
const PRODUCTS = Array.from({ length: 32 }, (_, i) => `product:${i}`);
const STOCK = 1e9;
const PARTITION_COUNTS = [1, 16];
const WARM_UP_SECONDS = 2;
const RATE_BAR: Bar = { reach: 1, aim: 2, better: 'higher' };
const RUNS_BAR: Bar = { reach: 1, aim: 1, better: 'lower' };
const DURABLE = { readConcern: { level: 'snapshot' }, writeConcern: { w: 'majority', j: true } } as const;

interface Shop {
  readonly name: string;
  /** Resolves with the number of the invoice. `onRun` is called each time the transaction's function runs. */
  readonly checkOut: (product: string, onRun: () => void) => Promise<number>;
  /** How many invoices the shop has written. */
  invoices: number;
  /** For each round, how often the function has run for one checkout. */
  readonly runsPerCheckout: number[];
}

async function cairnShop(client: CairnClient): Promise<Shop> {
  await client.batch(PRODUCTS.map((put) => ({ put, value: { stock: STOCK } })));
  const checkOut: Shop['checkOut'] = async (product, onRun) => {
    const invoice = await client.transaction(async (tx) => {
      onRun();
      const { stock } = (await tx.get<{ stock: number }>(product))!.value;
      tx.put(product, { stock: stock - 1 });
      return tx.append('invoice:{shop}:', { product }, { counter: 'last-invoice:{shop}' });
    });
    return invoice.number;
  };
  return { name: 'Cairn', checkOut, invoices: 0, runsPerCheckout: [] };
}

async function mongoShop({ database }: Mongo): Promise<Shop> {
  const products = database.collection<{ _id: string; stock: number }>('products');
  const counters = database.collection<{ _id: string; last: number }>('counters');
  const invoices = await database.createCollection<{ _id: number; product: string }>('invoices');
  await products.insertMany(PRODUCTS.map((_id) => ({ _id, stock: STOCK })));
  await counters.insertOne({ _id: 'invoice', last: 0 });
  const checkOut: Shop['checkOut'] = (product, onRun) =>
    database.client.withSession((session) =>
      session.withTransaction(async () => {
        onRun();
        const { stock } = (await products.findOne({ _id: product }, { session }))!;
        await products.updateOne({ _id: product }, { $set: { stock: stock - 1 } }, { session });
        const after = { session, returnDocument: 'after' } as const;
        const { last } = (await counters.findOneAndUpdate({ _id: 'invoice' }, { $inc: { last: 1 } }, after))!;
        await invoices.insertOne({ _id: last, product }, { session });
        return last;
      }, DURABLE),
    );
  return { name: 'MongoDB', checkOut, invoices: 0, runsPerCheckout: [] };
}

/** Returns the checkouts per second. Throws unless the numbers continue without a gap. */
async function sell(shop: Shop, seconds: number): Promise<number> {
  const beganMs = performance.now();
  const numbers: number[] = [];
  let runs = 0;
  const buy = async (buyer: number): Promise<void> => {
    for (let i = buyer; performance.now() < beganMs + seconds * 1000; i += BUYERS)
      numbers.push(await shop.checkOut(PRODUCTS[i % PRODUCTS.length]!, () => runs++));
  };
  await Promise.all(Array.from({ length: BUYERS }, (_, buyer) => buy(buyer)));
  const perSecond = (numbers.length * 1000) / (performance.now() - beganMs);
  for (const number of numbers.sort((a, b) => a - b)) {
    if (number !== ++shop.invoices)
      throw new Error(`expected invoice ${shop.invoices} of ${shop.name}, found ${number}`);
  }
  shop.runsPerCheckout.push(runs / numbers.length);
  return perSecond;
}

async function measure(bench: Bench, shops: readonly [Shop, Shop], partitions: number): Promise<Figure[]> {
  const name = `checkout-mongodb-${partitions}`;
  const where = `${BUYERS} at a time, ${partitions === 1 ? 'one partition' : `${partitions} partitions`}`;
  for (const shop of shops) {
    if (!bench.quick) await sell(shop, WARM_UP_SECONDS);
    shop.runsPerCheckout.length = 0;
  }
  const contestants = shops.map((shop) => ({
    name: `checkouts, ${where}, ${shop.name}`,
    run: (seconds: number) => sell(shop, seconds),
  }));
  const [ours = [], theirs = []] = await interleave(bench.rounds, bench.seconds, contestants, bench.say);
  const [ourRuns, theirRuns] = shops.map((shop) =>
    plainFigure(
      `${name}-runs-${shop.name.toLowerCase()}`,
      `runs of the function for one checkout, ${where}, ${shop.name}`,
      '',
      [...shop.runsPerCheckout],
    ),
  ) as [Figure, Figure];
  return [
    ratioFigure(
      name,
      `checkouts with a gapless invoice number, ${where}`,
      RATE_BAR,
      { name: 'Cairn', unit: '/s', rounds: ours },
      { name: 'MongoDB', unit: '/s', rounds: theirs },
    ),
    { ...ourRuns, bar: RUNS_BAR },
    theirRuns,
  ];
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const mongo = await startReplicaSet(bench.folder);
  const figures: Figure[] = [];
  try {
    const theirs = await mongoShop(mongo);
    for (const partitions of PARTITION_COUNTS.filter((count) => bench.wants(`checkout-mongodb-${count}`))) {
      const cluster = await startCairnCluster(
        { ...bench, folder: path.join(bench.folder, String(partitions)) },
        partitions,
      );
      const client = new CairnClient({ endpoints: cluster.nodes.map(({ clientPort }) => `127.0.0.1:${clientPort}`) });
      try {
        figures.push(...(await measure(bench, [await cairnShop(client), theirs], partitions)));
      } finally {
        await client.close();
        await cluster.stop();
      }
    }
  } finally {
    await mongo.stop();
  }
  return figures;
}

export const checkout: Row = { name: 'checkout-mongodb', title: "three nodes: a shop's checkout beside MongoDB", run };
