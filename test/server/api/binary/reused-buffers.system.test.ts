// A real node runs in this process, so that the test can poison each buffer that the node or a client releases.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import fs from 'node:fs';
import http, { type IncomingMessage } from 'node:http';
import https from 'node:https';
import net from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { json } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { Prng } from '../../../../sim/prng.ts';
import { bufferPool } from '../../../../src/base/pooled-buffer.ts';
import { makeAuthority, makeNodeCertificate } from '../../../../src/cli/commands/admin/make-certificate.ts';
import { CairnClient } from '../../../../src/client/index.ts';
import type { RunningNode } from '../../../../src/main.ts';
import { afterwards, temporaryDirectory } from '../../../integration/data-directory.ts';
import { startInProcess } from '../../../integration/node-in-process.ts';

bufferPool.poisonsBuffers = true;

const SIZES = [100, 3000, 20_000, 70_000, 400_000, 900_000];
const ROUNDS = 3;
/** Their responses exceed the buffers of a socket. */
const IN_FLIGHT = 80;
/** Together these values exceed the buffers of a socket. An HTTP client reads them all in one response. */
const HTTP_SIZES = Array.from({ length: 8 }, () => SIZES).flat();

/** Each client has its own letter, so any foreign or poisoned byte shows. */
const valueOf = (letter: string, size: number): Buffer => Buffer.from(JSON.stringify(letter.repeat(size)));

interface Link {
  readonly port: number;
  /** Stops reading from the node, so that the buffers of the sockets fill up. */
  pause(): void;
  resume(): void;
  cut(): void;
}

async function linkTo(t: TestContext, port: number): Promise<Link> {
  const pairs = new Set<readonly [near: net.Socket, far: net.Socket]>();
  const server = net.createServer((near) => {
    const far = net.connect(port, '127.0.0.1');
    const pair = [near, far] as const;
    pairs.add(pair);
    for (const socket of pair) socket.on('error', () => undefined).on('close', () => pairs.delete(pair));
    near.pipe(far).on('data', (bytes: Buffer) => near.write(bytes));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const cut = (): void => [...pairs].flat().forEach((socket) => socket.resetAndDestroy());
  afterwards(t, () => (cut(), server.close()));
  return {
    port: (server.address() as net.AddressInfo).port,
    pause: () => pairs.forEach(([, far]) => far.pause()),
    resume: () => pairs.forEach(([, far]) => far.resume()),
    cut,
  };
}

/** Stores the values of one letter. Returns a function that reads them in every way, and compares them. */
async function userOf(client: CairnClient, letter: string, signal: AbortSignal): Promise<() => Promise<unknown>> {
  const prng = new Prng(letter.charCodeAt(0));
  const put = (size: number): Promise<unknown> =>
    client.putRaw(`${letter}:${size}`, valueOf(letter, size), { contentType: 'application/json', signal });
  const check = (size: number, bytes: Uint8Array): void =>
    assert.ok(valueOf(letter, size).equals(bytes), `${letter}:${size}`);
  const get = async (size: number): Promise<void> =>
    check(size, (await client.getRaw(`${letter}:${size}`, { signal }))!.bytes);
  const range = async (): Promise<void> => {
    for await (const { keyBytes, bytes } of client.rangeRaw({ prefix: `${letter}:`, signal }))
      check(Number(Buffer.from(keyBytes).toString().slice(2)), bytes);
  };
  await Promise.all(SIZES.map(put));
  return () =>
    Promise.all([range(), ...Array.from({ length: IN_FLIGHT }, () => get(prng.pick(SIZES))), put(prng.pick(SIZES))]);
}

interface Item {
  readonly key: string;
  readonly value: string;
}

/** A request whose response is built in a pooled writer. */
interface HttpRead {
  /** The parameter `prefix` is appended. */
  readonly path: string;
  readonly accept: string;
  /** A page has only the first items. */
  readonly isPage?: boolean;
  itemsOf(response: IncomingMessage): AsyncIterable<Item>;
}

const HTTP_READS: readonly HttpRead[] = [
  {
    path: 'kv/range?',
    accept: 'application/json',
    isPage: true,
    async *itemsOf(response) {
      yield* ((await json(response)) as { items: Item[] }).items;
    },
  },
  {
    path: 'kv/range?',
    accept: 'application/x-ndjson',
    async *itemsOf(response) {
      for await (const line of createInterface(response)) {
        const item = JSON.parse(line) as Item | { done: boolean };
        if (!('done' in item)) yield item;
      }
    },
  },
  {
    path: 'watch?initial=true&',
    accept: 'text/event-stream',
    async *itemsOf(response) {
      for await (const line of createInterface(response)) {
        if (line === 'event: live') return;
        // A watch never ends, so a damaged line must not be skipped.
        if (!/^(?:(?:retry|id): \d+|event: (?:state|progress)|)$/.test(line)) {
          const item = JSON.parse(line.slice('data: '.length)) as Item | { revision: number };
          if ('key' in item) yield item;
        }
      }
    },
  },
];

const httpKeyOf = (letter: string, index: number): string => `${letter}:${String(index).padStart(2, '0')}`;

/** A response whose headers have arrived. Its body waits in the node until `check` reads it. */
interface UnreadResponse {
  check(): Promise<void>;
  cut(): void;
}

async function beginRead(
  t: TestContext,
  { node, ca }: Started,
  letter: string,
  read: HttpRead,
): Promise<UnreadResponse> {
  const path = `/api/v1/${read.path}prefix=${letter}:`;
  const options = { host: '127.0.0.1', port: node.httpPort, path, headers: { accept: read.accept }, agent: false };
  const request = ca === null ? http.get(options) : https.get({ ...options, ca });
  const [response] = (await once(request, 'response')) as [IncomingMessage];
  const cut = (): void => void response.destroy();
  afterwards(t, cut);
  assert.equal(response.statusCode, 200, path);
  const check = async (): Promise<void> => {
    let count = 0;
    for await (const { key, value } of read.itemsOf(response)) {
      assert.ok(
        key === httpKeyOf(letter, count) && value === letter.repeat(HTTP_SIZES[count]!),
        `${path}: item ${count}`,
      );
      count++;
    }
    assert.ok(read.isPage ? count > 0 : count === HTTP_SIZES.length, `${path}: ${count} items`);
    cut();
  };
  return { check, cut };
}

interface Started {
  readonly node: RunningNode;
  /** Null without TLS. */
  readonly ca: string | null;
}

async function start(t: TestContext, isSecure: boolean): Promise<Started> {
  const folder = temporaryDirectory(t);
  const authority = await makeAuthority(1);
  const { key, cert } = await makeNodeCertificate(authority, 'n1', ['127.0.0.1'], 1);
  fs.writeFileSync(join(folder, 'key'), key, { mode: 0o600 });
  fs.writeFileSync(join(folder, 'cert'), cert);
  const tlsFlags = ['--tls-cert', join(folder, 'cert'), '--tls-key', join(folder, 'key')];
  const node = await startInProcess(join(folder, 'data'), isSecure ? tlsFlags : []);
  afterwards(t, () => node.stop());
  return { node, ca: isSecure ? authority.cert : null };
}

/** A retry would hide a damaged frame, so only a client whose connection is cut may retry. */
function connect(t: TestContext, { ca }: Started, port: number, maxAttempts = 1): CairnClient {
  const options = { routing: false, maxAttempts, deadlineMs: 120_000, silenceMs: 120_000 };
  const client = new CairnClient({ endpoints: [`127.0.0.1:${port}`], ...options, ...(ca !== null && { tls: { ca } }) });
  afterwards(t, () => client.close());
  return client;
}

for (const isSecure of [false, true]) {
  const title = `beside slow readers and broken connections, ${isSecure ? 'with' : 'without'} TLS`;
  test(`Rule reused-buffers-stay-private: each client gets exactly its values, ${title}`, async (t) => {
    const started = await start(t, isSecure);
    const { node } = started;
    const [slow, broken] = [await linkTo(t, node.clientPort), await linkTo(t, node.clientPort)];
    const fastClient = connect(t, started, node.clientPort);
    const [slowClient, brokenClient] = [connect(t, started, slow.port), connect(t, started, broken.port, 10)];
    // `close` waits for a client's calls. After a failure, calls on a paused link would last until their deadline.
    const calls = new AbortController();
    afterwards(t, () => calls.abort());
    const readFast = await userOf(fastClient, 'a', calls.signal);
    const readLate = [await userOf(slowClient, 'b', calls.signal), await userOf(brokenClient, 'c', calls.signal)];
    const readMeanwhile = async (): Promise<void> => {
      await readFast();
      broken.cut();
      await readFast();
      slow.resume();
    };
    for (let round = 0; round < ROUNDS; round++) {
      slow.pause();
      broken.pause();
      await Promise.all([...readLate.map((read) => read()), readMeanwhile()]);
      // Gets of values in tables take another path than gets of values in memory.
      await node.current.engine.flush();
    }
    assert.ok(bufferPool.spareBytes > 0, 'buffers have returned to the pool');
  });

  test(`Rule reused-buffers-stay-private: each HTTP range and watch gets exactly its values, ${title}`, async (t) => {
    const started = await start(t, isSecure);
    const client = connect(t, started, started.node.clientPort);
    for (const letter of ['a', 'b', 'c']) {
      await Promise.all(HTTP_SIZES.map((size, i) => client.put(httpKeyOf(letter, i), letter.repeat(size))));
    }
    const beginReads = (letter: string): Promise<UnreadResponse[]> =>
      Promise.all(HTTP_READS.map((read) => beginRead(t, started, letter, read)));
    const checkAll = (responses: UnreadResponse[]): Promise<unknown> =>
      Promise.all(responses.map(({ check }) => check()));
    // The first round reads values in memory, and the second round reads values in tables.
    for (let round = 0; round < 2; round++) {
      const [slow, broken] = [await beginReads('b'), await beginReads('c')];
      await checkAll(await beginReads('a'));
      for (const { cut } of broken) cut();
      await checkAll(await beginReads('a'));
      await checkAll(slow);
      await started.node.current.engine.flush();
    }
  });
}
