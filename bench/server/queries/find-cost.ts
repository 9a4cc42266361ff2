import { startCairn, type CairnNode } from '../../runner/cairn-node.js';
import { compact } from '../../runner/data-set.js';
import { Unavailable, type Bench, type Figure, type Row } from '../../runner/row.js';
import { HTTP_PROTOCOL, httpPost, socketLoad } from '../../runner/socket-load.js';
import { interleave, ratioFigure, type Contestant } from '../../runner/statistics.js';
import { createIndex, loadOrders, orderOf, PREFIX } from './orders.js';

const ORDERS = 200_000;
const CONNECTIONS = 8;
/** Long enough to fill the block cache. Otherwise cache misses would make the GETs look expensive. */
const WARM_UP_SECONDS = 10;

function getRequest(number: number): Buffer {
  return Buffer.from(`GET /api/v1/kv/${PREFIX}${number} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n`);
}

function findRequest(number: number): Buffer {
  return httpPost('/api/v1/query', { prefix: PREFIX, filter: { customer: orderOf(number).customer } });
}

/** Measures the node's CPU time for each request, in microseconds. Each round asks for new random orders. */
function cpuOf(name: string, node: CairnNode, count: number, requestOf: (number: number) => Buffer): Contestant {
  const port = Number(new URL(node.httpUrl).port);
  const runRound = async (seconds: number): Promise<number> => {
    const requests = Array.from({ length: count }, () => requestOf(Math.floor(Math.random() * count)));
    const [startCpuMs, startMs] = [node.child.cpuMs(), performance.now()];
    const rate = await socketLoad({ port, protocol: HTTP_PROTOCOL, requests, connections: CONNECTIONS }, seconds);
    const busyCores = (node.child.cpuMs() - startCpuMs) / (performance.now() - startMs);
    return (busyCores * 1e6) / rate;
  };
  return { name, run: runRound };
}

async function run({ folder, quick, rounds, seconds, say }: Bench): Promise<readonly Figure[]> {
  if (process.platform !== 'linux') throw new Unavailable('the CPU time of a node is read from /proc, so on Linux');
  const count = quick ? 2000 : ORDERS;
  const node = await startCairn(folder);
  await loadOrders(node, count);
  await createIndex(node, 'by-customer', PREFIX, ['customer']);
  await compact(node);
  const contestants = [cpuOf('µs of a find', node, count, findRequest), cpuOf('µs of a GET', node, count, getRequest)];
  if (!quick) for (const contestant of contestants) await contestant.run(WARM_UP_SECONDS);
  const [finds = [], gets = []] = await interleave(rounds, seconds, contestants, say);
  return [
    ratioFigure(
      'query-find-cpu',
      `CPU time of a find by an index, ${count.toLocaleString('en')} values, ${CONNECTIONS} in progress`,
      { reach: 8, aim: 3, better: 'lower' },
      { name: 'Cairn', unit: 'µs', rounds: finds },
      { name: 'a GET', unit: 'µs', rounds: gets },
    ),
  ];
}

export const findCost: Row = { name: 'queries-find', title: 'what a find by an index costs', run };
