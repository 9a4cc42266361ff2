// The data of each cluster, the loads, and their bars.
import { encodeRequestFrame } from '../../../src/encoding/codec/client-protocol.ts';
import type { CairnCluster } from '../../runner/cairn-cluster.ts';
import { preload, rangeKeyOf, VALUE_TEXT } from '../../runner/data-set.ts';
import { partitionTags } from '../../runner/partition-tags.ts';
import type { Bar } from '../../runner/row.ts';

export const LOAD_KEYS = 20_000;
const RANGE_ITEMS = 100;
const FILL_BATCHES = 47;
/** Each tag has RANGE_ITEMS keys. Every partition gets the same number of tags, whatever the partition count is. */
const TAGS = partitionTags(256);
/** The generator overwrites this id with another varint of two bytes. */
export const PREPARED_ID = 128;

interface PreparedRequest {
  /** The key by which the request is routed. */
  readonly key: string;
  readonly bytes: Uint8Array;
}

export interface Load {
  readonly name: string;
  readonly title: string;
  /** bench/load/routed-load.c explains each routing. */
  readonly routing: 'any-node' | 'leader' | 'leader-first' | 'least-busy';
  readonly inFlightPerNode: number;
  /** A shorter response is an error. This catches a read that finds nothing. */
  readonly minResponseBytes: number;
  /** By the number of nodes, as multiples of three nodes. */
  readonly bars: Readonly<Record<number, Bar>>;
  /** `number` is below LOAD_KEYS. */
  readonly request: (number: number) => PreparedRequest;
}

const GET = { inFlightPerNode: 256, minResponseBytes: 90 };
const PUT = { inFlightPerNode: 256, minResponseBytes: 0 };
const RANGE = { inFlightPerNode: 32, minResponseBytes: 10_000 };

/** The writes come last, so that the reads find the same data in every cluster. */
export const LOADS: readonly Load[] = [
  {
    ...GET,
    name: 'client-get',
    title: 'GET, routed as by the client',
    routing: 'leader-first',
    bars: { 6: bar(1.5, 2), 9: bar(2.2, 3) },
    request(number) {
      const key = rangeKeyOf(number);
      return { key, bytes: encodeRequestFrame({ id: PREPARED_ID, get: { key: Buffer.from(key) } }) };
    },
  },
  {
    ...GET,
    name: 'http-get',
    title: 'HTTP GET at any node',
    routing: 'any-node',
    bars: { 6: aimOnly(1.9), 9: aimOnly(2.7) },
    request: (number) => httpRequest('GET', rangeKeyOf(number)),
  },
  {
    ...RANGE,
    name: 'tag-range',
    title: 'range in a hash tag, routed as by the client',
    routing: 'least-busy',
    bars: { 6: aimOnly(2), 9: bar(1.8, 3) },
    request(number) {
      const key = tagPrefixOf(number);
      const range = { startKey: Buffer.from(key), endKey: Buffer.from(`${key}~`), limit: RANGE_ITEMS };
      return { key, bytes: encodeRequestFrame({ id: PREPARED_ID, range }) };
    },
  },
  {
    ...RANGE,
    name: 'http-range',
    title: 'HTTP range over all keys',
    routing: 'any-node',
    bars: { 6: aimOnly(1), 9: bar(0.6, 1) },
    request: (number) =>
      httpRequest('GET', `range?limit=${RANGE_ITEMS}&startKey=${rangeKeyOf(number % (LOAD_KEYS - RANGE_ITEMS))}`),
  },
  {
    ...PUT,
    name: 'client-put',
    title: 'PUT, routed as by the client',
    routing: 'leader',
    bars: { 6: bar(1.7, 2), 9: bar(2.2, 3) },
    request(number) {
      const key = `written:${number}`;
      return {
        key,
        bytes: encodeRequestFrame({ id: PREPARED_ID, put: { key: Buffer.from(key), value: Buffer.from(VALUE_TEXT) } }),
      };
    },
  },
  {
    ...PUT,
    name: 'http-put',
    title: 'HTTP PUT at any node',
    routing: 'any-node',
    bars: { 6: aimOnly(1.8), 9: aimOnly(2.5) },
    request: (number) => httpRequest('PUT', `written:${number}`, `{"value":${VALUE_TEXT}}`),
  },
];

function bar(reach: number, aim: number): Bar {
  return { reach, aim, better: 'higher' };
}

function aimOnly(aim: number): Bar {
  return { ...bar(aim, aim), stretch: true };
}

function tagPrefixOf(number: number): string {
  return `order:{${TAGS[number % TAGS.length]!}}:`;
}

export function httpRequest(method: 'GET' | 'PUT', target: string, body = ''): PreparedRequest {
  const length = body === '' ? '' : `Content-Length: ${body.length}\r\n`;
  const text = `${method} /api/v1/kv/${target} HTTP/1.1\r\nHost: 127.0.0.1\r\n${length}\r\n${body}`;
  return { key: '', bytes: Buffer.from(text) };
}

/** The nodes get the batches in turn, because leaderships follow writes that arrive at one node. */
export async function fill({ nodes }: CairnCluster): Promise<void> {
  const keys = [
    ...Array.from({ length: LOAD_KEYS }, (_, i) => rangeKeyOf(i)),
    ...Array.from({ length: TAGS.length * RANGE_ITEMS }, (_, i) => `${tagPrefixOf(i)}${i}`),
  ];
  for (let batch = 0; batch < FILL_BATCHES; batch++) {
    const share = keys.filter((_, i) => i % FILL_BATCHES === batch);
    await preload(nodes[batch % nodes.length]!, share.length, (i) => share[i]!);
  }
}
