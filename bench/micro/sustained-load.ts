// A long mix of writes, scans and watches, to test a running node under a memory limit:
//   CAIRN_TOKEN=... NODE_EXTRA_CA_CERTS=ca.crt node dist/bench/micro/sustained-load.js URL [SECONDS]
// The load writes up to 7 MB/s under the prefix `load:`, and does not delete the keys.
import { randomBytes, randomInt } from 'node:crypto';
import http, { type IncomingMessage } from 'node:http';
import https from 'node:https';
import { setTimeout as sleep } from 'node:timers/promises';

const [url = '', seconds = '480'] = process.argv.slice(2);
if (!URL.canParse(url) || !(Number(seconds) > 0)) throw new Error('usage: sustained-load.js URL [SECONDS]');
const token = process.env['CAIRN_TOKEN'];
/** Keys are spread over the prefixes `load:000` to `load:999`, so each digit of a prefix selects a tenth. */
const DIGITS = 3;
const BATCH_KEYS = 200;
const REPORT_MS = 30_000;
const RETRY_MS = 1000;
const STALL_MS = 40_000;
/** Random text, so that compression saves little. */
const TEXT = randomBytes(3 << 20).toString('base64');

const totals = new Map<string, number>();
let keyCount = 0;

function count(name: string, amount = 1): void {
  totals.set(name, (totals.get(name) ?? 0) + amount);
}

function randomPrefix(digits: number): string {
  return `load:${String(randomInt(10 ** digits)).padStart(digits, '0')}`;
}

function newKey(): string {
  return `${randomPrefix(DIGITS)}:${keyCount++}`;
}

function newValue(textBytes: number): string {
  const start = randomInt(TEXT.length - textBytes);
  return `{"shop":${randomInt(100)},"total":${randomInt(10_000)},"text":"${TEXT.slice(start, start + textBytes)}"}`;
}

async function send(method: string, path: string, body = '', accept = '*/*'): Promise<IncomingMessage> {
  const headers = { Accept: accept, ...(token !== undefined && { Authorization: `Bearer ${token}` }) };
  const { request } = url.startsWith('https:') ? https : http;
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request(new URL(`/api/v1/${path}`, url), { method, headers }, resolve)
      .on('error', reject)
      .end(body);
  });
  if (response.statusCode === 200) return response;
  response.resume();
  throw new Error(`status ${response.statusCode}`);
}

async function read(response: IncomingMessage, total = 'MB read', pauseMs = 0): Promise<void> {
  for await (const chunk of response as AsyncIterable<Buffer>) {
    count(total, chunk.length / 1e6);
    if (pauseMs > 0) await sleep(pauseMs);
  }
}

async function write(method: string, path: string, body: string): Promise<void> {
  await read(await send(method, path, body));
  count('MB written', body.length / 1e6);
}

function put(textBytes: number): Promise<void> {
  return write('PUT', `kv/${newKey()}`, `{"value":${newValue(textBytes)}}`);
}

function putBatch(): Promise<void> {
  const members = Array.from({ length: BATCH_KEYS }, () => `"${newKey()}":${newValue(1000)}`);
  return write('POST', 'kv/batch', `{${members.join(',')}}`);
}

async function query(path: string, members: object): Promise<void> {
  await read(await send('POST', path, JSON.stringify({ prefix: randomPrefix(1), timeout: 300, ...members })));
}

async function watch(prefix: string, pauseMs: number): Promise<void> {
  await read(await send('GET', `watch?prefix=${prefix}`), 'MB watched', pauseMs);
}

/** The node disconnects a client that reads nothing, so a stalled watch is replaced after a while. */
async function stall(): Promise<void> {
  const response = await send('GET', 'watch?prefix=load:');
  await sleep(STALL_MS);
  response.destroy();
}

/** Starts clients that each make at most one call per interval, until the process exits. */
function start(name: string, clients: number, intervalMs: number, call: () => Promise<void>): void {
  const repeat = async (): Promise<never> => {
    await sleep(randomInt(intervalMs));
    for (;;) {
      const interval = sleep(intervalMs);
      try {
        await call();
        count(name);
      } catch (error) {
        count(`${name}: ${String(error)}`);
        await sleep(RETRY_MS);
      }
      await interval;
    }
  };
  for (let i = 0; i < clients; i++) void repeat();
}

function report(): void {
  const figures = [...totals].map(([name, total]) => `${name} ${Math.round(total)}`).toSorted();
  process.stdout.write(`${Math.round(process.uptime())} s: ${figures.join(', ')}\n`);
}

start('small puts', 32, 200, () => put(100));
start('batches', 8, 350, putBatch);
start('large puts', 4, 2000, () => put(1_000_000));
start('ranges', 4, 2000, async () => read(await send('GET', `kv/range?prefix=${randomPrefix(DIGITS)}&limit=1000`)));
start('exports', 2, 40_000, async () =>
  read(await send('GET', `kv/range?prefix=${randomPrefix(1)}`, '', 'application/x-ndjson')),
);
start('queries', 1, 15_000, () => query('query', { filter: { shop: 7 }, sort: ['-total'], limit: 100 }));
start('aggregates', 1, 15_000, () => query('aggregate', { groupBy: ['shop'], compute: { sum: { $sum: 'total' } } }));
start('ended watches', 260, 5000, () => watch(randomPrefix(DIGITS), 0));
start('ended slow watches', 20, 5000, () => watch(randomPrefix(1), 250));
start('stalled watches', 20, STALL_MS, stall);

setInterval(report, REPORT_MS);
await sleep(Number(seconds) * 1000);
report();
process.exit(0);
