import assert from 'node:assert/strict';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import test, { type TestContext } from 'node:test';
import { startMemoryManagement } from './memory-management.ts';
import { CONSOLE } from './console-fixture.ts';

interface Found {
  readonly status: number;
  readonly headers: IncomingMessage['headers'];
  readonly text: string;
}

/** `fetch` would decompress the answer. */
async function find(port: number, path: string, accepted = ''): Promise<Found> {
  const headers = accepted === '' ? {} : { 'Accept-Encoding': accepted };
  const [answer] = (await once(get({ host: '127.0.0.1', port, path, headers }), 'response')) as [IncomingMessage];
  let text = '';
  for await (const chunk of answer.setEncoding('utf8')) text += String(chunk);
  return { status: answer.statusCode!, headers: answer.headers, text };
}

const start = async (t: TestContext, consoleFiles = CONSOLE): Promise<number> =>
  (await startMemoryManagement(t, { consoleFiles })).port;

test('the console is at /, and no page or script of another host gets into it', async (t) => {
  const port = await start(t);
  const { status, headers, text } = await find(port, '/');
  assert.deepEqual([status, text], [200, 'plain index.html']);
  assert.equal(headers['content-type'], 'text/html; charset=utf-8');
  assert.equal(headers['cache-control'], 'no-cache');
  const policy = headers['content-security-policy'] as string;
  assert.match(policy, /^default-src 'none'; script-src 'self'; style-src 'self';/);
  assert.match(policy, /frame-ancestors 'none'/);
  assert.doesNotMatch(policy, /unsafe|\*|http/);
  assert.equal(headers['x-content-type-options'], 'nosniff');
  assert.equal(headers['referrer-policy'], 'no-referrer');
});

test('browsers keep the other files for ever', async (t) => {
  const { status, headers } = await find(await start(t), '/console/main-1.js');
  assert.equal(status, 200);
  assert.equal(headers['content-type'], 'text/javascript; charset=utf-8');
  assert.match(headers['cache-control']!, /immutable/);
});

test('a file is sent as the browser accepts it', async (t) => {
  const port = await start(t);
  for (const [accepted, encoding, text] of [
    ['gzip, deflate, br, zstd', 'br', 'brotli main-1.js'],
    ['gzip, deflate', 'gzip', 'gzip main-1.js'],
    ['br;q=0, GZIP;q=0.5', 'gzip', 'gzip main-1.js'],
    ['br;q=0.1, gzip', 'gzip', 'gzip main-1.js'],
    ['br; q=0.0, identity', undefined, 'plain main-1.js'],
    ['brotli, xgzip', undefined, 'plain main-1.js'],
    ['', undefined, 'plain main-1.js'],
  ] as const) {
    const found = await find(port, '/console/main-1.js', accepted);
    assert.deepEqual([found.headers['content-encoding'], found.text], [encoding, text], accepted);
    assert.match(found.headers.vary!, /Accept-Encoding/);
  }
  const page = await find(port, '/', 'gzip');
  assert.deepEqual([page.headers['content-encoding'], page.text], [undefined, 'plain index.html']);
});

test('other paths below /console/ lead nowhere', async (t) => {
  const port = await start(t);
  for (const path of [
    '/console/',
    '/console/index.html',
    '/console/../package.json',
    '/console/%2e%2e/x',
    '/console',
  ]) {
    const { status, text } = await find(port, path);
    assert.equal(status, 404, path);
    assert.match(text, /"code":"route_not_found"/);
  }
});

test('a node that was built without its console says how to build it', async (t) => {
  const { status, text } = await find(await start(t, []), '/');
  assert.equal(status, 404);
  assert.match(text, /npm run build/);
});
