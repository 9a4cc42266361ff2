import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import test from 'node:test';
import { HIGHEST_VERSION } from '../../src/base/versions.ts';
import { PROTOCOL_MAJOR, PROTOCOL_MINOR } from '../../src/encoding/codec/client-protocol.ts';
import { projectRoot } from '../tidy/source-tree.ts';
import { read } from './pages.ts';

/** These precede a version that a user builds or installs. Sentences about earlier releases have none of them. */
const PREFIXES = [
  // An image, a package, a tarball or a git tag.
  /\bcairn[\w-]*(?:\.git|\})?[:@#-]/,
  /\bimage\.tag=/,
  /^(?:version|appVersion| *tag): /,
];
const VERSION = new RegExp(`(?:${PREFIXES.map(({ source }) => source).join('|')})['"v^]?(\\d+\\.\\d+\\.\\d+)`, 'gm');

function versionsIn(text: string): string[] {
  return Array.from(text.matchAll(VERSION), ([, version]) => version!);
}

test('each way to name a version of Cairn is found, but no other version', () => {
  assert.deepEqual(versionsIn('docker build -t r/cairn:0.6.0 . && docker push r/cairn:0.5.0'), ['0.6.0', '0.5.0']);
  for (const prefix of ['cairn-kv-', 'cairn-kv@^', 'cairn.git#v', '{NAME:-cairn}:', 'image.tag=', "  tag: '"]) {
    assert.deepEqual(versionsIn(`${prefix}1.2.3`), ['1.2.3'], prefix);
  }
  assert.deepEqual(versionsIn('Nodes of 0.3.0 listen at cairn:2379.\nimage: grafana/grafana:12.1.1'), []);
});

test('the docs, the chart and the Compose files name the version of the package', () => {
  const { version } = JSON.parse(read('package.json')) as { version: string };
  const below = ['docs', 'deploy'].flatMap((folder) =>
    readdirSync(join(projectRoot(), folder), { recursive: true, encoding: 'utf8' }).map((file) => join(folder, file)),
  );
  const texts = below.filter((file) => /\.(md|ya?ml|tpl|txt)$/.test(file));
  const wrong = ['README.md', 'CONTRIBUTING.md', 'Dockerfile', 'compose.yaml', ...texts].flatMap((file) =>
    versionsIn(read(file)).flatMap((found) => (found === version ? [] : `${file}: ${found}`)),
  );
  assert.deepEqual(wrong, [], `expected ${version}, found ${wrong.join(', ')}`);
  assert.deepEqual(versionsIn(read('deploy/helm/cairn/Chart.yaml')), [version, version]);
});

test('the newest row of the table of releases has the versions of the code', () => {
  const { version } = JSON.parse(read('package.json')) as { version: string };
  const rows = read('docs/operate/upgrade.md').match(/^\| \d+\.\d+\.\d+ \|.*/gm)!;
  const [, release, _commit, clusterVersion, protocol] = rows.at(-1)!.split(/ ?\| ?/);
  assert.deepEqual(
    { release, clusterVersion, protocol },
    { release: version, clusterVersion: String(HIGHEST_VERSION), protocol: `${PROTOCOL_MAJOR}.${PROTOCOL_MINOR}` },
  );
});

test('the Kubernetes guide pushes and installs the image that it builds', () => {
  const commands = /^docker build -t (\S+):(\S+) \. && docker push \1:\2\nhelm install .* image\.repository=\1$/m;
  assert.match(read('docs/operate/kubernetes.md'), commands);
});
