import path from 'node:path';
import autocannon from 'autocannon';
import { isInstalled, root, runTool } from './child.ts';
import { KEY_COUNT, valueOf } from './data-set.ts';
import { Unavailable } from './row.ts';

/**
 * `RANGE`: a GET of 100 items. `BATCH`: 100 puts. `KEYED-PUT`: a PUT with an Idempotency-Key.
 * `ORDER-PUT`: a PUT whose value differs each time. These two need wrk.
 */
export type Call = 'GET' | 'STALE-GET' | 'PUT' | 'KEYED-PUT' | 'ORDER-PUT' | 'RANGE' | 'BATCH';

export const PUTS_PER_BATCH = 100;

interface Answered {
  readonly requests: number;
  readonly perSecond: number;
}

/** Requests per second of a closed loop, measured by wrk, or by autocannon if wrk is missing. */
export async function httpLoad(call: Call, url: string, connections: number, seconds: number): Promise<number> {
  return (await sendLoad(call, url, connections, seconds)).perSecond;
}

/** The same load, with the number of its requests. */
export function sendLoad(call: Call, url: string, connections: number, seconds: number): Promise<Answered> {
  if (isInstalled('wrk')) return wrk(call.toLowerCase(), url, connections, seconds);
  if (call === 'KEYED-PUT' || call === 'ORDER-PUT')
    return Promise.reject(new Unavailable('requests that never repeat need wrk, found none'));
  return cannon(
    Array.from({ length: 1000 }, (_, i) => REQUESTS[call](i)),
    url,
    connections,
    seconds,
  );
}

/** Posts the same JSON to `url` in a closed loop. */
export function postLoad(url: string, body: string, connections: number, seconds: number): Promise<Answered> {
  if (isInstalled('wrk')) return wrk('post', url, connections, seconds, { BODY: body });
  return cannon([{ method: 'POST', path: new URL(url).pathname, body }], url, connections, seconds);
}

export function httpLoadTool(): string {
  return isInstalled('wrk') ? 'wrk -t1' : 'autocannon';
}

/** `name` is that of a script in bench/wrk/. */
export async function wrk(
  name: string,
  url: string,
  connections: number,
  seconds: number,
  env: NodeJS.ProcessEnv = {},
): Promise<Answered> {
  const script = path.join(root, `bench/wrk/${name}.lua`);
  const args = ['-t1', `-c${connections}`, `-d${seconds}s`, '--timeout=10s', '-s', script, url];
  const output = await runTool('wrk', args, env);
  const bad = /Non-2xx or 3xx responses: (\d+)|Socket errors: (.*)/.exec(output);
  const perSecond = Number(/Requests\/sec:\s+([\d.]+)/.exec(output)?.[1]);
  if (bad !== null || !(perSecond > 0))
    throw new Error(`${name} ${url}: expected answers of 2xx only, wrk printed:\n${output}`);
  return { requests: Number(/(\d+) requests in/.exec(output)?.[1]), perSecond };
}

async function cannon(
  calls: readonly autocannon.Request[],
  url: string,
  connections: number,
  seconds: number,
): Promise<Answered> {
  const headers = { 'content-type': 'application/json' };
  const requests = calls.map((call) => ({ headers, ...call }));
  const result = await autocannon({ url, connections, duration: seconds, requests });
  if (result.non2xx > 0 || result.errors > 0)
    throw new Error(`${calls[0]?.method} ${url}: ${result.non2xx} answers not 2xx, ${result.errors} errors`);
  return { requests: result.requests.total, perSecond: result.requests.average };
}

/** The same requests as in bench/wrk/. */
const REQUESTS: Readonly<Record<Exclude<Call, 'KEYED-PUT' | 'ORDER-PUT'>, (i: number) => autocannon.Request>> = {
  GET: (i) => ({ method: 'GET', path: `/api/v1/kv/${keyOf(i)}` }),
  'STALE-GET': (i) => ({ method: 'GET', path: `/api/v1/kv/${keyOf(i)}?consistency=stale` }),
  PUT: (i) => ({ method: 'PUT', path: `/api/v1/kv/${keyOf(i)}`, body: JSON.stringify({ value: valueOf(30) }) }),
  RANGE: (i) => {
    const prefix = `key:${String((i * 7919) % (KEY_COUNT / 1000)).padStart(9, '0')}`;
    return { method: 'GET', path: `/api/v1/kv/range?prefix=${prefix}&limit=100` };
  },
  BATCH: (i) => {
    const puts = Array.from({ length: PUTS_PER_BATCH }, (_, k) => [keyOf(i * PUTS_PER_BATCH + k), valueOf(30)]);
    return { method: 'POST', path: '/api/v1/kv/batch', body: JSON.stringify(Object.fromEntries(puts)) };
  },
};

function keyOf(i: number): string {
  return `user:${(i * 7919) % KEY_COUNT}`;
}
