// These tests only ask whether an address is allowed. That connects to nothing.
import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { loadConfig } from '../../../src/server/config/load.ts';
import { NodeClock } from '../../../src/platform/node-clock.ts';
import { AllowList } from '../../../src/platform/sinks/allow-list.ts';
import { NodeSinks } from '../../../src/platform/sinks/node-sinks.ts';
import type { FilesSpec } from '../../../src/ports/sink.ts';
import { temporaryDirectory } from '../../integration/data-directory.ts';

const REFUSED = { code: 'feed_refused' };
const NO_AWS = { AWS_CONFIG_FILE: '/nonexistent/config', AWS_SHARED_CREDENTIALS_FILE: '/nonexistent/credentials' };

function expectList(entry: string, allowed: string, refused: string): void {
  const check = (address: string): unknown => new AllowList([entry]).require(address, 'http', 'nats', 's3', 'folder');
  for (const address of allowed.trim().split(/\s+/)) assert.doesNotThrow(() => check(address), address);
  for (const address of refused.trim().split(/\s+/)) assert.throws(() => check(address), REFUSED, address);
}

function checker(allow: string[], dataDir = ''): (spec: Omit<FilesSpec, 'type'>) => Promise<void> {
  const sinks = new NodeSinks({ allow, dataDir, clock: new NodeClock(), environment: NO_AWS });
  return (spec) => sinks.check({ type: 'files', ...spec });
}

test('a URL is allowed by its scheme, host and port, however they are written', () => {
  expectList(
    'https://Hooks.example:443/',
    `https://hooks.example HTTPS://HOOKS.EXAMPLE:443/a https://me:pw@hooks.example/?a=/../b https://hooks.example:/`,
    String.raw`http://hooks.example http://hooks.example:443 https://hooks.example:8443 https://hooks.example.other.example
     https://a.hooks.example https://hooks.example@other.example https://hooks.example:443@other.example/
     https://other.example\@hooks.example https://other.example#@hooks.example https://other.example?@hooks.example
     https://hooks.example. tls://hooks.example:443 hooks.example`,
  );
  expectList('http://[::1]:80', 'http://[0:0::1]/a', 'http://localhost http://127.0.0.1 http://[::1]:81');
  expectList(
    'nats://Bus.example',
    'nats://bus.example:4222 NATS://token@BUS.example/',
    'nats://bus.example:4223 tls://bus.example nats://bus.example,other.example nats://bus.example@other.example',
  );
});

test('a path is allowed by whole segments, and only if no server could read it as another', () => {
  const at = (paths: string): string => paths.replaceAll(/(^|\s)\//g, '$1https://h.example/');
  expectList(
    'https://h.example/cairn',
    at('/cairn /cairn/ /cairn/a/b /%63airn/a /x/../cairn/./a /cairn/a%20b /cairn/a..b /cairn/.well-known /cairn/5%25'),
    at(String.raw`/ /cairn2 /Cairn //cairn /cairn;x /cairn%2Fa /cairn/.. /cairn/../x /cairn/%2e%2E/x /cairn\..\x /cairn/..%2fx
     /cairn/a%2F..%2F..%2Fx /cairn/..%5Cx /cairn/..;/x /cairn/%252e%252e/x /cairn/..%252fx /cairn/%c0%ae%c0%ae/x
     /cairn/..%20/x /cairn/a%00 /cairn/%`),
  );
  expectList('https://h.example/a%2Fb', at('/a%2fb/c'), at('/a/b'));
  expectList(
    's3://lake/cairn/',
    's3://lake/cairn S3://lake/cairn/a/',
    's3://lake s3://lake2/cairn s3://lake/cairn2 s3://lake/cairn/../x s3://lake/cairn/./x s3://me@lake/cairn /lake/cairn',
  );
  expectList(
    '/mnt/feeds/',
    '/mnt/feeds /mnt//feeds/a/ file:///mnt/feeds/a /mnt/x/../feeds',
    '/mnt /mnt/feeds2 /mnt/feeds/../x mnt/feeds file:///mnt/feeds/%2e%2e/x file:///mnt/feeds/..%2fx file://host/mnt/feeds',
  );
});

test('--feed-allow is empty by default, and refuses wildcards and secrets without showing them', () => {
  const read = (text?: string): readonly string[] =>
    loadConfig({ flags: text === undefined ? {} : { 'feed-allow': text }, environment: {} }).feedAllow;
  assert.deepEqual(read(), []);
  assert.throws(() => new AllowList(read()).require('https://h.example', 'http'), /--feed-allow of this node is empty/);
  assert.deepEqual(read('https://h.example/a, nats://bus,s3://lake,/mnt'), [
    'https://h.example/a',
    'nats://bus',
    's3://lake',
    '/mnt',
  ]);
  const wrong = `* https://*.example https://h.example/* h.example feeds ftp://h.example nats://bus/a s3://lake/../a
    https://me:unshown@h.example https://h.example/?unshown nats://unshown@bus https://me:unshown/@h.example s3://me:unshown@lake`;
  for (const entry of wrong.split(/\s+/)) {
    assert.throws(
      () => read(entry),
      { code: 'configuration', message: /^--feed-allow: expected (?!.*unshown)/ },
      entry,
    );
  }
});

test('addresses with a space or a semicolon between them are not taken for one path', () => {
  const joined = [
    '/mnt/a nats://bus',
    '/mnt/a /mnt/b',
    'https://h.example/a;s3://lake',
    'nats://bus https://h.example',
  ];
  for (const entry of joined) assert.throws(() => new AllowList([entry]), /expected commas between/, entry);
  assert.doesNotThrow(() => new AllowList(['/mnt/my feeds/a', 'https://h.example/a;v=1']));
});

test('a refusal names the first entries of the list', () => {
  const entries = [1, 2, 3, 4, 5, 6, 7].map((n) => `http://127.0.0.${n}`);
  const check = (count: number) => () => new AllowList(entries.slice(0, count)).require('http://localhost', 'http');
  assert.throws(check(1), /It names http:\/\/127\.0\.0\.1$/);
  assert.throws(check(7), /, http:\/\/127\.0\.0\.5 and 2 more$/);
});

test('the endpoint of a store needs an entry too, for the host and path that the node would call', async () => {
  const check = checker(['s3://lake/cairn', 'https://store.example', 'https://shared.example/other']);
  const address = 's3://lake/cairn/a';
  await check({ address });
  await check({ address, endpoint: 'https://store.example:443/' });
  await checker(['s3://lake', 'https://lake.store.example'])({
    address,
    endpoint: 'https://store.example',
    addressing: 'virtual',
  });
  for (const spec of [
    { address, endpoint: 'https://other.example' },
    { address, endpoint: 'https://shared.example' },
    { address, endpoint: 'https://store.example', addressing: 'virtual' },
    { address: 's3://pond/cairn', endpoint: 'https://store.example' },
    { address: 's3://lake/cairn//a' },
  ]) {
    await assert.rejects(check(spec), REFUSED, JSON.stringify(spec));
  }
});

test('no symbolic link leads out of an allowed folder, and nothing into the data directory', async (t) => {
  const root = temporaryDirectory(t);
  const at = (name: string): string => join(root, name);
  for (const name of ['feeds/a', 'feeds/node/changes/data', 'outside']) mkdirSync(at(name), { recursive: true });
  const links = {
    mount: 'feeds',
    'feeds/in': 'feeds/a',
    'feeds/out': 'outside',
    'feeds/dangling': 'none',
    'feeds/up': '',
  };
  for (const [link, target] of Object.entries(links)) symlinkSync(at(target), at(link));
  symlinkSync(at('feeds/node/changes/data'), at('feeds/data'));
  const check = checker([at('mount'), at('unmounted')], at('feeds/data'));
  for (const name of ['mount', 'mount/a/new/deeper', 'mount/in/new']) await check({ address: at(name) });
  await check({ address: pathToFileURL(at('mount/a')).href });
  assert.deepEqual(readdirSync(at('feeds/a')), []);
  const refusals = [
    [/a symbolic link leads out/, 'mount/out', 'mount/out/new', 'mount/dangling', 'mount/up/outside'],
    [/in the data directory/, 'mount/data', 'mount/data/new', 'mount/node/changes/data', 'mount/node'],
    [/does not exist on this node/, 'unmounted/a'],
  ] as const;
  for (const [message, ...names] of refusals) {
    for (const name of names) await assert.rejects(check({ address: at(name) }), { ...REFUSED, message }, name);
  }
  await checker([at('mount'), at('mount/out')], at('feeds/data'))({ address: at('mount/out/new') });
});

test('only a new feed makes the allowed folder, and not on a volume that may be unmounted', async (t) => {
  const root = temporaryDirectory(t);
  const at = (name: string): string => join(root, name);
  for (const name of ['data/log', 'empty']) mkdirSync(at(name), { recursive: true });
  const refused = ['empty/feeds', 'missing/feeds', 'data/feeds'].map(at);
  const allow = [at('feeds'), ...refused];
  const sinks = new NodeSinks({ allow, dataDir: at('data'), clock: new NodeClock(), environment: NO_AWS });
  for (const address of refused) await assert.rejects(sinks.check({ type: 'files', address }, true), /does not exist/);
  await assert.rejects(sinks.check({ type: 'files', address: at('feeds') }), /does not exist/);
  await sinks.check({ type: 'files', address: at('feeds') }, true);
  assert.deepEqual(readdirSync(root).sort(), ['data', 'empty', 'feeds']);
});
