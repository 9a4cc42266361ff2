import path from 'node:path';
import autocannon from 'autocannon';
import { isInstalled, root, runTool } from './child.js';
import { KEY_COUNT, valueOf } from './data-set.js';
import { Unavailable } from './row.js';

/** `RANGE`: a GET of 100 items. `KEYED-PUT`: a PUT with an Idempotency-Key, which needs wrk. */
type Call = 'GET' | 'PUT' | 'KEYED-PUT' | 'RANGE';

/** Requests per second of a closed loop, measured by wrk, or by autocannon if wrk is missing. */
export async function httpLoad(call: Call, url: string, connections: number, seconds: number): Promise<number> {
  return isInstalled('wrk')
    ? await wrk(call, url, connections, seconds)
    : await cannon(call, url, connections, seconds);
}

export function httpLoadTool(): string {
  return isInstalled('wrk') ? 'wrk -t1' : 'autocannon';
}

async function wrk(call: Call, url: string, connections: number, seconds: number): Promise<number> {
  const script = path.join(root, `bench/wrk/${call.toLowerCase()}.lua`);
  const output = await runTool('wrk', ['-t1', `-c${connections}`, `-d${seconds}s`, '-s', script, url]);
  const bad = /Non-2xx or 3xx responses: (\d+)|Socket errors: (.*)/.exec(output);
  const perSecond = Number(/Requests\/sec:\s+([\d.]+)/.exec(output)?.[1]);
  if (bad !== null || !(perSecond > 0))
    throw new Error(`${call} ${url}: expected answers of 2xx only, wrk printed:\n${output}`);
  return perSecond;
}

async function cannon(call: Call, url: string, connections: number, seconds: number): Promise<number> {
  if (call === 'KEYED-PUT') throw new Unavailable('a new Idempotency-Key for each request needs wrk, found none');
  const body = call === 'PUT' ? { body: JSON.stringify({ value: valueOf(30) }) } : {};
  const requests = Array.from({ length: 1000 }, (_, i) => ({
    method: call === 'PUT' ? ('PUT' as const) : ('GET' as const),
    path: `/api/v1/kv/${call === 'RANGE' ? rangeOf(i) : `user:${(i * 7919) % KEY_COUNT}`}`,
    headers: { 'content-type': 'application/json' },
    ...body,
  }));
  const result = await autocannon({ url, connections, duration: seconds, requests });
  if (result.non2xx > 0 || result.errors > 0)
    throw new Error(`${call} ${url}: ${result.non2xx} answers not 2xx, ${result.errors} errors`);
  return result.requests.average;
}

/** The same ranges as in bench/wrk/range.lua. */
function rangeOf(i: number): string {
  return `range?prefix=key:${String((i * 7919) % (KEY_COUNT / 1000)).padStart(9, '0')}&limit=100`;
}
