import assert from 'node:assert/strict';
import test from 'node:test';
import { LaunchedProcess } from '../../bench/runner/launched-process.ts';

function launch(script: string, input = ''): LaunchedProcess {
  return new LaunchedProcess('the server', 'sh', ['-c', script], { input });
}

test('a launched process gets its input, and its two outputs are kept apart', async () => {
  const ended = await launch('cat; printf problem >&2; exit 3', 'ä\r\nb').collectOutput();
  assert.deepEqual(ended, { code: 3, out: 'ä\r\nb', err: 'problem' });
});

test('the state of a node is found both before and after the node has logged it', async () => {
  const node = launch('cat', '{"msg":"listening"}\n{"msg":"ready"}\n');
  assert.equal(await node.untilNodeIs('ready'), '{"msg":"ready"}');
  assert.equal(await node.untilNodeIs('listening'), '{"msg":"listening"}');
});

test('a start that fails is reported with its cause', async () => {
  await assert.rejects(launch('echo disk full >&2').untilNodeIs('ready'), /ended before it was ready.*disk full/s);
  await assert.rejects(new LaunchedProcess('the server', '/no/such/program', []).untilNodeIs('ready'), /ENOENT/);
});

test('a node that does not become ready is killed', async () => {
  const node = launch('exec tail -f /dev/null');
  await assert.rejects(node.untilNodeIs('ready', 1), /was not ready/);
  assert.deepEqual([node.hasEnded, node.child.signalCode], [true, 'SIGKILL']);
});
