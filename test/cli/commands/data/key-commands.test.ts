import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { startServer } from '../../../server/api/binary/harness.ts';
import { runCli, type Ran } from '../../run-cli.ts';

/** Starts a node with these values. The function takes a command line with spaces between its words. */
async function nodeWith(t: TestContext, values: Record<string, string>): Promise<(line: string) => Promise<Ran>> {
  const endpoints = ['--endpoints', `127.0.0.1:${(await startServer(t)).server.port}`];
  for (const entry of Object.entries(values)) await runCli(['put', ...entry, ...endpoints]);
  return (line) => runCli([...line.split(' '), ...endpoints]);
}

test('incr adds to a value or a member, and starts at 0', async (t) => {
  const cairn = await nodeWith(t, { page: '{"price":1.10,"stats":{"views":7}}' });
  assert.match((await cairn('incr n')).out, /^\{"key":"n","value":1,"revision":\d+\}\n$/);
  assert.equal((await cairn('incr n -3 -o raw')).out, '-2\n');
  assert.equal((await cairn('incr page 2 --path stats.views -o raw')).out, '9\n');
  assert.equal((await cairn('incr page --path /likes -o raw')).out, '1\n');
  assert.equal((await cairn('get page -o raw')).out, '{"price":1.10,"stats":{"views":9},"likes":1}\n');
  assert.match((await cairn('incr page --path price')).err, /^error: patch_failed: "page": /);
  for (const wrong of ['1.5', '9007199254740992', '--path a..b'])
    assert.equal((await cairn(`incr n ${wrong}`)).code, 2);
});

test('incr --ttl sets the expiry of a new key only', async (t) => {
  const cairn = await nodeWith(t, {});
  const expiry = async (): Promise<string> => /"expiresAt":"(.*?)"/.exec((await cairn('get n')).out)![1]!;
  assert.equal((await cairn('incr n --ttl 1h -o raw')).out, '1\n');
  const first = await expiry();
  assert.equal((await cairn('incr n --ttl 9h -o raw')).out, '2\n');
  assert.equal(await expiry(), first);
});

test('get prints several keys in the given order, and names the missing keys', async (t) => {
  const cairn = await nodeWith(t, { a: '12345678901234567890', b: '[1,\n2]' });
  const both = await cairn('get b a');
  assert.deepEqual([both.code, both.out], [0, (await cairn('get b')).out + (await cairn('get a')).out]);
  const { code, out, err } = await cairn('get b x a b -o raw');
  assert.deepEqual([code, out], [3, '[1, 2]\n\n12345678901234567890\n[1, 2]\n']);
  assert.match(err, /nothing under "x"\n/);
  assert.equal((await cairn('get a b --ttl')).code, 2);
});

test('a table has a column for each member, and VALUE for other values', async (t) => {
  const wide = JSON.stringify(Object.fromEntries(Array.from({ length: 41 }, (_, i) => [`m${i}`, i])));
  const cairn = await nodeWith(t, { u1: '{"name":"Ann","n":1.10}', u2: ' {"n":"7","KEY":[1,\n  2]}', u3: '{}', wide });
  const { out } = await cairn('range u -o table');
  const withoutRevision = (line: string): string =>
    line.slice(0, out.indexOf('REVISION')) + line.slice(out.indexOf('name'));
  assert.deepEqual(out.split('\n').map(withoutRevision), [
    'KEY  name  n     "KEY"   VALUE',
    'u1   Ann   1.10',
    'u2         "7"   [1, 2]',
    'u3                       {}',
    '',
  ]);
  assert.match((await cairn('get u1 u3 -o table')).out, /^KEY +REVISION +EXPIRES +name +n +VALUE\n/);
  assert.match((await cairn('get wide -o table')).err, /only the 40 most frequent members/);
});

test('a prefix with a star gets a warning only if no key has it', async (t) => {
  const cairn = await nodeWith(t, { 'user:1': '1', 'a*b': '1' });
  for (const command of ['range', 'ls', 'count']) {
    const { code, err } = await cairn(`${command} user:*`);
    assert.equal(code, 0);
    assert.match(err, /A prefix has no wildcards: try "user:"/);
  }
  for (const prefix of ['a*', 'none']) assert.equal((await cairn(`range ${prefix}`)).err, '');
});

test('incr creates missing parents, loses no concurrent increment, and overwrites nothing', async (t) => {
  const cairn = await nodeWith(t, { page: '{"price":1.10}' });
  await Promise.all(['page', 'new', 'page', 'new'].map((key) => cairn(`incr ${key} 2 --path a.b.c --ttl 1h`)));
  for (const path of ['price.a', 'price.a.b', '$.list[0]', '$.list[0].n'])
    assert.equal((await cairn(`incr page --path ${path}`)).out, '');
  assert.equal((await cairn('get page -o raw')).out, '{"price":1.10,"a":{"b":{"c":4}}}\n');
  assert.equal((await cairn('get new -o raw')).out, '{"a":{"b":{"c":4}}}\n');
  assert.doesNotMatch((await cairn('get page')).out, /expiresAt/);
  assert.match((await cairn('get new')).out, /expiresAt/);
});

test('incr spells an array position as a query does', async (t) => {
  const cairn = await nodeWith(t, { k: '{"loc":[5,{}]}' });
  assert.match((await cairn('incr k --path loc[0]')).err, /^error: .*Write "loc.0"/);
  for (const path of ['$.loc[0]', 'loc.0', '$.loc[1].hours["9"]']) await cairn(`incr k --path ${path}`);
  assert.equal((await cairn('get k -o raw')).out, '{"loc":[7,{"hours":{"9":1}}]}\n');
});

test('a merge patch of one key with an operator is refused', async (t) => {
  const cairn = await nodeWith(t, { k: '{"a":{"b":0}}' });
  for (const patch of ['{"$inc":{"n":1}}', '{"n":{"$inc":1}}', '{"$inc":{"n":1}} --upsert']) {
    const { code, err } = await cairn(`patch k ${patch}`);
    assert.notEqual(code, 0);
    assert.match(err, /use `?(cairn )?update/);
  }
  assert.equal((await cairn('get k -o raw')).out, '{"a":{"b":0}}\n');
  for (const patch of ['{"at":{"$date":1,"a.b":1}}', '[{"op":"add","path":"/$set","value":1}]'])
    assert.equal((await cairn(`patch k ${patch}`)).err, '');
});

test('update executes operators, takes nothing else, and creates a key only with --upsert', async (t) => {
  const cairn = await nodeWith(t, {});
  const update = 'update k {"$inc":{"n":1}}';
  assert.equal((await cairn(update)).code, 3);
  assert.match((await cairn(`${update} --upsert --ttl 1h`)).out, /^\{"key":"k","revision":\d+\}\n$/);
  assert.equal((await cairn(`${update} --if-absent`)).code, 4);
  assert.equal((await cairn(update)).code, 0);
  for (const other of ['{"n":5}', '{"$dec":{"n":1}}', '[]', '{"":{"n":1}}'])
    assert.notEqual((await cairn(`update k ${other}`)).code, 0, other);
  assert.equal((await cairn('get k -o raw')).out, '{"n":2}\n');
  assert.notEqual((await cairn('get k --ttl -o raw')).out, '0\n');
});

test('an update whose operator a shell has removed is refused, and other empty names are stored', async (t) => {
  const cairn = await nodeWith(t, { k: '{"n":0}' });
  for (const target of ['k', '--all --filter {} --yes']) {
    const { code, err } = await cairn(`patch ${target} {"":{"n":1}}`);
    assert.deepEqual([code, /single quotes/.test(err)], [2, true], err);
  }
  for (const patch of ['{"":1}', '{"a":{"":{}}}']) await cairn(`patch k ${patch}`);
  assert.equal((await cairn('get k -o raw')).out, '{"n":0,"":1,"a":{"":{}}}\n');
});

test('incr applies the position of a JSONPath only to an array', async (t) => {
  const cairn = await nodeWith(t, { k: '{"hours":{"0":5},"loc":[5]}', list: '[5]' });
  const { code } = await cairn('incr k');
  for (const wrong of ['k $.hours[0]', 'k $[0]', 'new $[0]']) {
    const ran = await cairn(`incr ${wrong.replace(' ', ' --path ')}`);
    assert.match(ran.err, /patch_failed: .*expected an array at \$/);
    assert.equal(ran.code, code);
  }
  await cairn('incr list --path $[0]');
  assert.equal((await cairn('get k new list -o raw')).out, '{"hours":{"0":5},"loc":[5]}\n\n[6]\n');
});
