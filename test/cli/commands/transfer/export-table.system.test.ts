import assert from 'node:assert/strict';
import path from 'node:path';
import { test, type TestContext } from 'node:test';
import { parse } from 'csv-parse/sync';
import * as fc from 'fast-check';
import { startServer } from '../../../server/api/binary/harness.ts';
import { temporaryDirectory } from '../../../integration/data-directory.ts';
import { runCli } from '../../run-cli.ts';

type Cairn = (words: readonly string[], input?: string) => Promise<string>;

async function node(t: TestContext, lines: readonly string[] = []): Promise<Cairn> {
  const { server } = await startServer(t);
  const cairn: Cairn = async (words, input) => {
    const { code, out, err } = await runCli([...words, '--endpoints', `127.0.0.1:${server.port}`], input);
    assert.equal(code, 0, err);
    return out;
  };
  if (lines.length > 0) await cairn(['batch'], lines.join('\n'));
  return cairn;
}

async function contentOf(cairn: Cairn): Promise<string> {
  return (await cairn(['range'])).replaceAll(/,"revision":\d+/g, '');
}

const LINES = [
  '{"key":"=a","value":{"name":"@Ann","n":-12345678901234567890.10,"zip":"01067","=x":[1,2]}}',
  '{"key":"b","value":{"name":"Lee, Bob","zip":""}}',
  '{"key":"c","valueBase64":"+/8=","contentType":"image/jpeg","expiresAt":"2090-01-31T12:00:00.123Z"}',
  '{"key":"d","value":"-5"}',
  '{"key":"e","valueBase64":"","contentType":"text/plain"}',
  '{"keyBase64":"//4A","value":null}',
];

test('an export as CSV has a column for each member, and is imported as it was', async (t) => {
  const from = await node(t, LINES);
  assert.deepEqual((await from(['export', '--format', 'csv'])).replaceAll(/,\d+\n/g, '\n').split('\n'), [
    'key,keyBase64,value.name,value.n,value.zip,value.=x,value,valueBase64,contentType,expiresAt,revision',
    `'=a,,'@Ann,-12345678901234567890.10,'01067,"[1,2]",,,,`,
    `b,,"Lee, Bob",,',,,,,`,
    `c,,,,,,,'+/8=,image/jpeg,2090-01-31T12:00:00.123Z`,
    `d,,,,,,'-5,,,`,
    `e,,,,,,,',text/plain,`,
    ',//4A,,,,,null,,,',
    '',
  ]);
  const file = path.join(temporaryDirectory(t), 'all.csv.gz');
  await from(['export', '--format', 'csv', '--output', file]);
  const to = await node(t);
  await to(['import', file]);
  assert.equal(await contentOf(to), await contentOf(from));
});

test('an export without keys is a table without rows', async (t) => {
  const cairn = await node(t);
  const table = await cairn(['export', '--format', 'csv']);
  assert.equal(table, 'key,value,revision\n');
  assert.match(await cairn(['import'], table), /"written":0/);
});

// A search that looked from each tab to the end of the run would take many minutes.
test('a value of very many tabs is exported', async (t) => {
  const tabs = '\t'.repeat(500_000);
  const cairn = await node(t, [JSON.stringify({ key: 'a', value: tabs })]);
  assert.ok((await cairn(['export', '--format', 'csv'])).includes(`a,"'${tabs}",`));
});

test('any keys and values come back, and no cell is a formula under any delimiter', async (t) => {
  const parts = [...Array.from('=+-@\t\r\n ;,"\'\\1.e[]{}aé\0\ufeff'), 'true', 'TRUE', 'null', '1,5', 'key'];
  const text = fc.string({ unit: fc.constantFrom(...parts), maxLength: 4 });
  const leaf = fc.oneof(text, text, fc.constant('\ud800'), fc.jsonValue({ maxDepth: 2 }));
  const name = fc.oneof(fc.constantFrom('a', 'b', '__proto__'), text);
  const value = fc.oneof(leaf, fc.dictionary(name, leaf, { maxKeys: 3 }));
  const item = fc.record({ key: text.filter((key) => key !== ''), value });
  const items = await fc.sample(item, { seed: 33, numRuns: 600 });
  const from = await node(
    t,
    items.map((each) => JSON.stringify(each)),
  );
  const table = await from(['export', '--format', 'csv']);
  assert.ok(table.startsWith('\ufeffkey,'));

  const cells = [
    ...parse(table, { bom: true }).flat(),
    ...table.split(/[;\t\r\n]"*/).map((part) => part.split(',')[0]!),
  ];
  const formulas = cells.filter((cell) => /^[\t\r]*[=+\-@]/.test(cell) && !/^-[\d.e+-]+$/.test(cell));
  assert.deepEqual(formulas, []);

  const to = await node(t);
  await to(['import'], table);
  const parsed = async (cairn: Cairn): Promise<unknown> =>
    JSON.parse(`[${(await contentOf(cairn)).trimEnd().replaceAll('\n', ',')}]`);
  assert.deepEqual(await parsed(to), await parsed(from));
});
