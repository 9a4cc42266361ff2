import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { chooseServer } from '../../../src/platform/http/choose-server.ts';
import { findUws, type UwsSearch } from '../../../src/platform/http/uws-library.ts';
import { temporaryDirectory } from '../../integration/data-directory.ts';

/** A folder of packages with one that is installed as uWebSockets.js. */
function installed(t: TestContext, version: string, code = ''): string {
  const folder = temporaryDirectory(t);
  mkdirSync(join(folder, 'uWebSockets.js'));
  writeFileSync(join(folder, 'uWebSockets.js/package.json'), JSON.stringify({ version }));
  writeFileSync(join(folder, 'uWebSockets.js/uws.js'), code);
  return folder;
}

test('auto takes uWebSockets.js if it is installed', (t) => {
  const none = (): UwsSearch => findUws([temporaryDirectory(t)]);
  const current = (): UwsSearch => findUws([temporaryDirectory(t), installed(t, '20.69.0')]);
  for (const [wanted, find, expected] of [
    ['auto', none, /^node:net .*: uWebSockets\.js is not installed$/],
    ['auto', current, /^uWebSockets\.js 20\.69\.0: it is the default; .*HTTP\/1\.0.* --http-server node$/],
    ['uws', current, /^uWebSockets\.js 20\.69\.0: --http-server uws/],
    ['node', current, /^node:net .*: --http-server node/],
  ] as const) {
    const { description, reason } = chooseServer(wanted, find);
    assert.match(`${description}: ${reason}`, expected);
  }
  assert.throws(() => chooseServer('uws', none), { code: 'configuration', message: /Use --http-server auto/ });
});

test('a library that does not load is reported with the cause', (t) => {
  const throwing = (message: string): string => installed(t, '20.69.0', `throw new Error(${JSON.stringify(message)})`);
  for (const [folder, cause] of [
    [throwing('no binary\nmore'), /is not used: no binary$/],
    [throwing('It runs on some systems.\n\nError: GLIBC_2.38 not found\nmore'), /is not used: GLIBC_2\.38 not found$/],
    [installed(t, '20.57.0'), /is not used: expected version 20\.69 or a later 20\.x, found 20\.57\.0$/],
  ] as const) {
    const { description, reason } = chooseServer('auto', () => findUws([folder]));
    assert.match(description, /^node:net/);
    assert.match(reason, cause);
  }
});
