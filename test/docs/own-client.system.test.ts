import assert from 'node:assert/strict';
import { execFile, spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'node:test';
import { promisify } from 'node:util';
import { xxHash32 } from '../../src/base/hash.js';
import { hashKey } from '../../src/database/commands/key.js';
import { missing, runTool } from '../deploy/tool.js';
import { temporaryDirectory } from '../integration/data-directory.js';
import { SingleNode } from '../integration/mirror-processes.js';
import { projectRoot } from '../tidy/source-tree.js';
import { read, tableRows } from './pages.js';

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
leader.call(batch={"operations": [{"put": {"key": b"z%d" % i, "value": b"1"}} for i in range(150)]})
assert len(leader.call(range={"start_key": b"z"}).items) == 150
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

test(
  'the client of the guide writes and reads a key, and finds the defaults that the guide names',
  { skip },
  async (t) => {
    const page = read(GUIDE);
    const directory = temporaryDirectory(t);
    assert.ok(page.includes(`protoc ${PROTOC_ARGUMENTS.join(' ')}`));
    const generated = runTool('protoc', PROTOC_ARGUMENTS.with(1, join(projectRoot(), 'proto')), directory);
    assert.equal(generated.status, 0, generated.output);
    const node = await (await new SingleNode(t, ['--partitions', '4']).start()).ready();
    const source = page.split('```python\n')[1]!.split('```')[0]!;
    assert.ok(source.includes('"localhost", 9090'));
    const example = source.replace('"localhost", 9090', `"127.0.0.1", ${node.server.clientPort}`);
    writeFileSync(join(directory, 'example.py'), example + CHECKS);

    const { stdout } = await promisify(execFile)(PYTHON, ['example.py'], { cwd: directory });
    assert.equal(stdout, '{"name":"Ann"}\n');
  },
);
