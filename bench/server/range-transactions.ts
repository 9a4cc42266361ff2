// The nodes' CPU time for a booking: a transaction that reads ten keys, and writes one of them. It reads the keys either
// by their names or as a range, and the two forms take turns in each round.
import path from 'node:path';
import { CairnClient, type Transaction } from '../../src/client/index.ts';
import { microsecondsPerCall } from '../runner/call-cost.ts';
import { startCairnCluster } from '../runner/cairn-cluster.ts';
import { startCairn, type CairnNode } from '../runner/cairn-node.ts';
import { valueOf } from '../runner/data-set.ts';
import type { Bench, Figure, Row } from '../runner/row.ts';
import { ratioFigure, sum } from '../runner/statistics.ts';

/** The bookings go through the shows in order, so those in flight do not conflict. */
const SHOWS = 5000;
const SHOWS_PER_BATCH = 100;
const SEATS = Array.from({ length: 10 }, (_, seat) => seat);
const VALUE = valueOf(30);
const WARM_UP_SECONDS = 4;
const PREFIXES = {
  tagged: (show: number): string => `tagged:{${show}}:`,
  spread: (show: number): string => `spread:${show}:`,
};

async function readByName(tx: Transaction, prefix: string): Promise<number> {
  return (await tx.getMany(SEATS.map((seat) => prefix + seat))).filter(Boolean).length;
}

async function readRange(tx: Transaction, prefix: string): Promise<number> {
  let count = 0;
  for await (const _ of tx.range({ prefix })) count++;
  return count;
}

async function measure(
  bench: Bench,
  layout: string,
  nodes: readonly CairnNode[],
  keys: keyof typeof PREFIXES,
): Promise<Figure> {
  const client = new CairnClient({ endpoints: nodes.map(({ clientPort }) => `127.0.0.1:${clientPort}`) });
  const prefixOf = PREFIXES[keys];
  for (let first = 0; first < SHOWS; first += SHOWS_PER_BATCH) {
    const prefixes = Array.from({ length: SHOWS_PER_BATCH }, (_, i) => prefixOf(first + i));
    await client.batch(prefixes.flatMap((prefix) => SEATS.map((seat) => ({ put: prefix + seat, value: VALUE }))));
  }
  let bookings = 0;
  const costOf = async (read: typeof readRange, seconds: number): Promise<number> => {
    const book = (): Promise<void> => {
      const [prefix, seat] = [prefixOf(bookings % SHOWS), Math.floor(bookings++ / SHOWS) % SEATS.length];
      return client.transaction(async (tx) => {
        if ((await read(tx, prefix)) !== SEATS.length) throw new Error(`${prefix} lacks a key`);
        tx.put(prefix + seat, VALUE);
      });
    };
    return sum(
      await microsecondsPerCall(
        nodes.map(({ child }) => child),
        book,
        seconds,
      ),
    );
  };
  const [byRange, byName]: [number[], number[]] = [[], []];
  if (!bench.quick) for (const read of [readRange, readByName]) await costOf(read, WARM_UP_SECONDS);
  for (let round = 0; round < bench.rounds; round++) {
    byRange.push(await costOf(readRange, bench.seconds));
    byName.push(await costOf(readByName, bench.seconds));
  }
  await client.close();
  return ratioFigure(
    `range-transactions-${layout}-${keys}`,
    `CPU time of a booking of ten ${keys} keys, ${layout}`,
    { reach: 2, aim: 1, better: 'lower', ...(keys === 'spread' && { stretch: true }) },
    { name: 'tx.range', unit: 'us', rounds: byRange },
    { name: 'tx.getMany', unit: 'us', rounds: byName },
  );
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const node = await startCairn(path.join(bench.folder, 'one'));
  const figures = [await measure(bench, 'one-node', [node], 'tagged')];
  await node.child.stop();
  for (const partitions of bench.quick ? [16] : [1, 16]) {
    const cluster = await startCairnCluster(
      { ...bench, folder: path.join(bench.folder, String(partitions)) },
      partitions,
    );
    const layout = `three-nodes-${partitions}`;
    if (!bench.quick) figures.push(await measure(bench, layout, cluster.nodes, 'tagged'));
    if (partitions > 1) figures.push(await measure(bench, layout, cluster.nodes, 'spread'));
    await cluster.stop();
  }
  return figures;
}

export const rangeTransactions: Row = {
  name: 'range-transactions',
  title: "the nodes' CPU time for a transaction that reads a range, beside one that gets the same keys",
  run,
};
