// Gets of uniformly random keys in a store that is several times as large as the block cache. The files stay in the
// page cache.
import fs from 'node:fs';
import path from 'node:path';
import { CairnClient } from '../../../src/client/index.ts';
import { settle, startCairn, type CairnNode } from '../../runner/cairn-node.ts';
import { CALLS_IN_FLIGHT } from '../../runner/call-cost.ts';
import { userKeyOf, valueOf } from '../../runner/data-set.ts';
import { sendLeanLoad } from '../../runner/lean-load.ts';
import type { Bench, Figure, Row } from '../../runner/row.ts';
import { documentOf } from '../value-sizes.ts';
import { HTTP_CONNECTIONS, type Load } from './loads.ts';
import { rateFigure } from './measure.ts';
import { PROTOCOLS, SIZE_NAMES, SIZES, type Size } from './report.ts';

export const BEYOND_CACHE_PROTOCOLS = ['binary', 'http-lean'] as const;
type Protocol = (typeof BEYOND_CACHE_PROTOCOLS)[number];

/** The default of a machine with 4 GiB. */
const CACHE_MB = 256;
/** `--quick` divides the keys and the cache by this number. */
const QUICK_DIVISOR = 128;
const STORES: Readonly<Record<Size, { readonly keys: number; readonly valueAt: (number: number) => Buffer }>> = {
  '100-bytes': { keys: 10_000_000, valueAt: (number) => Buffer.from(JSON.stringify(valueOf(number))) },
  '2-kb': { keys: 1_000_000, valueAt: () => documentOf(2000).bytes },
};
const DISTINCT_VALUES = 20_000;
/** This prime visits each key once, and not in the order of the keys. */
const STRIDE = 7919;
/** The keys of these requests lie in nearly all blocks of a store. */
const MAX_HTTP_REQUESTS = 1_000_000;

const below = (count: number): number => Math.floor(Math.random() * count);

export function beyondCacheFigureName(protocol: Protocol, size: Size): string {
  return `beyond-cache-${protocol}-${size}`;
}

/** Keeps calls in flight until `hasEnded`. A retry would hide an error. */
async function callUntil(
  { clientPort }: CairnNode,
  hasEnded: () => boolean,
  call: (client: CairnClient) => Promise<unknown>,
): Promise<void> {
  const client = new CairnClient({ endpoints: [`127.0.0.1:${clientPort}`], maxAttempts: 1 });
  const callUntilEnd = async (): Promise<void> => {
    while (!hasEnded()) await call(client);
  };
  try {
    await Promise.all(Array.from({ length: CALLS_IN_FLIGHT }, callUntilEnd));
  } finally {
    await client.close();
  }
}

async function fill(node: CairnNode, keys: number, values: readonly Buffer[]): Promise<void> {
  let puts = 0;
  const put = (client: CairnClient): Promise<unknown> =>
    client.putRaw(userKeyOf((puts++ * STRIDE) % keys), values[below(values.length)]!, {
      contentType: 'application/json',
    });
  await callUntil(node, () => puts === keys, put);
  await settle(node);
}

function loadsOf(keys: number): Readonly<Record<Protocol, Load>> {
  return {
    binary(node, _workload, onResponse, signal) {
      const get = async (client: CairnClient): Promise<void> => {
        const [key, startMs] = [userKeyOf(below(keys)), performance.now()];
        if ((await client.getRaw(key)) === null) throw new Error(`expected a value of ${key}, found none`);
        onResponse(performance.now() - startMs);
      };
      return callUntil(node, () => signal.aborted, get);
    },
    'http-lean'({ httpUrl }, _workload, onResponse, signal) {
      const requests = Array.from({ length: Math.min(keys, MAX_HTTP_REQUESTS) }, () =>
        Buffer.from(`GET /api/v1/kv/${userKeyOf(below(keys))} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n`),
      );
      return sendLeanLoad({ httpUrl, requests, connections: HTTP_CONNECTIONS }, onResponse, signal);
    },
  };
}

async function measureSize(bench: Bench, size: Size): Promise<void> {
  const divisor = bench.quick ? QUICK_DIVISOR : 1;
  const keys = Math.ceil(STORES[size].keys / divisor);
  const values = Array.from({ length: DISTINCT_VALUES / divisor }, (_, number) => STORES[size].valueAt(number));
  const folder = path.join(bench.folder, size);
  const node = await startCairn(folder, [`--block-cache-size-mb=${CACHE_MB / divisor}`]);
  bench.say(`storing ${keys} values of ${SIZES[size].title}`);
  await fill(node, keys, values);
  for (const protocol of BEYOND_CACHE_PROTOCOLS) {
    const name = beyondCacheFigureName(protocol, size);
    const title = `reads of ${SIZES[size].title} beyond the cache, ${PROTOCOLS[protocol]}`;
    const load = loadsOf(keys)[protocol];
    bench.report(await rateFigure({ name, title }, node, load, { operation: 'read', values: [] }, bench));
  }
  await node.child.stop('SIGKILL');
  fs.rmSync(folder, { recursive: true });
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  for (const size of SIZE_NAMES) await measureSize(bench, size);
  return [];
}

export const beyondCache: Row = {
  name: 'beyond-cache',
  title: 'reads of random keys in a store that exceeds the cache, with values of 100 bytes and 2 KB',
  run,
};
