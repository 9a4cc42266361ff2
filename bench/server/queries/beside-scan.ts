import { binaryLoad, buildBinaryLoad } from '../../runner/binary-load.ts';
import { startCairn } from '../../runner/cairn-node.ts';
import { compact, KEY_COUNT, post } from '../../runner/data-set.ts';
import type { Bench, Figure, Row } from '../../runner/row.ts';
import { interleave, median } from '../../runner/statistics.ts';
import { loadOrders, PREFIX, RARE } from './orders.ts';

const ORDERS = 1_000_000;
const GETS_PER_SECOND = 5000;

async function run({ folder, quick, rounds, seconds, say }: Bench): Promise<readonly Figure[]> {
  buildBinaryLoad();
  const count = quick ? 20_000 : ORDERS;
  const node = await startCairn(folder);
  const load = { port: node.clientPort, connections: 16, pipeline: 16, keys: KEY_COUNT };
  await binaryLoad({ ...load, op: 'put', requests: KEY_COUNT, sequential: true });
  await loadOrders(node, count);
  await compact(node);
  // The loop is open, so a GET that a stall keeps back counts with its whole wait.
  const p99Us = async (duration: number): Promise<number> =>
    1000 * (await binaryLoad({ ...load, op: 'get', ratePerSecond: GETS_PER_SECOND, seconds: duration })).p99Ms;
  const p99BesideScansUs = async (duration: number): Promise<number> => {
    const gets = { areOver: false };
    const scan = async (): Promise<void> => {
      const query = { prefix: PREFIX, filter: RARE, limit: 1000, timeout: 300 };
      while (!gets.areOver) await post(`${node.httpUrl}/api/v1/query`, query);
    };
    const [p99] = await Promise.all([p99Us(duration).finally(() => (gets.areOver = true)), scan()]);
    return p99;
  };
  const contestants = [
    { name: 'p99 of GET alone, us', run: p99Us },
    { name: 'p99 of GET beside scans, us', run: p99BesideScansUs },
  ];
  const [alone = [], beside = []] = await interleave(rounds, seconds, contestants, say);
  const aloneMs = median(alone) / 1000;
  const addedMs = beside.map((p99) => p99 / 1000 - aloneMs);
  return [
    {
      name: 'get-p99-beside-query',
      title: `what scans of ${count.toLocaleString('en')} values add to the p99 of GET`,
      against: `GET alone: ${aloneMs.toFixed(2)} ms`,
      value: median(addedMs),
      unit: 'ms',
      bar: { reach: 20, aim: 5, better: 'lower' },
      ours: { name: 'Cairn', unit: 'ms', rounds: addedMs },
      reference: null,
    },
  ];
}

export const besideScan: Row = { name: 'queries-beside', title: 'p99 of GET beside a query that scans', run };
