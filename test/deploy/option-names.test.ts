import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { join } from 'node:path';
import test from 'node:test';
import { parse } from 'yaml';
import { OPTIONS } from '../../src/server/config/options.ts';
import { loadConfig } from '../../src/server/config/load.ts';
import { environmentName, isNearMiss, isOfOthers } from '../../src/server/config/option-names.ts';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { FREE_PORTS } from '../integration/server-process.ts';
import { projectRoot } from '../tidy/source-tree.ts';
import { NODES } from './deployed-cluster.ts';
import { missing, runTool } from './tool.ts';

const root = projectRoot();
const read = (file: string): string => readFileSync(join(root, file), 'utf8');
const below = (folder: string): string[] =>
  (readdirSync(join(root, folder), { recursive: true }) as string[])
    .map((name) => `${folder}/${name}`)
    .filter((name) => statSync(join(root, name)).isFile());

const FLAGS: readonly string[] = Object.values(OPTIONS).map(({ flag }) => flag);
const PAGES_ON_MISSPELLINGS = ['docs/reference/cli.md', 'docs/reference/options.md'];

test('every CAIRN_ variable of the project is an option, or one of others that a node may inherit', () => {
  const known = new Set(FLAGS.map(environmentName));
  // The codes of the client's warnings look like variables.
  for (const file of below('src/client'))
    for (const [, code] of read(file).matchAll(/'(CAIRN_\w+)'/g)) known.add(code!);
  const options = [...Object.values(OPTIONS), { flag: 'endpoints' }];
  let found = 0;
  const folders = [
    'docs',
    'deploy',
    '.ci',
    'scripts',
    'bench',
    'workers',
    'test/chaos',
    'test/integration',
    'test/replication/raft',
    'sim',
  ];
  for (const file of [...folders.flatMap(below), 'README.md', 'Dockerfile', 'compose.yaml']) {
    for (const [name] of read(file).matchAll(/\bCAIRN_[A-Z_]*[A-Z]\b/g)) {
      const isExample = PAGES_ON_MISSPELLINGS.includes(file) && options.some((option) => isNearMiss(name, option));
      assert.ok(known.has(name) || isOfOthers(name) || isExample, `${file}: there is no option ${name}`);
      found++;
    }
  }
  assert.ok(found > 10, `expected variables, found ${found}`);
});

test('every option that pages for operators and deploy/ mention by its flag exists', () => {
  const pages = ['alerts', 'deploy', 'etcd-users', 'external-tokens', 'monitor', 'repair', 'security', 'tune'].map(
    (page) => `docs/operate/${page}.md`,
  );
  const files = ['haproxy.cfg', 'haproxy-tls.cfg', 'nginx.conf', 'prometheus/prometheus.yml'];
  // The page on security also names the credentials of commands.
  const surface = read('test/surface/public-surface.txt');
  const ofCommands = Array.from(surface.matchAll(/^flag cairn etcd import --([a-z-]+)/gm), ([, flag]) => flag);
  for (const file of [...pages, ...files.map((name) => `deploy/${name}`)]) {
    for (const [, flag = ''] of read(file).matchAll(/[`(:]\s?--([a-z-]+)/g)) {
      assert.ok(FLAGS.includes(flag) || ofCommands.includes(flag), `${file}: there is no option --${flag}`);
    }
  }
});

interface ComposeService {
  readonly environment: Readonly<Record<string, string | null>>;
  readonly volumes: readonly string[];
  readonly logging?: { readonly options: Readonly<Record<string, string>> };
  readonly user?: string;
}

for (const [file, isInsecure] of [
  ['compose.yaml', true],
  ['deploy/compose-secure.yaml', false],
] as const) {
  test(`the nodes of ${file} have configurations that fit together`, () => {
    const { services } = parse(read(file), { merge: true }) as { services: Record<string, ComposeService> };
    const configs = NODES.map((name) => {
      const { environment, volumes } = services[name]!;
      assert.deepEqual(volumes, [
        `${name}:/data`,
        'backup:/backup',
        ...(isInsecure ? [] : [`tls-${name}:/tls:ro`, '${KEYS_VOLUME:-keys}:/keys:ro']),
      ]);
      // Compose leaves out a variable without a value, unless the shell sets it.
      const set = Object.entries(environment).filter(([, value]) => value !== null);
      // As the Dockerfile has it.
      return loadConfig({ flags: {}, environment: { CAIRN_HOST: '0.0.0.0', ...Object.fromEntries(set) } });
    });
    const [first] = configs;
    for (const [i, { nodeId, discover, peerPort, insecure }] of configs.entries()) {
      assert.equal(nodeId, NODES[i]);
      assert.equal(insecure, isInsecure);
      assert.deepEqual(discover, first!.discover);
      assert.deepEqual(discover[i], { nodeId, host: nodeId, port: peerPort });
    }
  });

  test(`the services of ${file} rotate their logs, and HAProxy reads files that only their owner may read`, () => {
    const { services } = parse(read(file), { merge: true }) as { services: Record<string, ComposeService> };
    for (const [name, { logging }] of Object.entries(services)) assert.ok(logging?.options['max-size'], name);
    assert.equal(services['haproxy']!.user, 'root');
    assert.match(read('deploy/haproxy-compose.cfg'), /^ +uid 99$/m);
  });
}

test('commands have a temporary folder in each deployment with a read-only root', () => {
  assert.match(read('Dockerfile'), /^VOLUME .*\/tmp\b/m);
  assert.match(read('deploy/helm/cairn/templates/statefulset.yaml'), /mountPath: \/tmp\b/);
  assert.match(read('deploy/cairn.service'), /^PrivateTmp=yes$/m);
});

test('the user of the image can read the files that come from a clone, whatever its umask', () => {
  assert.match(read('Dockerfile'), /chmod -R a\+rX package\.json LICENSE dist$/m);
});

test('systemd takes deploy/cairn.service', (t) => {
  const obstacle = missing('systemd-analyze');
  if (obstacle !== false) return t.skip(obstacle);
  // It wants to see the program, which is not installed here.
  const unit = read('deploy/cairn.service').replace('ExecStart=cairn', `ExecStart=${process.execPath}`);
  const file = join(temporaryDirectory(t), 'cairn.service');
  writeFileSync(file, unit);
  const { status, output } = runTool('systemd-analyze', ['verify', file], root);
  assert.deepEqual([status, output], [0, '']);
});

test('deploy/cairn.service goes on starting a node that cannot bind its address yet', async (t) => {
  const holder = createServer().listen(0, '127.0.0.1');
  t.after(() => holder.close());
  await once(holder, 'listening');
  const flags = ['--data-dir', temporaryDirectory(t), '--http-port', String((holder.address() as AddressInfo).port)];
  const command = [join(root, 'dist/src/cli/cairn.js'), 'serve', ...FREE_PORTS.slice(2), ...flags];
  const { status, stderr } = spawnSync(process.execPath, command, { encoding: 'utf8' });
  assert.match(stderr, /--http-port: port \d+/);
  assert.equal(status, 1);
  const lines = read('deploy/cairn.service').split('\n');
  for (const line of ['Restart=on-failure', 'RestartPreventExitStatus=2', 'StartLimitIntervalSec=0'])
    assert.ok(lines.includes(line), line);
});

test('deploy/cairn.service lets a node write the folders that the docs name', () => {
  const unit = read('deploy/cairn.service');
  const setting = (name: string): string => new RegExp(`^${name}=-?(.+)$`, 'm').exec(unit)?.[1] ?? 'none';
  const writable = [setting('ReadWritePaths'), `/var/log/${setting('LogsDirectory')}`];
  const docs = ['backup', 'disasters', 'monitor', 'deploy'].map((page) => read(`docs/operate/${page}.md`)).join('\n');
  const onHost = docs.replaceAll(/^docker .*/gm, '');
  const paths = Array.from(onHost.matchAll(/(?:backup start|--audit-log) (\/[\w/.-]+)/g), (match) => match[1]!);
  assert.ok(paths.length >= 2);
  for (const path of paths)
    assert.ok(
      writable.some((folder) => path.startsWith(`${folder}/`)),
      path,
    );
});
