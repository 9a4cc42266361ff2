// `cairn sql` with the real DuckDB.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { loadDuckDb } from '../../../../src/cli/commands/sql/duckdb.ts';
import { sqlString } from '../../../../src/cli/commands/sql/sql-text.ts';
import { run } from '../../../../src/cli/program.ts';
import { startServer } from '../../../server/api/binary/harness.ts';
import { temporaryDirectory } from '../../../integration/data-directory.ts';
import { CAIRN } from '../../built-command.ts';
import { runCli, type Ran } from '../../run-cli.ts';

const ENDLESS = 'SELECT * FROM range(1000000000000)';

/** A node with these values, as JSON text by key. */
async function node(t: TestContext, values: Readonly<Record<string, string>>) {
  const { server, service } = await startServer(t);
  const endpoints = ['--endpoints', `127.0.0.1:${server.port}`];
  const cairn = (words: readonly string[], input?: string): Promise<Ran> => runCli([...words, ...endpoints], input);
  const lines = Object.entries(values).map(([key, value]) => `{"key":${JSON.stringify(key)},"value":${value}}\n`);
  assert.equal((await cairn(['batch'], lines.join(''))).code, 0);
  /** Each prefix is a letter, and its table has that name. */
  const sql = (tables: string, statements: string, ...flags: string[]): Promise<Ran> =>
    cairn(['sql', ...tables.split('').flatMap((name) => ['--table', `${name}=${name}`]), ...flags, statements]);
  return { service, endpoints, cairn, sql };
}

function outcome({ code, out, err }: Ran): [number, string, string] {
  return [code, out, err];
}

test('tables have key, value and revision, and can be joined', async (t) => {
  const { sql } = await node(t, {
    o1: '{"user":"u1","total":1.5,"address":{"city":"Oslo"}}',
    o2: '{"user":"u1","total":2,"address":{"city":"Oslo"}}',
    u1: '{"name":"Ann"}',
  });
  const join =
    'SELECT u.value.name, o.value.address.city, sum(o.value.total) AS s FROM o JOIN u ON o.value.user = u.key';
  assert.deepEqual(outcome(await sql('ou', `${join} GROUP BY ALL;`)), [
    0,
    '{"name":"Ann","city":"Oslo","s":3.5}\n',
    '',
  ]);
  assert.equal(
    (await sql('u', 'SELECT column_name, column_type FROM (DESCRIBE u)', '-o', 'raw')).out,
    'key\tVARCHAR\nvalue\tSTRUCT("name" VARCHAR)\nrevision\tBIGINT\n',
  );
});

test('all tables show one instant, also when keys change while they are read, and --at shows an earlier one', async (t) => {
  const { service, cairn, sql } = await node(t, { a: '1', b: '1' });
  const { revision } = JSON.parse((await cairn(['count', '-o', 'json'])).out) as { revision: number };
  const open = service.openScan.bind(service);
  let next = 2;
  const changing = t.mock.method(service, 'openScan', async (...given: Parameters<typeof open>) => {
    const value = next++;
    await cairn(['batch'], `{"key":"a","value":${value}}\n{"key":"b","value":${value}}\n`);
    return open(...given);
  });
  const both = 'SELECT a.value AS a, b.value AS b FROM a, b';
  assert.equal((await sql('ab', both)).out, '{"a":2,"b":2}\n');
  assert.equal(changing.mock.callCount(), 3);
  assert.deepEqual(outcome(await sql('ab', both, '--at', String(revision))), [0, '{"a":1,"b":1}\n', '']);
});

test('large integers keep their digits, and each number that is rounded is warned of', async (t) => {
  const long = '123456789012345678901234567890';
  const { sql } = await node(t, {
    a1: '{"n":9007199254740993,"x":0.30000000000000004}',
    a2: '{"n":18446744073709551615}',
    b: `{"n":${long}}`,
    c: '{"n":0.12345678901234567890123}',
  });
  assert.deepEqual(outcome(await sql('a', 'SELECT sum(value.n) n FROM a')), [0, '{"n":18455751272964292608}\n', '']);
  assert.match((await sql('b', 'FROM b')).err, new RegExp(`DOUBLE rounds whole numbers such as ${long}; --json`));
  assert.deepEqual(outcome(await sql('b', 'SELECT value FROM b', '--json')), [0, `{"value":{"n":${long}}}\n`, '']);
  assert.match((await sql('c', 'FROM c')).err, /rounds numbers such as 0.12345678901234567890123/);
});

test('keys and strings stay text, unless a member has only dates of ISO 8601', async (t) => {
  const value = { us: '01-02-2024', short: '01-02-03', score: '12:30', id: '6BA7B810-9DAD-11D1-80B4-00C04FD430C8' };
  const { cairn } = await node(t, { '2024-01-02': JSON.stringify({ ...value, at: '2024-01-02T10:00:00.5+02:00' }) });
  const { out, err } = await cairn(['sql', '--table', 't=', 'SELECT typeof(key) AS key, value.* FROM t']);
  assert.deepEqual([JSON.parse(out), err], [{ key: 'VARCHAR', ...value, at: '2024-01-02 08:00:00.5+00' }, '']);
});

test('mixed types are JSON, and so is a value for which DuckDB finds no type', async (t) => {
  const { sql } = await node(t, {
    a1: '{"n":1,"only":null}',
    a2: '{"n":"x"}',
    b1: '{"id":1}',
    b2: '{"ID":2}',
    c: `${'['.repeat(128)}${']'.repeat(128)}`,
  });
  assert.deepEqual(outcome(await sql('a', 'SELECT value.n FROM a ORDER BY key')), [0, '{"n":1}\n{"n":"x"}\n', '']);
  assert.match((await sql('a', 'SELECT sum(value.n) FROM a')).err, /TRY_CAST/);
  assert.match((await sql('a', `SELECT key FROM a WHERE value.n = 'x'`)).err, /write \(value->>'status'\)/);
  assert.equal((await sql('a', `SELECT key FROM a WHERE (value->>'n') = 'x'`)).out, '{"key":"a2"}\n');
  assert.match((await sql('a', 'SELECT n FROM a')).err, /Write a member as value\.status/);
  assert.equal((await sql('a', 'SELECT sum(TRY_CAST(value.n AS DOUBLE)) n FROM a')).out, '{"n":1.0}\n');
  const { out, err } = await sql('bc', `SELECT value->'ID' AS id FROM b ORDER BY key`);
  assert.equal(out, '{"id":null}\n{"id":2}\n');
  assert.match(err, /table b: .* loaded as JSON.*differ only in case.*\n.*table c: .* loaded as JSON/);
});

test('a statement that would order mixed types as text is refused', async (t) => {
  const { sql } = await node(t, { a1: '{"n":9,"none":null}', a2: '{"n":100}', a3: '{"n":""}' });
  for (const statement of [
    'SELECT key FROM a ORDER BY value.n DESC LIMIT 1',
    'SELECT max(value.n) FROM a',
    'SELECT arg_min(key, value.n) FROM a',
    'SELECT rank() OVER (ORDER BY value.n) FROM a',
    'SELECT list(key ORDER BY value.n) FROM a',
    "SELECT key FROM a WHERE value.n > '50'",
    "SELECT key FROM a WHERE value.n BETWEEN '1' AND '50'",
    'CREATE TABLE top AS SELECT value.n FROM a ORDER BY 1 LIMIT 1; FROM top',
    'CREATE VIEW v AS SELECT value.* FROM a; SELECT min(n) FROM v',
    'PIVOT (SELECT key, value.n FROM a) ON key USING max(n)',
    'CREATE TABLE wide AS PIVOT (SELECT key, value.n FROM a) ON key USING count(*), min(n); FROM wide',
    'SELECT a1 FROM (PIVOT (SELECT key, value.n FROM a) ON key USING first(n)) ORDER BY a1',
    'PREPARE top AS SELECT max(value.n) FROM a; EXECUTE top',
    'SELECT x.key FROM a x JOIN a y ON x.value.n > y.value.n',
    'SELECT list_sort(list(value.n)) FROM a',
  ]) {
    const { code, err } = await sql('a', statement);
    assert.equal(code, 2, statement);
    assert.match(err, /compare numbers as text.*TRY_CAST/);
  }
  assert.equal((await sql('a', "SELECT key FROM a ORDER BY value->'n'", '--json')).code, 2);
  assert.equal((await sql('a', 'BEGIN; EXPLAIN PIVOT a ON key USING count(*)')).code, 0);
  assert.match((await sql('a', 'BEGIN; PIVOT a ON missing')).err, /column "missing" not found/);
  for (const [statement, out] of [
    ['SELECT max(TRY_CAST(value.n AS INT)) AS n FROM a', '{"n":100}\n'],
    ['SELECT arg_min(value.n, key) AS n FROM a', '{"n":9}\n'],
    ['PIVOT (SELECT key[1] AS k, value.n FROM a) ON k USING max(TRY_CAST(n AS INT))', '{"a":100}\n'],
    ['PIVOT (SELECT key, value.n FROM a) ON key USING first(n)', '{"a1":9,"a2":100,"a3":""}\n'],
    ['SELECT count(DISTINCT value.n) AS n, max(value.none) AS none FROM a', '{"n":3,"none":null}\n'],
    [
      "SELECT value.n FROM a WHERE 'inf'::DOUBLE > 1e999 OR value.none IS NULL ORDER BY value.none, key LIMIT 1",
      '{"n":9}\n',
    ],
  ] as const) {
    assert.deepEqual(outcome(await sql('a', statement)), [0, out, '']);
  }
});

test('raw values, binary keys and halves of characters are rows too, with a warning', async (t) => {
  const { cairn, sql } = await node(t, { 'a","value":é': String.raw`{"s":"\ud800 \\ud800 \ud83d\ude00 é"}` });
  await cairn(['batch'], '{"keyBase64":"Yf8=","valueBase64":"AAE=","contentType":"image/png"}\n');
  const { out, err } = await sql('a', 'SELECT key, value FROM a ORDER BY key', '-o', 'raw');
  assert.equal(out, 'Yf8= (base64)\tnull\na","value":é\t{"s":"\ufffd \\\\ud800 😀 é"}\n');
  assert.match(
    err,
    /not JSON \(1 of 2 keys\)\n.*not UTF-8 \(1 of 2 keys\)\n.*surrogate pair\) was replaced by U\+FFFD \(1 of 2 keys\)\n$/,
  );
});

test('any query works on an empty table, and a table may have any name', async (t) => {
  const { cairn } = await node(t, { 'a=b': '1' });
  const empty = await cairn([
    'sql',
    '--table',
    't=x',
    '-o',
    'table',
    'SELECT value.a.b, sum(value.n) n FROM t GROUP BY 1',
  ]);
  assert.deepEqual(outcome(empty), [0, 'b  n\n', 'warning: table t: no key begins with "x"\n']);
  assert.equal(
    (await cairn(['sql', '--table', `my "t'.x;=a=`, `SELECT value FROM "my ""t'.x;"`])).out,
    '{"value":1}\n',
  );
  for (const tables of [['order:'], ['=a'], ['a=a', 'A=b']]) {
    assert.equal((await runCli(['sql', ...tables.flatMap((table) => ['--table', table]), 'SELECT 1'])).code, 2);
  }
});

test('each line of the output is JSON, whatever the types and names of the columns', async () => {
  const columns = `1 a, 2 a, 1.5::DECIMAL(38, 30) + 1e-30::DECIMAL(38, 30) "__proto__", ['nan'::DOUBLE, -1/0] n, 'NaN' s`;
  assert.equal(
    (await runCli(['sql', `SELECT ${columns}`])).out,
    `{"a":1,"a_1":2,"__proto__":1.5${'0'.repeat(28)}1,"n":["NaN","-Infinity"],"s":"NaN"}\n`,
  );
  assert.match((await runCli(['sql', '-o', 'table', 'EXPLAIN SELECT 1'])).out, /Projection.*\n/i);
});

test('a terminal gets an aligned table without control characters', async () => {
  const stdout = Object.assign(new PassThrough(), { isTTY: true });
  const sql = `SELECT chr(27) || '[2J' || chr(10) AS "a\nb", 12 AS n UNION ALL SELECT 'x', NULL`;
  await run(['sql', sql], { stdout, stderr: new PassThrough(), stdin: Readable.from([]), environment: {} });
  assert.equal(await text(stdout.end()), 'a·b    n\n·[2J·  12\nx      null\n');
});

test('a script comes from standard input, and its last statement gives the result', async () => {
  const script =
    "\ufeff-- a report;\r\nSET TimeZone = 'Asia/Tokyo';\r\nCREATE VIEW v AS SELECT to_timestamp(0) t;\r\nFROM v; -- end";
  assert.deepEqual(outcome(await runCli(['sql'], script)), [0, '{"t":"1970-01-01 09:00:00+09"}\n', '']);
  assert.deepEqual(outcome(await runCli(['sql', '-'], 'CREATE TABLE t AS SELECT 1')), [0, '', '']);
  assert.match((await runCli(['sql', 'PRAGMA version'])).out, /^\{"library_version":"v\d/);
  assert.equal((await runCli(['sql', "PIVOT (SELECT 'x' a, 2 b) ON a USING sum(b)"])).out, '{"x":2}\n');
});

test('a mistake in the SQL has the exit code 2 and its line, and a failure on the data has 1', async () => {
  const cases = [
    ['SELECT 1;\nSELEC 1', 2, /^error: Parser Error: .*\nLINE 2: SELEC 1\n {8}\^/],
    ['SELECT 1;\n\nSELECT nope', 2, /Binder Error: [^]*\nLINE 3: SELECT nope\n {15}\^/],
    ['FROM orders', 2, /--table NAME=PREFIX/],
    ['-- nothing', 2, /no SQL was given/],
    ['report.sql', 2, /< report.sql/],
    ["SELECT 'x'::INT", 1, /Conversion Error/],
  ] as const;
  for (const [sql, code, message] of cases) {
    const ran = await runCli(sql.startsWith('--') ? ['sql'] : ['sql', sql], sql);
    assert.match(ran.err, message);
    assert.equal(ran.code, code, sql);
  }
});

test('SQL reaches no file and no server, installs no extension, and cannot change that', async (t) => {
  let requests = 0;
  const server = http.createServer((_, response) => void response.end(String(++requests)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const directory = temporaryDirectory(t);
  const file = path.join(directory, 'own.csv');
  writeFileSync(file, 'a\n1\n');
  for (const sql of [
    `INSTALL httpfs FROM '${url}'`,
    `FROM ${sqlString(file)}`,
    `COPY (SELECT 2) TO ${sqlString(file)}`,
    'SET enable_external_access = true',
    'SET autoinstall_known_extensions = true',
  ]) {
    const { code, err } = await runCli(['sql', sql]);
    assert.equal(code, 2, `${sql}: ${err}`);
  }
  assert.deepEqual([requests, readFileSync(file, 'utf8')], [0, 'a\n1\n']);
  const settings =
    "SELECT current_setting('autoinstall_known_extensions'), current_setting('autoload_known_extensions')";
  assert.equal((await runCli(['sql', '-o', 'raw', settings])).out, 'false\tfalse\n');
});

test('--to writes Parquet with exact sums, and CSV whose cells are no formulas', async (t) => {
  const directory = temporaryDirectory(t);
  const [parquet, csv] = [path.join(directory, "it's [1].parquet"), path.join(directory, 'out.CSV')];
  const sums = await runCli([
    'sql',
    '--to',
    parquet,
    "SELECT sum(n) s, {'in': [sum(n)]} x FROM (SELECT 9007199254740993 n)",
  ]);
  assert.deepEqual(outcome(sums), [0, '', `the result is in ${parquet}\n`]);
  const instance = await (
    await loadDuckDb()
  ).DuckDBInstance.create(':memory:', { autoinstall_known_extensions: 'false' });
  t.after(() => instance.closeSync());
  const read = await (await instance.connect()).run(`FROM ${sqlString(path.join(directory, '*.parquet'))}`);
  assert.deepEqual(await Readable.from(read.yieldRowsJson()).toArray(), [
    [['9007199254740993', { in: ['9007199254740993'] }]],
  ]);
  await runCli(['sql', '--to', csv, `SELECT '=1+1' "@a", -1 b, NULL c, 'é,"' d, [1, 2] e, '' f`]);
  assert.equal(readFileSync(csv, 'utf8'), `\ufeff'@a,b,c,d,e,f\n'=1+1,-1,,"é,""","[1,2]",'\n`);
});

test('a result that fails half way leaves the file as it was', async (t) => {
  const directory = temporaryDirectory(t);
  const failing = "SELECT if(range < 5000, 'x', error('late')) FROM range(6000)";
  for (const name of ['old.csv', 'old.parquet']) {
    const file = path.join(directory, name);
    writeFileSync(file, 'old');
    assert.equal((await runCli(['sql', '--to', file, failing])).code, 1);
    assert.equal((await runCli(['sql', '--to', file, 'EXPLAIN SELECT 1'])).code, 2);
    assert.equal(readFileSync(file, 'utf8'), 'old');
  }
  for (const name of ['new.xlsx', 'missing/new.csv']) {
    assert.equal((await runCli(['sql', '--to', path.join(directory, name), 'SELECT 1'])).code, 2);
  }
  assert.deepEqual(readdirSync(directory).toSorted(), ['old.csv', 'old.parquet']);
});

test('the temporary folder is private, and is gone however the command ends', async (t) => {
  const { endpoints } = await node(t, { a: '1' });
  const directory = path.join(temporaryDirectory(t), "key=it's [a]*");
  mkdirSync(directory);
  const start = (sql: string) => {
    // A newer Node.js would keep its compile cache in the same folder.
    const env = { ...process.env, TMPDIR: directory, NODE_DISABLE_COMPILE_CACHE: '1' };
    const child = spawn(process.execPath, [CAIRN, 'sql', ...endpoints, '--table', 'a=a', sql], { env });
    t.after(() => child.kill('SIGKILL'));
    return { child, exited: once(child, 'exit') };
  };
  const done = start('SELECT key FROM a');
  assert.deepEqual([await text(done.child.stdout), await done.exited], ['{"key":"a"}\n', [0, null]]);
  assert.deepEqual(await start('SELECT nope FROM a').exited, [2, null]);
  for (const end of ['SIGINT', 'closed pipe']) {
    // The first rows of an endless result come at all only if it is streamed.
    const { child, exited } = start(ENDLESS);
    await once(child.stdout, 'readable');
    const modes = readdirSync(directory).map((name) => statSync(path.join(directory, name)).mode & 0o777);
    assert.deepEqual(modes, [0o700]);
    if (end === 'SIGINT') child.kill(end);
    else child.stdout.destroy();
    assert.deepEqual(await exited, end === 'SIGINT' ? [null, end] : [0, null]);
    assert.deepEqual(readdirSync(directory), []);
  }
});

test('no inferred type makes different values equal, at any depth', async (t) => {
  const pairs = [
    ['"4711-1-2"', '"4711-01-2"'],
    ['"\\t2024-01-02"', '"2024-01-02"'],
    ['"2024-01-02"', '"2024-01-02T00:00:00"'],
    ['"2024-01-02T10:00:00+02:00"', '"2024-01-02T10:00:00+03:00"'],
    ['"2024-01-02T10:00:00+02:00"', '"2024-01-02T08:00:00Z"'],
    ['"2024-01-02T10:00:00.123456788Z"', '"2024-01-02T10:00:00.123456789Z"'],
    ['123456789012345678901234567890', '123456789012345678901234567891'],
  ];
  const wide = `{${Array.from({ length: 210 }, (_, i) => `"m${i}":X`).join()}}`;
  for (const shape of ['X', `{"it's":[{"value":X}],"on":"2024-01-02","no":null}`, '{"":X}', wide]) {
    const names = pairs.map((_, i) => 'abcdefg'[i]!);
    const values = pairs.flatMap((pair, i) =>
      pair.map((json, row) => [names[i]! + row, shape.replaceAll('X', json)] as const),
    );
    const { sql } = await node(t, Object.fromEntries(values));
    const counts = names.map((name) => `(SELECT count(DISTINCT value) FROM ${name})`);
    const { out, err } = await sql(names.join(''), `SELECT [${counts.join()}]`, '-o', 'raw');
    assert.equal(out, '[2,2,2,2,2,2,2]\n', `${shape}: ${err}`);
    if (shape !== '{"":X}') assert.doesNotMatch(err, /cannot infer its type/);
  }
});

test('a member that stays text does not keep the others from becoming dates', async (t) => {
  const { sql } = await node(t, { a: '{"sku":"4711-1-2","lines":[{"sku":"2024-01-02"}]}' });
  assert.deepEqual(outcome(await sql('a', 'SELECT value.sku, typeof(value.lines[1].sku) FROM a', '-o', 'raw')), [
    0,
    '4711-1-2\tDATE\n',
    '',
  ]);
});

test('a query that fails after many rows fails, and leaves no file', async (t) => {
  const late = "SELECT (CASE WHEN i < 300000 THEN i::VARCHAR ELSE 'x' END)::INT FROM range(310000) t(i)";
  const folder = temporaryDirectory(t);
  const { code, err } = await runCli(['sql', '--to', path.join(folder, 'late.csv'), late]);
  assert.match(err, /Conversion Error|the result is incomplete/);
  assert.deepEqual([code, readdirSync(folder)], [1, []]);
});

test('a cell cannot pass for a further row or cell, also under the column names of EXPLAIN', async () => {
  const sql = String.raw`SELECT e'[\n1]'::JSON AS explain_key, e'a\tb\nc' AS explain_value`;
  assert.equal((await runCli(['sql', '-o', 'raw', sql])).out, '[1]\t"a\\tb\\nc"\n');
  assert.match((await runCli(['sql', '-o', 'json', sql])).out, /^.+\n$/);
});
