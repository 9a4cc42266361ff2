import assert from 'node:assert/strict';
import test from 'node:test';
import { BrowserGuard, type BrowserGuardOptions } from '../../../../src/server/api/http/browser-guard.ts';
import { hostName } from '../../../../src/base/host-name.ts';
import type { HttpResponse } from '../../../../src/ports/http.ts';

const LOOPBACK = [127, 0, 0, 1];
const ELSEWHERE = [10, 0, 0, 7];
/** A page may have emptied it. */
const BROWSER = { 'accept-language': '' };
const NODE_FETCH = { 'accept-language': '*', 'sec-fetch-mode': 'cors' };
const MAPPED = [...Array<number>(10).fill(0), 255, 255];

/** The code with which the guard refuses, or 'ok'. */
function verdict(
  options: BrowserGuardOptions,
  headers: Readonly<Record<string, string>>,
  from: readonly number[] = LOOPBACK,
  needsToken = true,
): string {
  const request = {
    getHeader: (name: string) => headers[name] ?? '',
    forEach: (take: (name: string, value: string) => void) =>
      Object.entries(headers).forEach(([name, value]) => take(name, value)),
  };
  const response = { getRemoteAddress: () => Uint8Array.from(from).buffer };
  const guard = new BrowserGuard(options);
  const { host = '', origin = '', 'sec-fetch-site': fetchSite = '' } = headers;
  const refusal = guard.refusal({ host, origin, fetchSite }, request, response as unknown as HttpResponse, needsToken);
  return refusal?.code ?? 'ok';
}

test('over loopback only names of this machine are served', () => {
  const options = { host: '127.0.0.1', allowedHosts: ['DB.example', 'n1', '::ffff:10.0.0.1', ''] };
  const own = [
    'localhost',
    'LocalHost.:8080',
    '127.0.0.1:8080',
    '127.200.3.4',
    '127.1',
    '[::1]:8080',
    '[::ffff:127.0.0.1]',
  ];
  for (const host of [...own, 'db.example', 'db.EXAMPLE.:443', 'n1:1', '[::ffff:10.0.0.1]:8080']) {
    assert.equal(verdict(options, { host }), 'ok', host);
  }
  const strange = ['evil.example', 'localhost.evil.example', '127.0.0.1.evil.example', '127.evil.example', '10.0.0.1'];
  const malformed = [
    '',
    ':8080',
    'localhost@evil.example',
    'localhost/',
    'localhost,evil.example',
    'localhost:x',
    '[::1',
  ];
  for (const host of [...strange, ...malformed, 'xdb.example', 'db.example.evil', '0.0.0.0', '[::]', 'é']) {
    assert.equal(verdict(options, { host }), 'host_not_allowed', host);
  }
});

test('a node that listens on all addresses looks where a request comes from, one on a private address need not', () => {
  const headers = { host: 'db.example:8080' };
  for (const host of ['0.0.0.0', '::', 'n1']) {
    for (const from of [LOOPBACK, [...MAPPED, ...LOOPBACK], [...Array<number>(15).fill(0), 1]]) {
      assert.equal(verdict({ host }, headers, from), 'host_not_allowed', `${host} ${from.join()}`);
    }
    for (const from of [ELSEWHERE, [...MAPPED, ...ELSEWHERE], [0xfd, ...Array<number>(14).fill(0), 1]]) {
      assert.equal(verdict({ host }, headers, from), 'ok', `${host} ${from.join()}`);
    }
  }
  assert.equal(verdict({ host: '10.0.0.1' }, headers, ELSEWHERE), 'ok');
  assert.equal(verdict({ host: 'fd00::1' }, headers, ELSEWHERE), 'ok');
});

test('a node that needs no token answers browsers only to names that no website can have', () => {
  const options = { allowedHosts: ['db.example'] };
  const own = ['localhost:8080', '127.0.0.1', '172.17.0.2:8080', '[fd00::1]:8080', 'n1:8080', 'db.example:8080'];
  const kubernetes = ['cairn.default.svc', 'cairn-0.cairn.default.svc.cluster.local:8080'];
  for (const host of ['0.0.0.0', '10.0.0.1']) {
    for (const name of [...own, ...kubernetes, 'nas.lan', 'db.internal']) {
      assert.equal(verdict({ ...options, host }, { ...BROWSER, host: name }, ELSEWHERE, false), 'ok', name);
    }
    for (const name of [
      'evil.example',
      'evil.example:8080',
      '10.0.0.1.evil.example',
      'local.evil.example',
      'a!b.example',
    ]) {
      assert.equal(
        verdict({ ...options, host }, { ...BROWSER, host: name }, ELSEWHERE, false),
        'host_not_allowed',
        name,
      );
      for (const program of [{}, NODE_FETCH]) {
        assert.equal(verdict({ ...options, host }, { ...program, host: name }, ELSEWHERE, false), 'ok', name);
      }
    }
  }
});

test('a page may call the host and port that it comes from', () => {
  const options = { host: '10.0.0.1' };
  for (const [origin, host] of [
    ['http://localhost:8080', 'localhost:8080'],
    ['http://db.example', 'DB.example:80'],
    ['https://db.example', 'db.example'],
    ['https://db.example', 'db.example:443'],
    ['http://[::1]:8080', '[0:0::1]:8080'],
  ] as const) {
    assert.equal(verdict(options, { origin, host }), 'ok', `${origin} ${host}`);
  }
  for (const [origin, host] of [
    ['null', 'localhost:8080'],
    ['http://localhost:3000', 'localhost:8080'],
    ['http://localhost', 'localhost:8080'],
    ['http://db.example', 'db.example:443'],
    ['http://evil.example', 'db.example'],
    ['http://db.example.evil', 'db.example'],
    ['http://db.example@evil.example', 'db.example'],
    ['http://db.example, http://evil.example', 'db.example'],
    ['chrome-extension://db.example', 'db.example'],
    ['db.example', 'db.example'],
    ['http://', ''],
  ] as const) {
    assert.equal(verdict(options, { origin, host }), 'origin_not_allowed', `${origin} ${host}`);
  }
});

test('other pages may call when they are named, and all with *', () => {
  const headers = { host: 'localhost', origin: 'https://app.example' };
  assert.equal(verdict({ host: '::1', corsOrigins: ['https://app.example'] }, headers), 'ok');
  assert.equal(verdict({ host: '::1', corsOrigins: ['https://other.example'] }, headers), 'origin_not_allowed');
  assert.equal(verdict({ host: '::1', corsOrigins: ['*'] }, headers), 'ok');
  assert.equal(verdict({ host: '::1', corsOrigins: ['*'] }, { host: 'localhost', origin: 'null' }), 'ok');
});

test('a link on another page leads here, but no other page shows what is stored', () => {
  const options = { host: '127.0.0.1' };
  const headers = (site: string, mode: string): Record<string, string> => ({
    host: 'localhost',
    'sec-fetch-site': site,
    'sec-fetch-mode': mode,
  });
  assert.equal(verdict(options, headers('cross-site', 'navigate')), 'ok');
  assert.equal(verdict(options, headers('none', 'navigate')), 'ok');
  assert.equal(verdict(options, headers('same-origin', 'no-cors')), 'ok');
  assert.equal(verdict(options, headers('cross-site', 'no-cors')), 'origin_not_allowed');
  assert.equal(verdict({ host: '127.0.0.1', corsOrigins: ['*'] }, headers('cross-site', 'no-cors')), 'ok');
});

test('names of hosts are compared as browsers write them', () => {
  for (const [text, name] of [
    ['LOCALHOST.:80', 'localhost'],
    ['127.1', '127.0.0.1'],
    ['::1', '[::1]'],
    ['[0:0:0:0:0:0:0:1]:8080', '[::1]'],
    ['db_1.example', 'db_1.example'],
    ['a:b', ''],
    ['a b', ''],
    ['a/b', ''],
  ] as const) {
    assert.equal(hostName(text), name, text);
  }
});
