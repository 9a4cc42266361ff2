import assert from 'node:assert/strict';
import test from 'node:test';
import { DIRECTORY_TOKEN } from '../../../database/access/memory-access.ts';
import { headerName } from '../../../../src/server/api/http/request/request-headers.ts';
import { nothingHappened, send, startApi, type Call } from './every-route.ts';

/** Those of RFC 9110 for writes, and one that nobody knows. */
const CONDITIONS = ['if-match', 'if-none-match', 'if-unmodified-since', 'if-new'];
/** The management calls of the first release ignore an Idempotency-Key, and those that read also ignore a query. */
const TOLERANT =
  /^(?:(?:GET|HEAD) \/(?:livez|metrics|openapi.json|api\/v1\/cluster)$|(?:POST|DELETE) \/api\/v1\/(?:cluster\/(?:nodes|partitions)|compact))/;

/** A plugin gets the query, and knows its parameters. */
function takesAnyQuery(call: Call): boolean {
  return (TOLERANT.test(call.name) && isRead(call)) || call.name.endsWith('/plugins/{path}');
}

function isRead({ name }: Call): boolean {
  return /^(?:GET|HEAD) |\/(?:batch\/get|query|aggregate)$/.test(name);
}

test('every read ignores the headers that caches and SDKs add', async (t) => {
  const api = await startApi(t);
  const names = [
    ...CONDITIONS,
    'if-modified-since',
    'if-range',
    'idempotency-key',
    'content-encoding',
    'content-range',
  ];
  for (const call of api.calls.filter(isRead)) {
    const { status } = await send(call);
    for (const value of ['"1"', '']) {
      const headers = Object.fromEntries(names.map((name) => [name, value]));
      assert.equal((await send(call, { headers })).status, status, `${call.name} ${value}`);
    }
  }
});

test('every write refuses the conditions that it does not honour', async (t) => {
  const api = await startApi(t);
  assert.ok(api.calls.length > 20);
  for (const call of api.calls.filter((each) => !isRead(each))) {
    for (const header of CONDITIONS) {
      const values = call.headers.includes(header) ? [] : ['"1"', '*'];
      for (const value of values) {
        const { status, detail } = await send(call, { headers: { [header]: value } });
        assert.equal(status, 400, `${call.name} ${header}: ${value}`);
        assert.match(detail, new RegExp(headerName(header)), call.name);
      }
    }
  }
  await nothingHappened(api);
});

test('every write honours Idempotency-Key and gives the same answer again, or refuses it if a repetition could do harm', async (t) => {
  const api = await startApi(t);
  for (const [i, call] of api.calls.entries()) {
    // A deleted range is not one write: its steps are safe to repeat with a revision.
    const isOfKeys = /^\/api\/v1\/(?:kv\/|query\/update-one$)/.test(call.url.pathname);
    const isWrite = isOfKeys && !/^(?:GET|HEAD)|get$|range\/delete$/.test(call.name);
    assert.equal(call.headers.includes('idempotency-key'), isWrite, `${call.name} in openapi.json`);
    const headers = { 'Idempotency-Key': `k${i}` };
    const first = await send(call, { headers });
    if (!isWrite) assert.equal(first.status === 400, !isRead(call) && !TOLERANT.test(call.name), call.name);
    else {
      assert.ok(first.status < 500 && first.status !== 400, `${call.name}: ${first.status} ${first.detail}`);
      const again = await send(call, { headers });
      assert.deepEqual([again.status, again.text], [first.status, first.text], call.name);
      assert.equal((await send(call, { headers: { 'Idempotency-Key': 'aéb' } })).status, 400, call.name);
    }
  }
});

test('every call names the query parameters that it knows, which are those of openapi.json, and refuses others', async (t) => {
  const api = await startApi(t);
  for (const call of api.calls.filter((each) => !takesAnyQuery(each))) {
    const { status, detail } = await send(call, { query: 'surprise=1' });
    assert.equal(status, 400, call.name);
    if (call.method === 'HEAD') continue;
    const expected = call.parameters.length === 0 ? 'no parameters' : `parameters ${call.parameters.join(', ')}`;
    assert.equal(detail, `expected ${expected}; found "surprise"`, call.name);
  }
  await nothingHappened(api);
});

test('every call refuses JSON members that it does not know and names them', async (t) => {
  const api = await startApi(t);
  // Without it, nobody gets as far as a wrong body when he makes the first administrator.
  const headers = { Authorization: `Bearer ${DIRECTORY_TOKEN}` };
  for (const call of api.calls) {
    if (call.members === null || call.members === undefined) continue;
    const { status, detail } = await send(call, { headers, body: { ...call.body, surprise: 1 } });
    assert.equal(status, 400, call.name);
    for (const name of ['surprise', ...call.members]) assert.match(detail, new RegExp(name), call.name);
  }
  await nothingHappened(api);
});

test('every call that takes no body refuses one, unless it is empty', async (t) => {
  const api = await startApi(t);
  for (const call of api.calls.filter(({ members }) => members === undefined)) {
    assert.equal((await send(call, { body: { surprise: 1 } })).status, 400, call.name);
    const { status, detail } = await send(call, { body: {} });
    assert.notEqual(status, 400, `${call.name}: ${detail}`);
  }
});

test('what a call is described to take is taken', async (t) => {
  const api = await startApi(t);
  for (const call of api.calls) {
    const { status, detail } = await send(call);
    assert.notEqual(status, 400, `${call.name}: ${detail}`);
  }
});

/**
 * What browsers send for a page of another site; the last two for an image or a script that the
 * page includes.
 */
const FOREIGN: readonly Readonly<Record<string, string>>[] = [
  { Origin: 'https://evil.example' },
  { Origin: 'null' },
  { Origin: 'http://localhost:1' },
  { 'Sec-Fetch-Site': 'cross-site', 'Sec-Fetch-Mode': 'no-cors' },
  { 'Sec-Fetch-Site': 'same-site', 'Sec-Fetch-Mode': 'no-cors' },
];

test('no path of either port answers a web page of another site, or a name that is not this machine', async (t) => {
  const api = await startApi(t);
  const unknown = ['OPTIONS', 'GET', 'POST'].flatMap((method) =>
    api.calls.map((call) => ({ ...call, method, url: new URL('/nowhere', call.url), name: `${method} /nowhere` })),
  );
  const preflights = api.calls.map((call) => ({ ...call, method: 'OPTIONS', name: `OPTIONS ${call.url.pathname}` }));
  for (const call of [...api.calls, ...preflights, ...unknown]) {
    const headers = [...FOREIGN, { Host: 'evil.example' }, { Host: `evil.example:${call.url.port}` }];
    for (const [i, header] of headers.entries()) {
      const { status, detail } = await send(call, { headers: header });
      assert.equal(status, 403, `${call.name} ${JSON.stringify(header)}`);
      if (call.method !== 'HEAD') assert.match(detail, i < FOREIGN.length ? /--cors-origin/ : /--allow-host/);
    }
  }
  await nothingHappened(api);
});

test('every call answers a page of its own, and of an allowed origin with CORS headers, also an error', async (t) => {
  const app = 'https://app.example';
  const api = await startApi(t, { corsOrigins: [app] });
  for (const call of api.calls) {
    const own = await send(call, { headers: { Origin: call.url.origin } });
    assert.notEqual(own.status, 403, call.name);
    for (const query of ['', 'surprise=1']) {
      const { status, headers } = await send(call, { query, headers: { Origin: app } });
      if (query !== '') assert.equal(status === 400, !takesAnyQuery(call), call.name);
      assert.equal(headers['access-control-allow-origin'], app, call.name);
      assert.match(headers.vary!, /\bOrigin\b/);
      for (const name of Object.keys(headers).filter((name) => /^(?:etag|link|x-cairn-.*)$/.test(name))) {
        assert.match(headers['access-control-expose-headers']!, new RegExp(`\\b${name}\\b`, 'i'));
      }
    }
    const preflight = await send(call, {
      method: 'OPTIONS',
      body: undefined,
      headers: { Origin: app, 'Access-Control-Request-Method': call.method },
    });
    assert.equal(preflight.status, 204, call.name);
    assert.match(preflight.headers['access-control-allow-methods']!, new RegExp(`\\b${call.method}\\b`));
  }
});
