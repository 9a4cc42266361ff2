// 64 workers claim the oldest due job of a queue with an index, behind 100,000 finished jobs. The row compares the rate
// with MongoDB's findOneAndUpdate, and the nodes' CPU time with that of an update of one key.
//
// The queue never empties, because a claim moves its job to the end. Each claim has a later `now` than the one before it.
import { CairnClient } from '../../../src/client/index.ts';
import { startCairnCluster } from '../../runner/cairn-cluster.ts';
import { startCairn, type CairnNode } from '../../runner/cairn-node.ts';
import { microsecondsPerCall } from '../../runner/call-cost.ts';
import { MONGO_PROTOCOL, mongoAnswer, mongoRequest, startMongo } from '../../runner/mongodb.ts';
import type { Bar, Bench, Figure, Row } from '../../runner/row.ts';
import { HTTP_PROTOCOL, httpPost, socketLoad, type Protocol } from '../../runner/socket-load.ts';
import { interleave, ratioFigure, sum } from '../../runner/statistics.ts';

const WORKERS = 64;
const WAITING_JOBS = 10_000;
const WARM_UP_CALLS = 40_000;
/** The requests of a round are prepared for this rate. */
const MAX_CLAIMS_PER_SECOND = 50_000;
const RATE_BAR: Bar = { reach: 1, aim: 2, better: 'higher' };
const COST_BAR: Bar = { reach: 4, aim: 2, better: 'lower' };
const UPDATE = { $inc: { due: WAITING_JOBS } };
const QUEUE = { prefix: 'job:', sort: ['due'] };

const CAIRN_CLAIMS: Protocol = {
  ...HTTP_PROTOCOL,
  isSuccess: (answer) => HTTP_PROTOCOL.isSuccess(answer) && answer.includes('{"key":'),
};
const MONGO_CLAIMS: Protocol = { ...MONGO_PROTOCOL, isSuccess: (answer) => Boolean(mongoAnswer(answer)['value']) };

interface Job {
  readonly to: string;
  readonly due?: number;
}

const finishedCount = ({ quick }: Bench): number => (quick ? 1000 : 100_000);
const jobOf = (number: number): Job => ({ to: `user${number}@example.com`, due: number });
/** Half of the waiting jobs are due, so a job is no longer due after its claim. */
const filterAt = (oldest: number): { due: { $lte: number } } => ({ due: { $lte: oldest + WAITING_JOBS / 2 } });

async function connectAndFill(bench: Bench, nodes: readonly CairnNode[]): Promise<CairnClient> {
  const client = new CairnClient({ endpoints: nodes.map(({ clientPort }) => `127.0.0.1:${clientPort}`) });
  const put = async (prefix: string, count: number, valueOf: (number: number) => Job): Promise<void> => {
    const operations = Array.from({ length: count }, (_, i) => ({ put: `${prefix}${i}`, value: valueOf(i) }));
    for (let i = 0; i < count; i += 1000) await client.batch(operations.slice(i, i + 1000));
  };
  await client.createIndex('due', { prefix: QUEUE.prefix, fields: ['due'] });
  await client.waitForIndex('due');
  await put(QUEUE.prefix, finishedCount(bench) + WAITING_JOBS, jobOf);
  await put(QUEUE.prefix, finishedCount(bench), (number) => ({ to: jobOf(number).to }));
  await put('plain:', WAITING_JOBS, jobOf);
  return client;
}

async function oldestDue(client: CairnClient): Promise<number> {
  const { items } = await client.queryPage<Job>({ ...QUEUE, filter: { due: { $gte: 0 } }, limit: 1 });
  return items[0]!.value.due!;
}

/** The key of the plain update has no index. */
async function measureCost(
  bench: Bench,
  name: string,
  where: string,
  nodes: readonly CairnNode[],
  client: CairnClient,
): Promise<Figure> {
  let [now, updates] = [await oldestDue(client), 0];
  const calls: Record<string, () => Promise<unknown>> = {
    'a claim': async () => {
      if ((await client.updateOne({ ...QUEUE, filter: filterAt(now++), update: UPDATE })) === null)
        throw new Error('expected a job, found none');
    },
    'an update of one key': () => client.update(`plain:${updates++ % WAITING_JOBS}`, UPDATE),
  };
  const processes = nodes.map(({ child }) => child);
  const contestants = Object.entries(calls).map(([title, call]) => ({
    name: `µs for ${title}, ${where}`,
    run: async (seconds: number) => sum(await microsecondsPerCall(processes, call, seconds, WORKERS)),
  }));
  // The compiler's threads count as CPU time, until a number of calls has passed.
  for (const call of bench.quick ? [] : Object.values(calls))
    for (let i = 0; i < WARM_UP_CALLS; i += WORKERS) await Promise.all(Array.from({ length: WORKERS }, call));
  const [claims = [], plain = []] = await interleave(bench.rounds, bench.seconds, contestants, bench.say);
  return ratioFigure(
    name,
    `CPU time of ${where} for a claim, ${WORKERS} workers`,
    COST_BAR,
    { name: 'a claim', unit: 'µs', rounds: claims },
    { name: 'an update of one key', unit: 'µs', rounds: plain },
  );
}

async function measureRate(bench: Bench, node: CairnNode, client: CairnClient): Promise<Figure> {
  const mongo = await startMongo(bench.folder);
  try {
    const jobs = mongo.database.collection<Job & { _id: number }>('jobs');
    await jobs.createIndex({ due: 1 });
    await jobs.insertMany(
      Array.from({ length: finishedCount(bench) + WAITING_JOBS }, (_, _id) => ({ _id, ...jobOf(_id) })),
    );
    await jobs.updateMany({ _id: { $lt: finishedCount(bench) } }, { $unset: { due: '' } });
    const command = {
      findAndModify: 'jobs',
      sort: { due: 1 },
      update: UPDATE,
      new: true,
      writeConcern: { w: 1, j: true },
    };
    const stores = {
      Cairn: {
        load: { port: Number(new URL(node.httpUrl).port), protocol: CAIRN_CLAIMS },
        oldest: () => oldestDue(client),
        request: (filter: object) => httpPost('/api/v1/query/update-one', { ...QUEUE, filter, update: UPDATE }),
      },
      MongoDB: {
        load: { port: mongo.port, protocol: MONGO_CLAIMS },
        oldest: async () => (await jobs.findOne({ due: { $gte: 0 } }, { sort: { due: 1 } }))!.due!,
        request: (query: object) => mongoRequest({ ...command, query }),
      },
    };
    const contestants = Object.entries(stores).map(([name, { load, oldest, request }]) => ({
      name: `claims, ${name}`,
      async run(seconds: number): Promise<number> {
        const first = await oldest();
        const requests = Array.from({ length: seconds * MAX_CLAIMS_PER_SECOND }, (_, i) =>
          request(filterAt(first + i)),
        );
        return socketLoad({ ...load, requests, connections: WORKERS }, seconds);
      },
    }));
    const [ours = [], theirs = []] = await interleave(bench.rounds, bench.seconds, contestants, bench.say);
    return ratioFigure(
      'mongodb-claims',
      `claims of the oldest job, ${WORKERS} workers`,
      RATE_BAR,
      { name: 'Cairn', unit: '/s', rounds: ours },
      { name: 'MongoDB', unit: '/s', rounds: theirs },
    );
  } finally {
    await mongo.stop();
  }
}

async function withQueue(
  bench: Bench,
  nodes: readonly CairnNode[],
  use: (client: CairnClient) => Promise<void>,
): Promise<void> {
  const client = await connectAndFill(bench, nodes);
  try {
    await use(client);
  } finally {
    await client.close();
    await Promise.all(nodes.map(({ child }) => child.stop()));
  }
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  if (bench.wants('claim-cost') || bench.wants('mongodb-claims')) {
    const node = await startCairn(bench.folder);
    await withQueue(bench, [node], async (client) => {
      if (bench.wants('claim-cost')) bench.report(await measureCost(bench, 'claim-cost', 'one node', [node], client));
      if (bench.wants('mongodb-claims')) bench.report(await measureRate(bench, node, client));
    });
  }
  if (bench.wants('claim-cluster-cost')) {
    const { nodes } = await startCairnCluster(bench, 16);
    await withQueue(bench, nodes, async (client) => {
      const figure = await measureCost(bench, 'claim-cluster-cost', 'three nodes with 16 partitions', nodes, client);
      bench.report({ ...figure, bar: null });
    });
  }
  return [];
}

export const claims: Row = { name: 'claims', title: 'claims of jobs beside MongoDB', run };
