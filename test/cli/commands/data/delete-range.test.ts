import assert from 'node:assert/strict';
import { PassThrough, Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import { run } from '../../../../src/cli/program.ts';
import { startServer } from '../../../server/api/binary/harness.ts';
import type { MemoryService } from '../../../database/service/memory-service.ts';
import { put } from '../../../../sim/writing.ts';
import { runCli, type Ran } from '../../run-cli.ts';

interface Node {
  readonly service: MemoryService;
  cairn(...commandLine: readonly string[]): Promise<Ran>;
  /** As a person at a terminal who types `answer`. */
  asked(answer: string, ...commandLine: readonly string[]): Promise<{ code: number; err: string }>;
}

/** With the keys tmp:1, tmp:2 and user:1. */
async function node(t: TestContext): Promise<Node> {
  const { service, server } = await startServer(t);
  for (const key of ['tmp:1', 'tmp:2', 'user:1']) await put(service, key, '1');
  const endpoints = ['--endpoints', `127.0.0.1:${server.port}`];
  return {
    service,
    cairn: (...commandLine) => runCli([...commandLine, ...endpoints]),
    async asked(answer, ...commandLine) {
      const stdin = Object.assign(Readable.from([Buffer.from(answer)]), { isTTY: true });
      const stderr = Object.assign(new PassThrough(), { isTTY: true });
      const terminal = { stdin, stderr, stdout: new PassThrough(), environment: { NO_COLOR: '1' } };
      const code = await run([...commandLine, ...endpoints], terminal);
      return { code, err: await text(stderr.end()) };
    },
  };
}

test('del --prefix --yes deletes the keys with the prefix and says how many', async (t) => {
  const { cairn } = await node(t);
  const { code, out, err } = await cairn('del', '--prefix', 'tmp:', '--yes');
  assert.deepEqual([code, err], [0, '']);
  assert.match(out, /^\{"deleted":2,"revision":\d+\}\n$/);
  assert.equal((await cairn('range', '--keys-only', '-o', 'raw')).out, 'user:1\n');
  assert.equal((await cairn('del', '--all', '--yes', '-o', 'raw')).out, '1\n');
});

test('without --yes a person is asked, and a script is told', async (t) => {
  const { asked, cairn } = await node(t);
  for (const answer of ['n\n', '\n', 'yesterday\n', '']) {
    const { code, err } = await asked(answer, 'del', '--prefix', 'tmp:');
    assert.equal(code, 1);
    assert.match(err, /^Delete the keys that begin with "tmp:"\? There are 2\. \[y\/N\] Nothing was deleted\.\n$/);
  }
  assert.deepEqual([(await cairn('del', '--prefix', 'tmp:')).code, (await cairn('count')).out], [2, '3\n']);
  const { code, err } = await asked('y\n', 'del', '--all');
  assert.deepEqual([code, (await cairn('count')).out], [0, '0\n']);
  assert.match(err, /^Delete all keys\? There are 3\..*deleting/s);
  assert.equal((await asked('', 'del', '--all')).code, 0, 'nothing to ask about');
});

test('an empty prefix, and anything that is unclear, deletes nothing', async (t) => {
  const { cairn } = await node(t);
  for (const words of [
    [],
    ['--yes'],
    ['--prefix', '', '--yes'],
    ['--prefix', 'tmp:', '--all', '--yes'],
    ['tmp:1', '--prefix', 'tmp:', '--yes'],
    ['tmp:1', '--all', '--yes'],
    ['--prefix', 'tmp:', '--yes', '--if-exists'],
  ]) {
    const { code, err } = await cairn('del', ...words);
    assert.deepEqual([code, err.split('\n').length], [2, 2], `${words.join(' ')}: ${err}`);
  }
  assert.equal((await cairn('count')).out, '3\n');
});

test('when a key can no longer be deleted, del says how far it came', async (t) => {
  const { service, cairn } = await node(t);
  // A page is one command, whose error counts the keys of the partitions that succeeded.
  service.writeError = new CairnError('disk_full', 'no room', { extra: { deleted: 1 } });
  const { code, err } = await cairn('del', '--all', '--yes');
  assert.equal(code, 1);
  assert.equal(
    err,
    '1 of 3 keys are deleted. Run the command again to continue.\n' +
      'error: disk_full: no room; a part of the call may have been executed\n',
  );
});
