import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { chooseServer } from '../../../src/platform/http/choose-server.js';
import { findUws, type UwsSearch } from '../../../src/platform/http/uws-library.js';
import { temporaryDirectory } from '../../integration/data-directory.js';

/** A folder of packages with one that is installed as uWebSockets.js. */
function installed(t: TestContext, name: string, version: string, code = ''): string {
  const folder = temporaryDirectory(t);
  mkdirSync(join(folder, 'uWebSockets.js'));
  writeFileSync(join(folder, 'uWebSockets.js/package.json'), JSON.stringify({ name, version }));
  writeFileSync(join(folder, 'uWebSockets.js/uws.js'), code);
  return folder;
}

test('auto takes uWebSockets.js unless none runs, or an old one would have to speak TLS', (t) => {
  const none = (): UwsSearch => ({ library: null, passedOver: '' });
  const [old, current] = ['20.30.0', '20.67.0'].map(
    (version) => () => findUws([installed(t, 'uWebSockets.js', version)]),
  );
  for (const [wanted, hasTls, find, expected, hasCaveat] of [
    ['auto', false, none, /^node:net .*: no build of uWebSockets\.js runs with Node\.js \d+/, false],
    ['auto', false, old, /^uWebSockets\.js 20\.30\.0: it is the default/, true],
    ['auto', true, old, /^node:net .*: only uWebSockets\.js 20\.30\.0 runs here, which is too old for TLS/, false],
    ['auto', true, current, /^uWebSockets\.js 20\.67\.0: /, false],
    ['uws', true, old, /^uWebSockets\.js 20\.30\.0: --http-server uws/, true],
    ['node', false, current, /^node:net .*: --http-server node/, false],
  ] as const) {
    const { description, reason, caveat } = chooseServer(wanted, hasTls, find);
    assert.match(`${description}: ${reason}`, expected);
    assert.match(caveat, hasCaveat ? /HTTP\/1\.0.*use --http-server node$/ : /^$/);
  }
  assert.throws(() => chooseServer('uws', false, none), { code: 'configuration', message: /Use --http-server auto/ });
});

test("the makers' release goes before a copy of the same name that is nearer", (t) => {
  const folders = [installed(t, '@other/uwebsockets.js', '20.99.0'), installed(t, 'uWebSockets.js', '20.66.0')];
  const { description, reason } = chooseServer('auto', false, () => findUws(folders));
  assert.equal(description, 'uWebSockets.js 20.66.0');
  assert.match(reason, /the official release/);
});

test("a release of the makers that can't be used is passed over, with the cause", (t) => {
  for (const [folder, cause] of [
    [installed(t, 'uWebSockets.js', '20.66.0', 'throw new Error("no binary\\nmore")'), /is not used: no binary$/],
    [
      installed(t, 'uWebSockets.js', '20.4.0'),
      /is not used: .* not supported: expected 20\.30 or a later 20\.x, found 20\.4\.0$/,
    ],
  ] as const) {
    const { description, reason } = chooseServer('auto', false, () => findUws([folder]));
    assert.equal(description, chooseServer('auto', false, () => findUws([])).description);
    assert.match(reason, cause);
  }
});
