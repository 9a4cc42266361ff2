// Changes a cart's line by its SKU, with one request to each store. Both stores sync their log before they respond.
import { startCairn } from '../../runner/cairn-node.ts';
import { post } from '../../runner/data-set.ts';
import { MONGO_PROTOCOL, mongoAnswer, mongoRequest, startMongo } from '../../runner/mongodb.ts';
import type { Bar, Bench, Figure, Row } from '../../runner/row.ts';
import { HTTP_PROTOCOL, httpPost, socketLoad, type Protocol } from '../../runner/socket-load.ts';
import { interleave, ratioFigure } from '../../runner/statistics.ts';

const CONNECTIONS = 64;
const BAR: Bar = { reach: 0.8, aim: 1.5, better: 'higher' };
const CARTS = Array.from({ length: 1000 }, (_, i) => `cart:${i}`);
const ITEMS = Array.from({ length: 20 }, (_, i) => ({ sku: `sku-${i}`, name: `Product ${i}`, price: 499, count: 1 }));
const UPDATE = { $inc: { 'items.$[line].count': 1 } };

const MONGO_CHANGES: Protocol = {
  answerBytes: MONGO_PROTOCOL.answerBytes,
  isSuccess: (answer) => mongoAnswer(answer)['nModified'] === 1,
};

function filtersOf(cart: number): object[] {
  return [{ 'line.sku': ITEMS[cart % ITEMS.length]!.sku }];
}

function cairnRequest(key: string, cart: number): Buffer {
  return httpPost(`/api/v1/kv/${key}`, { ...UPDATE, $arrayFilters: filtersOf(cart) }, 'PATCH');
}

function mongoUpdate(_id: string, cart: number): Buffer {
  const updates = [{ q: { _id }, u: UPDATE, arrayFilters: filtersOf(cart) }];
  return mongoRequest({ update: 'carts', updates, writeConcern: { w: 1, j: true } });
}

/** An update whose filter selects nothing succeeds too. */
async function checkFirstCart(httpUrl: string): Promise<void> {
  const { value } = (await (await fetch(`${httpUrl}/api/v1/kv/${CARTS[0]}`)).json()) as {
    value: { items: typeof ITEMS };
  };
  const changed = value.items.filter(({ count }) => count > 1).map(({ sku }) => sku);
  if (changed.join() !== ITEMS[0]!.sku) throw new Error(`expected one changed line, found [${changed.join()}]`);
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const mongo = await startMongo(bench.folder);
  try {
    const { httpUrl } = await startCairn(bench.folder);
    await post(`${httpUrl}/api/v1/kv/batch`, Object.fromEntries(CARTS.map((key) => [key, { items: ITEMS }])));
    await mongo.database.collection<{ _id: string }>('carts').insertMany(CARTS.map((_id) => ({ _id, items: ITEMS })));
    const loads = {
      Cairn: { port: Number(new URL(httpUrl).port), protocol: HTTP_PROTOCOL, requests: CARTS.map(cairnRequest) },
      MongoDB: { port: mongo.port, protocol: MONGO_CHANGES, requests: CARTS.map(mongoUpdate) },
    };
    const contestants = Object.entries(loads).map(([name, load]) => ({
      name: `a cart's line, ${name}`,
      run: (seconds: number) => socketLoad({ ...load, connections: CONNECTIONS }, seconds),
    }));
    const [ours = [], theirs = []] = await interleave(bench.rounds, bench.seconds, contestants, bench.say);
    await checkFirstCart(httpUrl);
    const title = `change of one of a cart's ${ITEMS.length} lines by its SKU, ${CONNECTIONS} in progress`;
    return [
      ratioFigure(
        'mongodb-cart',
        title,
        BAR,
        { name: 'Cairn', unit: '/s', rounds: ours },
        { name: 'MongoDB', unit: '/s', rounds: theirs },
      ),
    ];
  } finally {
    await mongo.stop();
  }
}

export const cart: Row = { name: 'cart', title: "a cart's line beside MongoDB", run };
