// What encryption at rest costs: the same node with and without a key, in turns.
import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { KEY_BYTES, keyLine, masterKey } from '../../src/encoding/codec/encryption-keys.ts';
import { metric, startCairn, type CairnNode } from '../runner/cairn-node.ts';
import { compact, KEY_COUNT, preload } from '../runner/data-set.ts';
import { httpLoad, sendLoad } from '../runner/http-load.ts';
import type { Bench, Figure, Row } from '../runner/row.ts';
import { interleave, ratioFigure } from '../runner/statistics.ts';

const CONNECTIONS = 64;
/** The differences are small, so the row has more rounds than others. */
const ROUNDS = 9;
/** GETs ask for the first KEY_COUNT of these, which lie in all blocks. */
const COLD_KEY_COUNT = 1_000_000;
const SMALLEST_CACHE = '--block-cache-size-mb=1';
/** So many cold GETs must miss the block cache, and so many cached ones must hit it. */
const MIN_SHARE = 0.8;

/** The encrypted node, and the plain one. */
type Pair = readonly [CairnNode, CairnNode];

interface Measure {
  readonly name: string;
  readonly title: string;
  readonly reach: number;
  readonly aim: number;
  /** Resolves with operations a second. */
  readonly run: (node: CairnNode, seconds: number) => Promise<number>;
}

/** About 100 bytes that LZ4 halves. A block that shrinks to nothing would be too cheap to decrypt. */
function halfRandomValue(number: number): unknown {
  return { name: `John${number}`, token: randomBytes(24).toString('base64url'), pad: 'x'.repeat(36) };
}

/** All keys are in tables afterwards. */
async function startPair(folder: string, keyCount: number, flags: readonly string[]): Promise<Pair> {
  const keyFile = path.join(folder, 'keys');
  fs.mkdirSync(folder);
  fs.writeFileSync(keyFile, `${keyLine(masterKey(randomBytes(KEY_BYTES)))}\n`, { mode: 0o600 });
  const start = async (name: string, ...more: readonly string[]): Promise<CairnNode> => {
    const node = await startCairn(path.join(folder, name), [...flags, ...more]);
    await preload(node, keyCount, undefined, halfRandomValue);
    await compact(node);
    return node;
  };
  return [await start('encrypted', `--encryption-key-file=${keyFile}`), await start('plain')];
}

/** Each of these prefixes has 1,111 keys, so the ranges read nearly all blocks. */
async function fillCache({ httpUrl }: CairnNode): Promise<void> {
  for (let digits = 10; digits < 100; digits++) {
    await (await fetch(`${httpUrl}/api/v1/kv/range?prefix=user:${digits}&limit=1000`)).arrayBuffer();
  }
}

async function get(node: CairnNode, seconds: number, outcome: 'hits' | 'misses'): Promise<number> {
  const counter = `cairn_block_cache_${outcome}_total`;
  const before = await metric(node, counter);
  const { requests, perSecond } = await sendLoad('GET', node.httpUrl, CONNECTIONS, seconds);
  const count = (await metric(node, counter)) - before;
  if (count < MIN_SHARE * requests) {
    throw new Error(`expected that nearly all of ${requests} GETs are ${outcome} of the block cache, found ${count}`);
  }
  return perSecond;
}

/** Each round writes all tables again. */
async function compactedKeysPerSecond(node: CairnNode, keyCount: number): Promise<number> {
  const startedMs = performance.now();
  await compact(node);
  return (keyCount * 1000) / (performance.now() - startedMs);
}

async function compare(pair: Pair, bench: Bench, { name, title, reach, aim, run }: Measure): Promise<Figure> {
  const contestants = pair.map((node, i) => ({
    name: `${name}, ${i === 0 ? 'encrypted' : 'plain'}`,
    run: (seconds: number) => run(node, seconds),
  }));
  const rounds = bench.quick ? 1 : ROUNDS;
  const [encrypted = [], plain = []] = await interleave(rounds, bench.seconds, contestants, bench.say);
  return ratioFigure(
    `encryption-${name}`,
    `${title}, encrypted`,
    { reach, aim, better: 'higher' },
    { name: 'Cairn', unit: '/s', rounds: encrypted },
    { name: 'no encryption', unit: '/s', rounds: plain },
  );
}

async function withCache(bench: Bench): Promise<Figure[]> {
  const pair = await startPair(path.join(bench.folder, 'cached'), KEY_COUNT, []);
  await Promise.all(pair.map(fillCache));
  const cached = await compare(pair, bench, {
    ...{ name: 'cached-get', title: 'HTTP GET from the block cache', reach: 0.98, aim: 1 },
    run: (node, seconds) => get(node, seconds, 'hits'),
  });
  const put = await compare(pair, bench, {
    ...{ name: 'put', title: `HTTP PUT, ${CONNECTIONS} connections`, reach: 0.9, aim: 0.97 },
    run: (node, seconds) => httpLoad('PUT', node.httpUrl, CONNECTIONS, seconds),
  });
  await Promise.all(pair.map(({ child }) => child.stop()));
  return [put, cached];
}

async function withoutCache(bench: Bench): Promise<Figure[]> {
  const keyCount = bench.quick ? KEY_COUNT : COLD_KEY_COUNT;
  const pair = await startPair(path.join(bench.folder, 'cold'), keyCount, [SMALLEST_CACHE]);
  const cold = await compare(pair, bench, {
    ...{ name: 'cold-get', title: 'HTTP GET that misses the block cache', reach: 0.75, aim: 0.8 },
    run: (node, seconds) => get(node, seconds, 'misses'),
  });
  if (!bench.wants('encryption-compaction')) return [cold];
  const compaction = await compare(pair, bench, {
    ...{ name: 'compaction', title: 'keys that a compaction writes again', reach: 0.7, aim: 0.75 },
    run: (node) => compactedKeysPerSecond(node, keyCount),
  });
  return [cold, compaction];
}

export const encryption: Row = {
  name: 'encryption',
  title: 'what encryption at rest costs a PUT, a GET and a compaction',
  run: async (bench) => [...(await withCache(bench)), ...(await withoutCache(bench))],
};
