// What the built-in HTTP server (`--http-server node`) costs beside uWebSockets.js on the same Node.js. Both servers are
// loaded at the same time, so they meet the same noise. One run of wrk spans the warm-up and all rounds, so no round
// includes a handshake. The nodes' metrics count the requests of a round.
import { once } from 'node:events';
import fs from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { findUws } from '../../src/platform/http/uws-library.ts';
import { runCommand, runtimeOf, startCairn } from '../runner/cairn-node.ts';
import { isInstalled, type Child } from '../runner/child.ts';
import { preload, userKeyOf } from '../runner/data-set.ts';
import { sendLoad } from '../runner/http-load.ts';
import { Unavailable, type Bar, type Bench, type Figure, type Row, type Series } from '../runner/row.ts';
import { ratioFigure, sum } from '../runner/statistics.ts';

/** The bars are multiples of the reference's CPU time, without TLS. */
const UWS_BARS: Readonly<Record<Method, Bar>> = {
  GET: { reach: 1.7, aim: 1.2, better: 'lower' },
  PUT: { reach: 1.35, aim: 1, better: 'lower' },
};
const CONNECTIONS = 64;
const WARM_UP_SECONDS = 6;
/** The load must outlast the last reading of the metrics. */
const MARGIN_SECONDS = 1;

type Method = 'GET' | 'PUT';

interface Server {
  readonly name: string;
  readonly child: Child;
  readonly httpUrl: string;
  readonly managementUrl: string;
  /** The certificate authority of a node with TLS. */
  readonly ca?: Buffer;
}

async function startFilled(bench: Bench, httpServer: 'node' | 'uws', hasTls: boolean): Promise<Server> {
  const folder = fs.mkdtempSync(path.join(bench.folder, `${httpServer}-`));
  const flags = [`--http-server=${httpServer}`];
  const plain = await startCairn(folder, flags);
  const name = await runtimeOf(plain);
  await preload(plain);
  if (!hasTls) return { ...plain, name };

  // `preload` does not trust a new authority, so the node gets its certificate by a restart.
  await runCommand(plain, 'cert', 'ca', '--dir', folder);
  await runCommand(plain, 'cert', 'node', 'n1', '--host', '127.0.0.1', '--dir', folder);
  await plain.child.stop('SIGKILL');
  flags.push(`--tls-cert=${folder}/node-n1.crt`, `--tls-key=${folder}/node-n1.key`);
  const secure = await startCairn(folder, flags);
  // This read waits until the node has applied its log.
  await runCommand(secure, 'get', userKeyOf(0), `--tls-ca=${folder}/ca.crt`);
  return {
    name,
    child: secure.child,
    httpUrl: secure.httpUrl.replace('http:', 'https:'),
    managementUrl: secure.managementUrl.replace('http:', 'https:'),
    ca: fs.readFileSync(`${folder}/ca.crt`),
  };
}

async function totalsOf({ child, managementUrl, ca }: Server): Promise<{ cpuMs: number; requests: number }> {
  const url = `${managementUrl}/metrics`;
  const request = ca === undefined ? http.get(url) : https.get(url, { ca });
  const [response] = (await once(request, 'response')) as [http.IncomingMessage];
  const cpuMs = child.cpuMs();
  const counters = (await text(response)).matchAll(/^cairn_http_requests_total\{.*\} (\d+)$/gm);
  return { cpuMs, requests: sum(Array.from(counters, ([, count]) => Number(count))) };
}

async function measure({ quick, rounds, seconds }: Bench, method: Method, server: Server): Promise<Series> {
  const warmUpSeconds = quick ? 1 : WARM_UP_SECONDS;
  const totalsAfter = async (round: number): ReturnType<typeof totalsOf> => {
    await sleep((warmUpSeconds + round * seconds) * 1000);
    return totalsOf(server);
  };
  const [totals] = await Promise.all([
    Promise.all(Array.from({ length: rounds + 1 }, (_, round) => totalsAfter(round))),
    sendLoad(method, server.httpUrl, CONNECTIONS, warmUpSeconds + rounds * seconds + MARGIN_SECONDS),
  ]);
  const microseconds = totals
    .slice(1)
    .map(({ cpuMs, requests }, i) => ((cpuMs - totals[i]!.cpuMs) * 1000) / (requests - totals[i]!.requests));
  return { name: server.name, unit: 'µs', rounds: microseconds };
}

async function compareWithUws(bench: Bench, hasTls: boolean): Promise<void> {
  const nameOf = (method: Method): string => `node-http-${method.toLowerCase()}-${hasTls ? 'tls' : 'uws'}`;
  // The GETs come first, so that the flushes and compactions of the PUTs do not count as their CPU time.
  const methods = (['GET', 'PUT'] as const).filter((method) => bench.wants(nameOf(method)));
  if (methods.length === 0) return;
  const servers = await Promise.all([startFilled(bench, 'node', hasTls), startFilled(bench, 'uws', hasTls)]);
  if (Number.isNaN(servers[0].child.cpuMs())) throw new Unavailable('CPU time is read from /proc, which is not here');
  for (const method of methods) {
    const [ours, uws] = await Promise.all(servers.map((server) => measure(bench, method, server)));
    const title = `built-in server, ${method}${hasTls ? ' with TLS' : ''}: CPU time`;
    bench.report(ratioFigure(nameOf(method), title, hasTls ? null : UWS_BARS[method], ours!, uws!));
  }
  await Promise.all(servers.map(({ child }) => child.stop()));
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  if (!isInstalled('wrk')) throw new Unavailable('an equal load on two servers needs wrk, found none');
  if (findUws().library === null) throw new Unavailable('no build of uWebSockets.js runs on this Node.js');
  for (const hasTls of [false, true]) await compareWithUws(bench, hasTls);
  return [];
}

export const nodeHttpGet: Row = {
  name: 'node-http-get',
  title: 'GETs and PUTs with --http-server node, also with TLS, against uWebSockets.js',
  run,
};
