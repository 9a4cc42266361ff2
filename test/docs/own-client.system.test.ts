import assert from 'node:assert/strict';
import { execFile, spawnSync } from 'node:child_process';
import { copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test, { type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { xxHash32 } from '../../src/base/hash.ts';
import { hashKey } from '../../src/database/commands/key.ts';
import { missing, runTool } from '../deploy/tool.ts';
import { CertificateFolder } from '../integration/certificate-folder.ts';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { SingleNode } from '../integration/mirror-processes.ts';
import { projectRoot } from '../tidy/source-tree.ts';
import { read, tableRows } from './pages.ts';

const GUIDE = 'docs/guides/own-client.md';
/** Debian installs its packages for this Python. */
const PYTHON = '/usr/bin/python3';
const PROTOC_ARGUMENTS = ['-I', 'proto', '--python_out=.', 'client.proto'];
const VECTORS = tableRows(GUIDE)
  .map((cells) => cells.map((cell) => cell.replaceAll('`', '')))
  .filter(([, , hash]) => /^[\da-f]{8}$/.test(hash ?? ''))
  .map(([key, hashed, hash, partition]) => ({ key: key!, hashed: hashed!, hash: hash!, partition: Number(partition) }));

/** Continues the guide's example, and checks the guide's other statements. */
const CHECKS = `
for vector in ${JSON.stringify(VECTORS)}:
    assert partition_of(vector["key"].encode(), 64) == vector["partition"], vector
assert leader.call(txn={"success": [{"increment": {"key": b"n"}}]}).results[0].found.value == b"0"
leader.call(patch={"key": b"n", "patch": b"[1]"})
assert leader.call(get={"key": b"n"}).value == b"[1]"
assert leader.call(get={"key": b"absent"}).revision == 0
leader.call(batch={"operations": [{"put": {"key": b"z%d" % i, "value": b"1"}} for i in range(5000)]})
for item in leader.range(start_key=b"z"):
    assert leader.call(get={"key": item.key}).value == b"1"
    break
for _ in range(2):
    assert [item.key for item in leader.range(start_key=b"z")] == sorted(b"z%d" % i for i in range(5000))
`;

test('the test vectors of the guide have the hashes and partitions that a node computes', () => {
  assert.ok(VECTORS.length >= 5);
  for (const { key, hashed, hash, partition } of VECTORS) {
    const bytes = Buffer.from(hashed);
    assert.equal(xxHash32(bytes, 0, bytes.length), Number.parseInt(hash, 16), key);
    assert.equal(hashKey(Buffer.from(key), 64).partition, partition, key);
  }
});

const hasPackages = spawnSync(PYTHON, ['-c', 'import google.protobuf, xxhash']).status === 0;
const skip =
  missing('protoc') ||
  (!hasPackages && 'packages for Python are not installed (Debian: apt-get install python3-protobuf python3-xxhash)');

const SAMPLE = read('docs/examples/binary_client.py');
const SECURE_SAMPLE = /```python\n(.*?)```/s.exec(read(GUIDE))![1]!;

/** Returns a folder with the generated messages. */
function projectFolder(t: TestContext): string {
  const directory = temporaryDirectory(t);
  assert.ok(read(GUIDE).includes(`protoc ${PROTOC_ARGUMENTS.join(' ')}`));
  const generated = runTool('protoc', PROTOC_ARGUMENTS.with(1, join(projectRoot(), 'proto')), directory);
  assert.equal(generated.status, 0, generated.output);
  return directory;
}

async function checkSample(source: string, node: SingleNode, directory: string): Promise<void> {
  assert.ok(source.includes('"localhost", 9090'));
  const example = source.replaceAll('"localhost", 9090', `"127.0.0.1", ${node.server.clientPort}`);
  writeFileSync(join(directory, 'example.py'), example + CHECKS);
  const { stdout } = await promisify(execFile)(PYTHON, ['example.py'], { cwd: directory });
  assert.equal(stdout, '{"name":"Ann"}\n1\n');
}

test('the client of the guide reads a key and long ranges, and finds the named defaults', { skip }, async (t) => {
  const node = await (await new SingleNode(t, ['--partitions', '4']).start()).ready();
  await checkSample(SAMPLE, node, projectFolder(t));
});

test('the client of the guide connects with TLS and a token', { skip }, async (t) => {
  const directory = projectFolder(t);
  const certificates = await CertificateFolder.make(t, '127.0.0.1', ['n1']);
  const admin = { user: 'admin', password: 'correct horse' };
  writeFileSync(join(directory, 'password'), admin.password);
  const flags = [
    ...['--node-id', 'n1', '--partitions', '1', '--admin-password-file', join(directory, 'password')],
    ...['--tls-cert', certificates.file('node-n1.crt'), '--tls-key', certificates.file('node-n1.key')],
    ...['--tls-ca', certificates.file('ca.crt')],
  ];
  const node = await (await new SingleNode(t, flags, certificates.agent()).start()).ready();
  const { token } = JSON.parse((await node.api('POST', 'auth/login', admin)).body) as { token: string };
  await node.manage('PUT', '/api/v1/auth', { enabled: true }, token);
  assert.equal((await node.api('GET', 'kv/a')).status, 401);
  writeFileSync(join(directory, 'job.token'), `${token}\n`);
  copyFileSync(certificates.file('ca.crt'), join(directory, 'ca.crt'));
  await checkSample(SAMPLE.replace(/^leader = .*\n/m, SECURE_SAMPLE), node, directory);
});
