import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import type { RequestOptions } from 'node:http';
import { test } from 'node:test';
import type { Watch, WatchEvent } from '../../../../src/database/watch/watch.ts';
import { ask, readSlowly } from '../../../ports/http-client.ts';
import { SERVERS, type TestedServer } from '../../../ports/http-servers.ts';
import { put } from '../../../../sim/writing.ts';
import { startFixture, type Fixture } from './http-fixture.ts';

const RETRY = 'retry: 1000\n\n';
const NDJSON = { Accept: 'application/x-ndjson' };
/** Together they are more than the buffers of the system take. Some fit into one piece of a stream, and some do not. */
const VALUES = Array.from({ length: 300 }, (_, i) => randomBytes(i % 3 === 0 ? 35_000 : 20 * i).toString('hex'));

function keyOf(i: number): string {
  return `k${String(i).padStart(4, '0')}`;
}

async function read(server: TestedServer, { port }: Fixture, options: RequestOptions, body?: string): Promise<string> {
  const answer = await ask(await server.connect(port), options, body);
  assert.equal(answer.statusCode, 200);
  return String(await readSlowly(answer));
}

/** Does not print megabytes when they differ. */
function assertSame(found: string, expected: string): void {
  assert.equal(found.length, expected.length);
  assert.ok(found === expected, 'the same number of bytes, but others');
}

/** The watch tells the news at once, and then whatever `last` resolves with. */
function tell(fixture: Fixture, news: readonly WatchEvent[], last: Promise<null>): void {
  const rest = [...news];
  const memory = { progressed() {} };
  const watch = {
    state: null,
    from: 5,
    memory,
    deliveredRevision: 5,
    takeReport: () => true,
    next: async () => rest.shift() ?? last,
    close() {},
  };
  fixture.service.openWatch = () => Promise.resolve(watch as unknown as Watch) as Promise<never>;
}

for (const server of SERVERS) {
  const { name, http } = server;

  test(`${name}: a slow reader gets every byte of a range`, async (t) => {
    const fixture = await startFixture(t, { http });
    const lines: string[] = [];
    for (const [i, value] of VALUES.entries()) {
      const { revision } = await put(fixture.service, keyOf(i), Buffer.from(`"${value}"`));
      lines.push(`{"key":"${keyOf(i)}","value":"${value}","revision":${revision}}\n`);
    }
    const text = await read(server, fixture, { path: '/api/v1/kv/range?prefix=k', headers: NDJSON });
    assertSame(text.replace(/\d+\}\n$/, ''), `${lines.join('')}{"done":true,"count":300,"revision":`);
  });

  test(`${name}: a slow reader gets every byte of the values that do not fit a schema`, async (t) => {
    const fixture = await startFixture(t, { http });
    const keys = Array.from({ length: 1800 }, (_, i) => keyOf(i) + VALUES[0]!.slice(i, i + 4000));
    await Promise.all(keys.map((key) => put(fixture.service, key, Buffer.from('1'))));
    const headers = { ...NDJSON, 'Content-Type': 'application/json' };
    const options = { method: 'PUT', path: '/api/v1/schemas/k?dryRun=true', headers };
    const text = await read(server, fixture, options, '{"type":"string"}');
    const lines = text.replaceAll(/"revision":\d+/g, '').split('\n');
    const ending = lines[0]!.slice(`{"key":"${keys[0]}"`.length);
    const expected = [
      ...keys.map((key) => `{"key":"${key}"${ending}`),
      '{"done":true,"checked":1800,"count":1800,}',
      '',
    ];
    assertSame(lines.join('\n'), expected.join('\n'));
  });

  // Events of any size will do. Nothing follows the last one, so it must arrive without another write.
  test(`${name}: a slow reader gets every byte of a watch, which ends in order when the node retires`, async (t) => {
    const fixture = await startFixture(t, { http });
    const lists = VALUES.map(({ length }, i) => Array<number>(length >> 2).fill(100 + i));
    let end!: (news: null) => void;
    const news = lists.map((partitions) => ({ kind: 'stalled', partitions }) as const);
    tell(fixture, [...news, { kind: 'progress', revision: 7 }], new Promise((resolve) => (end = resolve)));
    const last = 'id: 7\nevent: progress\ndata: {"revision":7}\n\n';
    const answer = await ask(await server.connect(fixture.port), { path: '/api/v1/watch?prefix=' });
    let tail = '';
    const body = await readSlowly(answer, (chunk) => {
      tail = (tail + chunk.toString()).slice(-100);
      if (!tail.includes(last)) return false;
      fixture.server.retire();
      end(null);
      return false;
    });
    const events = lists.map((partitions) => `event: stalled\ndata: ${JSON.stringify({ partitions })}\n\n`);
    assert.ok(String(body).startsWith(RETRY));
    // It may come again between two events.
    assertSame(String(body).replaceAll(new RegExp(`(?<=^|\n\n)${RETRY}`, 'g'), ''), events.join('') + last);
  });
}
