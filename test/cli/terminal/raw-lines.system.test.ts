import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WatchedNode } from '../../server/node/watched-node.ts';
import { runCli, type Ran } from '../run-cli.ts';

const node = await WatchedNode.shared();

function cairn(words: readonly string[], input?: string): Promise<Ran> {
  return runCli([...words, '--url', `http://127.0.0.1:${node.running.httpPort}`], input);
}

test('no key, value or name begins a line, in any format', async (t) => {
  const client = node.client(t);
  const key = 'a\n"FORGED\rFORGED';
  const since = String((await client.put('z', 1)).revision);
  await client.putRaw(key, Buffer.from('{\n"FORGED":"x\\nFORGED"}'), { contentType: 'application/json' });
  await client.putRaw('a-text', Buffer.from('x\nFORGED'), { contentType: 'text/plain' });
  await client.putRaw('a-bytes', Buffer.from('\xff\nFORGED', 'latin1'));
  assert.equal((await cairn(['schema', 'set', key], '{}')).code, 0);
  assert.equal((await cairn(['index', 'create', 'one', key, key])).code, 0);
  const watch = ['watch', 'a', '--since', since, '--until', 'now'];
  const lists = [['range', 'a'], ['query', 'a'], watch].flatMap((words) => [words, [...words, '--keys-only']]);
  const others = [
    ['ls'],
    ['log', key],
    ['txn'],
    ['aggregate', 'a', '--group-by', '/FORGED'],
    ['aggregate', 'a', '--group-by', '', '--sum', key],
    ['schema', 'get'],
    ['index', 'list'],
  ];
  const checks = [...lists, ...others].flatMap((words) =>
    ['raw', 'table', 'json'].map(async (format) => {
      const { code, out, err } = await cairn(
        [...words, '-o', format],
        JSON.stringify({ success: [{ op: 'get', key }] }),
      );
      assert.equal(code, 0, err);
      assert.doesNotMatch(out, /^"?FORGED/m, `${words[0]} -o ${format}: ${out}`);
    }),
  );
  await Promise.all(checks);
});

test('a list warns when it escapes a value, and get prints the bytes as they are', async (t) => {
  await node.client(t).putRaw('text', Buffer.from('a\nb'), { contentType: 'text/plain' });
  const { out, err } = await cairn(['range', 'text', '-o', 'raw']);
  assert.equal(out, '"a\\nb"\n');
  assert.match(err, /line break/);
  assert.equal((await cairn(['get', 'text', '-o', 'raw'])).out, 'a\nb');
});
