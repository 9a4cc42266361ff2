// A real node runs in this process, so that the test can poison each buffer that the node or a client releases.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import net from 'node:net';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { Prng } from '../../../../sim/prng.js';
import { bufferPool } from '../../../../src/base/pooled-buffer.js';
import { makeAuthority, makeNodeCertificate } from '../../../../src/cli/commands/admin/make-certificate.js';
import { CairnClient } from '../../../../src/client/index.js';
import { afterwards, temporaryDirectory } from '../../../integration/data-directory.js';
import { startInProcess } from '../../../integration/node-in-process.js';

bufferPool.poisonsBuffers = true;

const SIZES = [100, 3000, 20_000, 70_000, 400_000, 900_000];
const ROUNDS = 3;
/** Their responses exceed the buffers of a socket. */
const IN_FLIGHT = 80;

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
async function userOf(client: CairnClient, letter: string): Promise<() => Promise<unknown>> {
  const prng = new Prng(letter.charCodeAt(0));
  const put = (size: number): Promise<unknown> =>
    client.putRaw(`${letter}:${size}`, valueOf(letter, size), { contentType: 'application/json' });
  const check = (size: number, bytes: Uint8Array): void =>
    assert.ok(valueOf(letter, size).equals(bytes), `${letter}:${size}`);
  const get = async (size: number): Promise<void> => check(size, (await client.getRaw(`${letter}:${size}`))!.bytes);
  const range = async (): Promise<void> => {
    for await (const { keyBytes, bytes } of client.rangeRaw({ prefix: `${letter}:` }))
      check(Number(Buffer.from(keyBytes).toString().slice(2)), bytes);
  };
  await Promise.all(SIZES.map(put));
  return () =>
    Promise.all([range(), ...Array.from({ length: IN_FLIGHT }, () => get(prng.pick(SIZES))), put(prng.pick(SIZES))]);
}

for (const isSecure of [false, true]) {
  const title = `beside slow readers and broken connections, ${isSecure ? 'with' : 'without'} TLS`;
  test(`Rule reused-buffers-stay-private: each client gets exactly its values, ${title}`, async (t) => {
    const folder = temporaryDirectory(t);
    const authority = await makeAuthority(1);
    const { key, cert } = await makeNodeCertificate(authority, 'n1', ['127.0.0.1'], 1);
    fs.writeFileSync(join(folder, 'key'), key, { mode: 0o600 });
    fs.writeFileSync(join(folder, 'cert'), cert);
    const tlsFlags = ['--tls-cert', join(folder, 'cert'), '--tls-key', join(folder, 'key')];
    const node = await startInProcess(join(folder, 'data'), isSecure ? tlsFlags : []);
    afterwards(t, () => node.stop());
    // A retry would hide a damaged frame, so only the client whose connection is cut may retry.
    const connect = (port: number, maxAttempts = 1): CairnClient => {
      const options = { routing: false, maxAttempts, deadlineMs: 120_000, silenceMs: 120_000 };
      const client = new CairnClient({
        endpoints: [`127.0.0.1:${port}`],
        ...options,
        ...(isSecure && { tls: { ca: authority.cert } }),
      });
      afterwards(t, () => client.close());
      return client;
    };
    const [slow, broken] = [await linkTo(t, node.clientPort), await linkTo(t, node.clientPort)];
    const readFast = await userOf(connect(node.clientPort), 'a');
    const readLate = [await userOf(connect(slow.port), 'b'), await userOf(connect(broken.port, 10), 'c')];
    for (let round = 0; round < ROUNDS; round++) {
      slow.pause();
      broken.pause();
      const late = Promise.all(readLate.map((read) => read()));
      await readFast();
      broken.cut();
      await readFast();
      slow.resume();
      await late;
      // Gets of values in tables take another path than gets of values in memory.
      await node.current.engine.flush();
    }
    assert.ok(bufferPool.spareBytes > 0, 'buffers have returned to the pool');
  });
}
