// What the built-in HTTP server (`--http-server node`) costs beside uWebSockets.js. The newest Node.js may have no
// build of uWebSockets.js, so the built-in server can run on another executable (`--other-node`). The servers take
// turns within one run, so they meet similar noise.
import fs from 'node:fs';
import path from 'node:path';
import { findUws } from '../../src/platform/http/uws-library.js';
import { runCommand, runtimeOf, startCairn } from '../runner/cairn-node.js';
import { Child, isInstalled, root } from '../runner/child.js';
import { preload, userKeyOf } from '../runner/data-set.js';
import { sendLoad } from '../runner/http-load.js';
import { localPort } from '../runner/loopback.js';
import { Unavailable, type Bar, type Bench, type Figure, type Row, type Series } from '../runner/row.js';
import { interleave, ratioFigure } from '../runner/statistics.js';

/** The bars are multiples of the reference's CPU time, without TLS. */
const UWS_BARS: Readonly<Record<Method, Bar>> = {
  GET: { reach: 1.7, aim: 1.2, better: 'lower' },
  PUT: { reach: 1.35, aim: 1, better: 'lower' },
};
const BARE_BAR: Bar = { reach: 1.4, aim: 1, better: 'lower' };
const CONNECTIONS = 64;
/** V8 has compiled the hot code after this many requests. A busy machine needs longer for them. */
const WARM_UP_REQUESTS = 50_000;
const MAX_WARM_UP_MS = 10_000;
/** wrk opens new connections for each round. On a busy machine, their TLS handshakes can fill a short round. */
const MIN_TLS_SECONDS = 5;

type Method = 'GET' | 'PUT';

interface Server {
  readonly name: string;
  readonly child: Child;
  readonly httpUrl: string;
}

interface Measured {
  readonly cpu: Series;
  readonly rate: Series;
}

async function startFilled(bench: Bench, httpServer: 'node' | 'uws', hasTls: boolean): Promise<Server> {
  const folder = fs.mkdtempSync(path.join(bench.folder, `${httpServer}-`));
  const executable = httpServer === 'node' ? bench.otherNode : undefined;
  const flags = [`--http-server=${httpServer}`];
  const plain = await startCairn(folder, flags, root, executable);
  const name = await runtimeOf(plain);
  await preload(plain);
  if (!hasTls) return { ...plain, name };

  // `preload` does not trust a new authority, so the node gets its certificate by a restart.
  await runCommand(plain, 'cert', 'ca', '--dir', folder);
  await runCommand(plain, 'cert', 'node', 'n1', '--host', '127.0.0.1', '--dir', folder);
  await plain.child.stop('SIGKILL');
  flags.push(`--tls-cert=${folder}/node-n1.crt`, `--tls-key=${folder}/node-n1.key`);
  const secure = await startCairn(folder, flags, root, executable);
  // This read waits until the node has applied its log.
  await runCommand(secure, 'get', userKeyOf(0), `--tls-ca=${folder}/ca.crt`);
  return { name, child: secure.child, httpUrl: secure.httpUrl.replace('http:', 'https:') };
}

async function startBare({ otherNode = process.execPath }: Bench): Promise<Server> {
  const name = 'bare node:http';
  const port = await localPort();
  const program = path.join(root, 'dist/bench/ceilings/node-http-get.js');
  const child = new Child(name, otherNode, [program], { PORT: String(port) });
  await child.line((line) => (line === 'ready' ? true : null));
  return { name, child, httpUrl: `http://127.0.0.1:${port}` };
}

function load(method: Method, url: string, seconds: number): ReturnType<typeof sendLoad> {
  return sendLoad(method, url, CONNECTIONS, url.startsWith('https:') ? Math.max(seconds, MIN_TLS_SECONDS) : seconds);
}

async function warmUp({ httpUrl }: Server, method: Method): Promise<void> {
  const endMs = performance.now() + MAX_WARM_UP_MS;
  let answered = 0;
  while (answered < WARM_UP_REQUESTS && performance.now() < endMs) {
    answered += (await load(method, httpUrl, 2)).requests;
  }
}

async function measure(
  bench: Bench,
  method: Method,
  servers: readonly [Server, Server],
): Promise<[Measured, Measured]> {
  if (Number.isNaN(servers[0].child.cpuMs())) throw new Unavailable('CPU time is read from /proc, which is not here');
  if (!bench.quick) await Promise.all(servers.map((server) => warmUp(server, method)));
  const microseconds: [number[], number[]] = [[], []];
  const contestants = servers.map(({ name, child, httpUrl }, i) => ({
    name: `${method}, ${name}`,
    run: async (seconds: number): Promise<number> => {
      const beforeMs = child.cpuMs();
      const { requests, perSecond } = await load(method, httpUrl, seconds);
      microseconds[i]!.push(((child.cpuMs() - beforeMs) * 1000) / requests);
      return perSecond;
    },
  }));
  const rates = await interleave(bench.rounds, bench.seconds, contestants, bench.say);
  const measured = (i: 0 | 1): Measured => ({
    // The slice drops the warm-up round of `interleave`.
    cpu: { name: servers[i].name, unit: 'µs', rounds: microseconds[i].slice(-bench.rounds) },
    rate: { name: servers[i].name, unit: '/s', rounds: rates[i]! },
  });
  return [measured(0), measured(1)];
}

async function compareWithUws(bench: Bench, hasTls: boolean): Promise<void> {
  const nameOf = (method: Method): string => `node-http-${method.toLowerCase()}-${hasTls ? 'tls' : 'uws'}`;
  // The GETs come first, so that the flushes and compactions of the PUTs do not count as their CPU time.
  const methods = (['GET', 'PUT'] as const).filter((method) => bench.wants(`${nameOf(method)}-rate`));
  if (methods.length === 0) return;
  const servers = await Promise.all([startFilled(bench, 'node', hasTls), startFilled(bench, 'uws', hasTls)]);
  for (const method of methods) {
    const [ours, uws] = await measure(bench, method, servers);
    const title = `built-in server, ${method}${hasTls ? ' with TLS' : ''}`;
    bench.report(
      ratioFigure(nameOf(method), `${title}: CPU time`, hasTls ? null : UWS_BARS[method], ours.cpu, uws.cpu),
    );
    bench.report(ratioFigure(`${nameOf(method)}-rate`, `${title}: rate`, null, ours.rate, uws.rate));
  }
  await Promise.all(servers.map(({ child }) => child.stop()));
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  if (!isInstalled('wrk')) throw new Unavailable('an equal load on two servers needs wrk, found none');
  if (findUws().library === null) bench.say('no build of uWebSockets.js runs here, so only node:http is compared');
  else for (const hasTls of [false, true]) await compareWithUws(bench, hasTls);
  if (!bench.wants('node-http-get')) return [];
  const [ours, bare] = await measure(bench, 'GET', [await startFilled(bench, 'node', false), await startBare(bench)]);
  return [ratioFigure('node-http-get', 'built-in server, GET: CPU time', BARE_BAR, ours.cpu, bare.cpu)];
}

export const nodeHttpGet: Row = {
  name: 'node-http-get',
  title: 'GETs and PUTs with --http-server node, also with TLS, against uWebSockets.js and bare node:http',
  run,
};
