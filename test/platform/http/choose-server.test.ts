import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { chooseServer } from '../../../src/platform/http/choose-server.ts';
import { findUws, type UwsSearch } from '../../../src/platform/http/uws-library.ts';
import { temporaryDirectory } from '../../integration/data-directory.ts';

/** A folder of packages with one that is installed as uWebSockets.js. */
function installed(t: TestContext, name: string, version: string, code = ''): string {
  const folder = temporaryDirectory(t);
  mkdirSync(join(folder, 'uWebSockets.js'));
  writeFileSync(join(folder, 'uWebSockets.js/package.json'), JSON.stringify({ name, version }));
  writeFileSync(join(folder, 'uWebSockets.js/uws.js'), code);
  return folder;
}

test('auto takes uWebSockets.js unless no build runs', (t) => {
  const none = (): UwsSearch => ({ library: null, passedOver: '' });
  const current = (): UwsSearch => findUws([installed(t, 'uWebSockets.js', '20.67.0')]);
  for (const [wanted, find, expected] of [
    ['auto', none, /^node:net .*: no build of uWebSockets\.js is installed for Node\.js \d+/],
    ['auto', current, /^uWebSockets\.js 20\.67\.0: it is the default/],
    ['uws', current, /^uWebSockets\.js 20\.67\.0: --http-server uws/],
    ['node', current, /^node:net .*: --http-server node/],
  ] as const) {
    const { description, reason } = chooseServer(wanted, find);
    assert.match(`${description}: ${reason}`, expected);
  }
  assert.throws(() => chooseServer('uws', none), { code: 'configuration', message: /Use --http-server auto/ });
});

test("the makers' release goes before a copy of the same name that is nearer", (t) => {
  const folders = [installed(t, '@other/uwebsockets.js', '20.99.0'), installed(t, 'uWebSockets.js', '20.66.0')];
  const { description, reason } = chooseServer('auto', () => findUws(folders));
  assert.equal(description, 'uWebSockets.js 20.66.0');
  assert.match(reason, /the official release/);
});

test("a release of the makers that can't be used is passed over, with the cause", (t) => {
  for (const [folder, cause] of [
    [installed(t, 'uWebSockets.js', '20.66.0', 'throw new Error("no binary\\nmore")'), /is not used: no binary$/],
    [
      installed(t, 'uWebSockets.js', '20.4.0'),
      /is not used: .* not supported: expected 20\.57 or a later 20\.x, found 20\.4\.0$/,
    ],
  ] as const) {
    const { description, reason } = chooseServer('auto', () => findUws([folder]));
    assert.equal(description, chooseServer('auto', () => findUws([])).description);
    assert.match(reason, cause);
  }
});
