import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, resolve } from 'node:path';
import { test, type TestContext } from 'node:test';
import type { Config } from '../../../src/server/config/options.ts';
import { loadConfig } from '../../../src/server/config/load.ts';
import { afterwards, temporaryDirectory } from '../../integration/data-directory.ts';

/** Relative paths are the subject, so each test runs in a directory of its own. */
function enter(t: TestContext): void {
  const before = process.cwd();
  process.chdir(temporaryDirectory(t));
  afterwards(t, () => process.chdir(before));
}

function read(content: string | Buffer, flags: Record<string, string> = {}): Config & { warnings: string } {
  writeFileSync('cairn.yaml', content);
  const warnings: string[] = [];
  const config = loadConfig({ flags, environment: {}, file: 'cairn.yaml', warn: (text) => warnings.push(text) });
  return { ...config, warnings: warnings.join('\n') };
}

function makeFile(path: string, text = ''): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}

function makeDataDirectory(path: string, nodeId: string, partitions = 64): void {
  const identity = { format: 2, nodeId, partitions, replicationFactor: 3, members: [nodeId] };
  makeFile(`${path}/identity.json`, `${JSON.stringify(identity)}\n`);
}

test('text is read as it was written', (t) => {
  enter(t);
  for (const text of ['007', '1.10', 'no', 'True', '1e3', '0x10', '123456789012345678901234567890']) {
    const { nodeId, dataDir, warnings } = read(`node-id: &id ${text}\ndata-dir: *id\n`);
    assert.deepEqual([nodeId, dataDir, warnings], [text, resolve(text), '']);
  }
  const { dataDir, auditLog } = read('data-dir: ~/cairn-test-absent\naudit-log: a/~/b\n');
  assert.deepEqual([dataDir, auditLog], [`${homedir()}/cairn-test-absent`, resolve('a/~/b')]);
});

test("the path of a plugin's token is resolved at once, although the file may appear later", (t) => {
  enter(t);
  const [plugin] = read('plugins:\n  bank: { module: bank, token-file: bank.token }').plugins;
  assert.deepEqual([plugin!.module, plugin!.tokenFile], ['bank', resolve('bank.token')]);
});

test('numbers and switches may have any notation of YAML', (t) => {
  enter(t);
  const config = read('http-port: 0x50\nclient-port: 81.0\npeer-port: +82\nhistory-window: 90\npeer-tls: off\n');
  const { httpPort, clientPort, peerPort, historyWindowMs, peerTls } = config;
  assert.deepEqual([httpPort, clientPort, peerPort, historyWindowMs, peerTls], [80, 81, 82, 90_000, 'off']);
  const switches = ['True', 'yes', 'on', 'FALSE', 'no', 'Off'].map((word) => read(`insecure: ${word}`).insecure);
  assert.deepEqual(switches, [true, true, true, false, false, false]);
  assert.equal(read('node-id: +7').nodeId, '7');
});

test('an option that takes several values takes a list, and no other does', (t) => {
  enter(t);
  const config = read(`
cors-origin:
  - http://a.test
  - http://b.test
allow-host: [a.test, b.test]
cluster: [n1=a:1, n2=b:1]`);
  assert.deepEqual(config.corsOrigins, ['http://a.test', 'http://b.test']);
  assert.deepEqual(config.allowedHosts, ['a.test', 'b.test']);
  assert.equal(config.cluster.length, 2);
  assert.equal(read('join: [a:1, b:1]').join.length, 2);
  assert.throws(() => read('data-dir: [a, b]'), /data-dir: expected one value, found \["a","b"\]/);
  assert.throws(() => read('data-dir: ~'), /data-dir: expected one value, found none; YAML needs quotes/);
  assert.throws(() => read('host: a\ncors-origin: *\n'), /line 2: YAML needs quotes around "\*"/);
});

test('a mark, UTF-16 and every line end give the same options', (t) => {
  enter(t);
  for (const end of ['\n', '\r\n', '\r']) {
    const text = ['\ufeff# mine', 'node-id: n7', 'data-dir: müller', ''].join(end);
    for (const content of [text, Buffer.from(text, 'utf16le'), Buffer.from(text, 'utf16le').swap16()]) {
      const { nodeId, dataDir, warnings } = read(content);
      assert.deepEqual([nodeId, dataDir, warnings], ['n7', resolve('müller'), '']);
    }
  }
});

test('bytes that are not UTF-8 are refused in a value, unless a node has run with them', (t) => {
  enter(t);
  const problem = /--config cairn.yaml: line 2: expected UTF-8, found the byte 0xfc/;
  assert.match(read(Buffer.from('node-id: n7\n# für mich\n', 'latin1')).warnings, problem);
  const content = Buffer.from('node-id: n7\ndata-dir: müller\n', 'latin1');
  assert.throws(() => read(content), problem);
  makeDataDirectory('m\ufffdller', 'n7');
  assert.equal(read(content).dataDir, resolve('m\ufffdller'));
  assert.match(read(content).warnings, problem);
});

test('the directory, the files and the name that an earlier release used stay, with a warning', (t) => {
  enter(t);
  makeDataDirectory('~/x', '7');
  makeFile('~/audit.log');
  const config = read('node-id: 007\ndata-dir: ~/x\naudit-log: ~/audit.log\nallow-host: [a.test]\n');
  assert.deepEqual([config.nodeId, config.dataDir, config.auditLog], ['7', resolve('~/x'), resolve('~/audit.log')]);
  assert.match(config.warnings, /data-dir: continuing with "\.\/~\/x"/);
  assert.match(config.warnings, /node-id: continuing with "7", .* not with "007"/);
  assert.equal(read('node-id: "7"\ndata-dir: "./~/x"\n').warnings, '', 'the advice ends the warning');

  makeDataDirectory('2024.1', '1.1');
  assert.equal(read('node-id: 1.10\n', { 'data-dir': '2024.1' }).nodeId, '1.1');
  assert.equal(read('data-dir: 2024.10\n').dataDir, resolve('2024.1'));
  makeDataDirectory('new', '007');
  assert.equal(read('node-id: 007\ndata-dir: new\n').nodeId, '007');
  assert.equal(read('node-id: 007\ncluster: 7=a:1,8=b:1\n').nodeId, '7', 'with a new disk');
});

test('options that an earlier release took for a comment stay ignored for its directory', (t) => {
  enter(t);
  const content = '# mine\rdata-dir: mine\rpartitions: 1\r';
  makeDataDirectory('data', 'n1');
  const config = read(content);
  assert.deepEqual([config.dataDir, config.partitions], [resolve('data'), 0]);
  assert.match(config.warnings, /data-dir, partitions are ignored/);
  assert.equal(read('# mine\rpartitions: 1\r').partitions, 0);
  assert.equal(read('# mine\rpartitions: 64\rhttp-port: 1\r').httpPort, 1, 'they fit the directory');
  makeDataDirectory('mine', 'n1', 1);
  assert.equal(read(content).dataDir, resolve('mine'));
});
