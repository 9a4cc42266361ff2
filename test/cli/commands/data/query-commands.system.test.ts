import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import { startServer } from '../../../server/api/binary/harness.ts';
import { WatchedNode } from '../../../server/node/watched-node.ts';
import { runCli, type Ran } from '../../run-cli.ts';

const { running } = await WatchedNode.shared();
const NODE = ['--url', `http://127.0.0.1:${running.httpPort}`];
const cairn = (...words: string[]): Promise<Ran> => runCli([...words, ...NODE]);

async function output(...words: string[]): Promise<string> {
  const { code, out, err } = await cairn(...words);
  assert.equal(code, 0, err);
  return out;
}

const FIRST = await output('put', 'o:1', '{"id":12345678901234567891,"kind":"a\\tb","total":0.1}', '-o', 'raw');
await output('put', 'o:2', '{"id":12345678901234567892,"kind":"7","total":0.2}');
await output('put', 'o:3', '{"id":3,"kind":7,"total":25}');

test('query prints what range prints, and its filter keeps every digit', async () => {
  for (const format of [
    [],
    ['-o', 'table'],
    ['-o', 'raw'],
    ['--keys-only'],
    ['--at', FIRST.trim()],
    ['--limit', '2'],
  ]) {
    assert.equal(await output('query', 'o:', '--no-index', ...format), await output('range', 'o:', ...format));
  }
  const keys = ['--keys-only', '-o', 'raw'];
  assert.equal(await output('query', 'o:', '{"id":12345678901234567892}', ...keys), 'o:2\n');
  assert.equal(await output('query', 'o:', '--sort', 'none', '--sort', '-id', ...keys), 'o:2\no:1\no:3\n');
  assert.equal((await runCli(['query', '', '-', ...keys, ...NODE], '{"id":3}')).out, 'o:3\n');
});

test('aggregate prints exact figures in the order of its options, and tells a string from a number', async () => {
  const figures = ['--max', 'total', '--sum', 'id', '--quantile', 'total:1', '--avg', 'none'];
  assert.equal(await output('aggregate', 'o:', ...figures, '-o', 'raw'), '3\t25\t24691357802469135786\t25\tnull\n');
  assert.equal(await output('aggregate', 'o:', '--group-by', 'kind', '-o', 'raw'), '7\t1\n"7"\t1\n"a\\tb"\t1\n');
  assert.equal(
    await output('aggregate', 'o:', '--group-by', 'total:step=10', '--sum', 'total', '--filter', '{"id":{"$gt":3}}'),
    'total  count  sum(total)\n0      2      0.3\n',
  );
  const json = await output('aggregate', 'o:', '--group-by', 'kind:chars=1', '--filter', '{"total":0.1}', '-o', 'json');
  assert.match(json, /^\{"groups":\[\{"by":\["a"\],"count":1,"values":\{\}\}\],"revision":\d+,"plan":.*\}\n$/);
});

test('query prints only the members of --fields, with every digit', async () => {
  for (const fields of [['total, id'], ['/total,/id'], ['id', '--fields', '/a,kind', '--fields', 'total']]) {
    const printed = await output('query', 'o:1', '--fields', ...fields);
    assert.ok(printed.includes('"value":{"id":12345678901234567891,"total":0.1}'), printed);
  }
  assert.equal((await cairn('query', 'o:', '--fields', 'id,')).code, 2);
  assert.equal((await cairn('query', 'o:', '--fields', 'id', '--keys-only')).code, 2);
});

test('aggregate sorts by the title of a column, and prints the first groups', async () => {
  const top = ['--group-by', 'total', '--sum', 'id', '--sort=-sum(id)', '--limit', '1', '-o', 'raw'];
  assert.equal(await output('aggregate', 'o:', ...top), '0.2\t1\t12345678901234567892\n');
});

test('aggregate takes its filter as an argument, as query does', async () => {
  assert.equal(await output('aggregate', 'o:', '{"id":3}', '-o', 'raw'), '1\n');
  assert.equal((await cairn('aggregate', 'o:', '{"id":3}', '--filter', '{}')).code, 2);
});

test('the patch beside a filter needs no quotes around names, and keeps every digit', async () => {
  await output('put', 'p:1', '{"n":2}');
  await output('patch', '--prefix', 'p:', '--filter', '{n:2}', '{status:"late",n:1.10}', '--yes');
  assert.equal(await output('get', 'p:1', '-o', 'raw'), '{"n":1.10,"status":"late"}\n');
});

test('a habit from another store that would give a wrong result is refused', async () => {
  await output('put', 'a:1', '{"loc":[1],"items":[{"count":1}]}');
  const cases: [string[], RegExp][] = [
    [['query', '{"id":3}'], /looks like a filter/],
    [['query', 'o:', '--sort', '{total:-1}'], /A sort descends with/],
    [['index', 'create', 'odd', 'o:', '{total:1,id:1}'], /A sort descends with/],
    [['query', 'o:', '--fields', '{total:1}'], /expected paths such as/],
    [['del', '--prefix', 'o:', '--filter', '{}', '--yes'], /omit --filter/],
    [['query', 'o:', '--sort', 'kind,id'], /each path separately/],
    [['query', 'o:', '--sort', 'id DESC'], /A sort descends with/],
    [['aggregate', 'o:', '--group-by', 'kind,id'], /each path separately/],
    [['aggregate', 'a:', '--sum', 'items[0].count'], /Write "items.0.count"/],
    [['aggregate', 'a:', '--sum', 'items[*].count'], /selects all elements/],
    [['index', 'create', 'odd', 'o:', 'loc[0]'], /Write "loc.0"/],
    [['index', 'create', 'odd', 'o:', 'items[*].sku'], /selects all elements/],
    [['index', 'create', 'odd', 'o:', 'id:-1'], /A sort descends with/],
  ];
  for (const [words, error] of cases) {
    const { code, err } = await cairn(...words);
    assert.equal(code, 2, words.join(' '));
    assert.match(err, error);
  }
  await output('del', 'a:1');
});

test('a prefix or a name that only resembles such a habit is accepted', async () => {
  const cases: [string[], RegExp][] = [
    [['query', '{n:3}'], /looks like a filter/],
    [['query', '{"id":3}', '{}'], /^$/],
    [['query', '{user:1}:'], /^$/],
    [['watch', 'o:', '--initial', '--limit', '1', '--filter', '{"$or":[{"loc.0":null}]}'], /^$/],
    [['query', 'o:', '{"$.loc[0]":1,"stars.5":1}', '--sort=-$.loc[1]'], /^$/],
    [['query', '{user}:', '--sort', '-/a,b', '--sort', 'Address 1', '--sort', 'Item Desc'], /^$/],
    [['aggregate', 'o:', '--sum', 'Weight (kg, net)'], /^$/],
  ];
  for (const [words, warning] of cases) {
    const { code, err } = await cairn(...words);
    assert.equal(code, 0, err);
    assert.match(err, warning);
  }
});

test('an index is created, used, listed and deleted', async () => {
  assert.equal(
    await output('index', 'create', 'by-id', 'o:', 'id', 'total', '-o', 'raw'),
    'by-id\to:\tid total\tready\t4/4\n',
  );
  assert.match(
    await output('index', 'list'),
    /^NAME +PREFIX +FIELDS +STATE +PARTITIONS\nby-id +o: +id total +ready +4\/4\n$/,
  );
  for (const demand of [['--index', 'by-id'], ['--any-index']]) {
    assert.equal(await output('query', 'o:', '{"id":3}', ...demand, '--keys-only', '-o', 'raw'), 'o:3\n');
    assert.match(
      await output('aggregate', 'o:', '--filter', '{"id":3}', ...demand, '--explain'),
      /^plan: read the index by-id\n/,
    );
  }
  assert.equal((await cairn('index', 'create', 'by-id', 'o:', 'kind', '--no-wait')).code, 4);
  assert.equal(await output('index', 'del', 'by-id', '-o', 'json'), '{"name":"by-id","deleted":true}\n');
  assert.equal(await output('index', 'list', '-o', 'json'), '{"items":[]}\n');
});

test('the exit code tells a mistake, an unknown index and a refused one apart', async () => {
  const cases: [string[], number, RegExp][] = [
    [['query'], 2, /missing required argument 'prefix'/],
    [['query', 'o:', '{id:x}'], 2, /the filter:1:5: /],
    [['query', 'o:', ''], 2, /the filter:1:1: /],
    [['query', 'o:', '{"id":{"$near":1}}'], 2, /invalid_query: \/filter\/id/],
    [['query', 'o:', '--timeout', '6m'], 2, /at most 300/],
    [['query', 'o:', '--index', 'a', '--any-index'], 2, /cannot be used with/],
    [['aggregate', 'o:', '--filter', ''], 2, /the filter:1:1: /],
    [['aggregate', 'o:', '--quantile', 'total:99'], 2, /from 0 to 1/],
    [['index', 'create', 'a b', 'o:', 'id'], 2, /index name/],
    [['index', 'del', '..'], 2, /the name of an index/],
    [['index', 'del', 'none'], 3, /there is no index "none"/],
    [['query', 'o:', '--index', 'none'], 3, /index_not_found/],
    [['query', 'o:', '{"kind":7}', '--any-index'], 4, /index_refused/],
  ];
  for (const [words, code, message] of cases) {
    const ran = await cairn(...words);
    assert.deepEqual([ran.code, ran.out], [code, ''], words.join(' '));
    assert.match(ran.err, message);
  }
});

test('a query that is too slow prints the command that creates its index', async (t) => {
  const { server, service } = await startServer(t);
  const suggestedIndex = { prefix: "it's:", fields: ['tags[]', 'a.b'] };
  service.query = () => Promise.reject(new CairnError('query_too_slow', 'slow', { extra: { suggestedIndex } }));
  const { code, err } = await runCli(['query', 'a', '--endpoints', `127.0.0.1:${server.port}`]);
  const command = String.raw`cairn index create it-s-by-tags-a-b 'it'\''s:' 'tags[]' a.b`;
  assert.deepEqual([code, err], [1, `error: query_too_slow: slow\nThis index would help: ${command}\n`]);
});
