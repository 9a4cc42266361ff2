import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { Readable } from 'node:stream';
import test from 'node:test';
import { gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { readTable } from '../../../../../src/cli/commands/transfer/import/table.ts';
import { temporaryDirectory } from '../../../../integration/data-directory.ts';
import { runCli, type Ran } from '../../../run-cli.ts';

const KEY = ['--key', 'u:{id}'];

function dryRun(input: string | Uint8Array, ...words: string[]): Promise<Ran> {
  return runCli(['import', '--dry-run', ...words], input);
}

/** Each key, a blank, and the text of its value. */
function pairsOf({ code, out, err }: Ran): string[] {
  assert.equal(code, 0, err);
  return [...out.matchAll(/^\{"key":"(.*?)","value":(.*)\}$/gm)].map(([, key, value]) => `${key} ${value}`);
}

/** What the cells become, in a column of their own. */
async function columnOf(cells: readonly string[], ...words: string[]): Promise<string> {
  const text = `id\tn\n${cells.map((cell, i) => `${i}\t${cell}\n`).join('')}`;
  const pairs = pairsOf(await dryRun(text, ...KEY, ...words));
  return pairs.map((pair) => /"n":(.*)\}$/.exec(pair)![1]).join(' ');
}

async function refusalOf(input: string, ...words: string[]): Promise<string> {
  const { code, out, err } = await dryRun(input, ...words);
  assert.deepEqual([code, out], [2, ''], err);
  return err;
}

test('a table reads the same however it was saved', async () => {
  const forms = [
    'id,name\n1,"Lee, Ann"\n2,Zoë\n',
    'id;name\r\n1;Lee, Ann\r\n2;Zoë',
    'id\tname\r1\tLee, Ann\r2\tZoë\r',
    '\ufeff"id","name"\n"1","Lee, Ann"\n"2","Zoë"\n',
    '```csv\nid;name\n1;Lee, Ann\n2;Zoë\n```\n',
    'sep=:\nid:name\n1:Lee, Ann\n2:Zoë\n',
    'Users, by id; all of them\n\nid;name;;\n1;Lee, Ann;;\n;;;\n\n2;Zoë\n',
    'id\nExported:,today\nid,name\n1,"Lee, Ann"\nid,name\n2,Zoë\n',
    'id, name\n1, "Lee, Ann"\n2, Zoë \n',
  ];
  const packed = [gzipSync(forms[0]!), Buffer.from(`\ufeff${forms[2]}`, 'utf16le')];
  const expected = ['u:1 {"id":1,"name":"Lee, Ann"}', 'u:2 {"id":2,"name":"Zoë"}'];
  for (const form of [...forms, ...packed])
    assert.deepEqual(pairsOf(await dryRun(form, ...KEY)), expected, String(form));
  assert.deepEqual(pairsOf(await dryRun('1;Lee, Ann\n2;Zoë\n', ...KEY, '--columns', 'id,name')), expected);
  assert.match(await refusalOf('1;Lee, Ann\n', ...KEY, '--columns', 'id,name'), /"," and ";" both fit.*--delimiter/);
});

test('a table with key and value needs no --key, and other tables are told of it', async () => {
  assert.deepEqual(pairsOf(await dryRun('key,value\nm:1,Ann\nm:2,Bob\n')), ['m:1 "Ann"', 'm:2 "Bob"']);
  assert.deepEqual(pairsOf(await dryRun('Value;Key\n"{""a"":1}";a\n[2];b\n')), ['a {"a":1}', 'b [2]']);
  const { out, err } = await dryRun('key,value,ttl,note\na,1,60,x\n');
  assert.equal(out, '{"key":"a","value":1,"ttl":60}\n');
  assert.match(err, /left out: "note"/);
  assert.match(await refusalOf('id,name\n1,Ann\n'), /found "id", "name" in line 1\. .*--key/);
  assert.match(await refusalOf('no;name\n1;Ann\n', ...KEY), /columns of --key, "id"; found "no", "name" in line 1/);
});

test('a column becomes numbers only if every cell survives that', async () => {
  assert.equal(
    await columnOf(['1', '-2.50', '', '1.5e-7', '9007199254740991']),
    '1 -2.50 null 1.5e-7 9007199254740991',
  );
  for (const cell of ['01067', '+49', '12E3', '1.', '9007199254740993', '0.1234567890123456789', '1e+400', '1e-400']) {
    assert.equal(await columnOf(['10115', cell, '']), `"10115" "${cell}" ""`);
  }
  assert.equal(await columnOf(['1.10'], '--text', 'n'), '"1.10"');
});

test('decimal commas and thousands separators are read only when an option says how', async () => {
  const both = /line 3: "1,234" in the column "n" is ambiguous: .*comma reads it as 1.234, .*point reads it as 1234/;
  assert.match(await refusalOf('id;n\n1;7\n2;1,234\n', ...KEY), both);
  assert.match(await refusalOf('id;n\n1;1.234\n', ...KEY), /line 2: "1.234" .* ambiguous/);
  assert.match(await refusalOf('id,n\n1,"1,5"\n', ...KEY), /--decimal comma reads it as 1.5, and --text "n"/);
  assert.equal(await columnOf(['1,5', '1.234', '-1 234,50'], '--decimal', 'comma'), '1.5 1234 -1234.50');
  assert.equal(await columnOf(['1.5', '1,234', "1'234.50"], '--decimal', 'point'), '1.5 1234 1234.50');
  assert.equal(await columnOf(['1,5', '1.5'], '--decimal', 'comma'), '"1,5" "1.5"');
});

test('repeated and empty names get names of their own, and __proto__ is a name like others', async () => {
  const ran = await dryRun('id,a,a,,__proto__,a_2\n1,b,c,d,e,f\n2,b\n', ...KEY);
  assert.deepEqual(pairsOf(ran), [
    'u:1 {"id":1,"a":"b","a_3":"c","column4":"d","__proto__":"e","a_2":"f"}',
    'u:2 {"id":2,"a":"b","a_3":"","column4":"","__proto__":"","a_2":""}',
  ]);
  assert.match(
    ran.err,
    /line 3: expected 6 cells.*\n.*column 3 has the name of an earlier one.*\n.*column 4 has no name/,
  );
});

test('a mistake is named with its line, before any key comes', async () => {
  const head = 'Title\r\n\r\nid,name\r\n1,"two\r\nlines"\r\n';
  assert.match(await refusalOf(`${head}2,Lee, Ann\r\n`, ...KEY), /line 6: expected 2 cells, as in the header, found 3/);
  assert.match(await refusalOf(`${head},Ann\r\n`, ...KEY), /line 6: --key needs the field "id"/);
  assert.match(await refusalOf(`${head}2,"Ann\r\n3,Bob\r\n`, ...KEY), /line 6: a quoted cell does not end/);
  assert.match(await refusalOf(`${head}2,"Ann\r\n3,"Bob"\r\n`, ...KEY), /line 6: a quoted cell does not end/);
  assert.match(await refusalOf('"id,name\n1,Ann\n', ...KEY), /line 1: a quoted cell does not end/);
  assert.equal(await columnOf(['5" disk', '"Al" Lee']), String.raw`"5\" disk" "\"Al\" Lee"`);
  assert.equal(await columnOf(['"a'], '--literal-quotes'), String.raw`"\"a"`);
});

test('the last row of a long table decides a type, from a file and a pipe, also with --from-line', async (t) => {
  const rows = Array.from({ length: 6000 }, (_, i) => `${i},10115,${'x'.repeat(100)}\n`);
  const text = `id,zip,note\n${rows.join('')}last,01067,\n`;
  const file = path.join(temporaryDirectory(t), 'long.csv.gz');
  writeFileSync(file, gzipSync(text));
  for (const ran of [await dryRun(text, ...KEY), await dryRun('', file, ...KEY)]) {
    assert.match(pairsOf(ran)[0]!, /^u:0 \{"id":"0","zip":"10115"/);
    assert.match(ran.err, /line 6002: "01067" in the column "zip" .* stays text\n.*would write 6001 keys/);
  }
  assert.deepEqual(pairsOf(await dryRun('id\n01\n2\n', ...KEY, '--from-line', '3')), ['u:2 {"id":"2"}']);
});

test('any table is read back with its lines, however its bytes are cut', async () => {
  const unit = fc.constantFrom('a', 'é', '😀', '0', ',', ';', '\t', '"', ' ', '\n', '\r\n', '\r', '\\');
  const row = fc.record({
    text: fc.string({ unit, maxLength: 8 }).map((text) => `${text}x`),
    number: fc.double({ min: -1e15, max: 1e15, noNaN: true }).map((number) => number + 0),
    gap: fc.nat(2),
  });
  const table = fc.record({
    rows: fc.array(row, { minLength: 1, maxLength: 6 }),
    delimiter: fc.constantFrom(',', ';', '\t'),
    end: fc.constantFrom('\n', '\r\n', '\r'),
    title: fc.constantFrom('', 'Prices, net; 2026'),
    chunkBytes: fc.integer({ min: 1, max: 40 }),
  });
  const property = fc.property(table, async ({ rows, delimiter, end, title, chunkBytes }) => {
    const quoted = (cell: string): string =>
      cell.includes(delimiter) || /["\r\n]/.test(cell) ? `"${cell.replaceAll('"', '""')}"` : cell;
    let file = (title && title + end) + ['text', 'id', 'number'].join(delimiter);
    const expected = rows.map(({ text, number, gap }, id) => {
      file += end.repeat(gap + 1);
      const line = file.split(/\r\n?|\n/).length;
      file += [quoted(text), id, number].join(delimiter);
      return [line, `u:${id}`, JSON.stringify({ text, id, number })];
    });
    const bytes = Buffer.from(file);
    const chunks = Array.from({ length: Math.ceil(bytes.length / chunkBytes) }, (_, i) =>
      bytes.subarray(i * chunkBytes, (i + 1) * chunkBytes),
    );
    const source = { name: 'test', chunks: Readable.from(chunks), again: null, warn: () => undefined };
    const found = [];
    for await (const { number, operation } of readTable(source, { key: 'u:{id}', decimal: 'point', fromLine: 1 })) {
      assert.ok('bytes' in operation);
      found.push([number, operation.put, Buffer.from(operation.bytes).toString()]);
    }
    assert.deepEqual(found, expected);
  });
  await fc.assert(property, { seed: 33, numRuns: 100 });
});

test('a ttl is any duration, in JSON and in tables', async () => {
  const inputs = ['{"key":"a","value":1,"ttl":"10m"}', 'key,value,ttl\na,1,10m', 'key,value,ttl,revision\na,1,10m,7'];
  for (const input of inputs) assert.equal((await dryRun(input)).out, '{"key":"a","value":1,"ttl":600}\n', input);
});

test('a ttl that a node would refuse is found before the first key', async () => {
  const { code, out, err } = await dryRun('key,value,ttl\na,1,5\nb,2,1767225600000\n');
  assert.deepEqual([code, out], [2, '']);
  assert.match(err, /line 3: expected seconds from 0.001 to 1000000000 in ttl/);
});

test('an export that ends within a value is refused', async () => {
  const { code, out, err } = await dryRun('key,value,revision\na,1,\nb,123');
  assert.deepEqual([code, out], [2, '']);
  assert.match(err, /line 3: .* the export was cut off/);
});

test('an export keeps its values under the keys of --key', async () => {
  const table = `key,value.zip,value.tags,value.on,revision\n'007,'01067,"[""new""]",true,5\n`;
  const ran = await dryRun(table, '--key', '{value.zip}/{key}');
  assert.deepEqual(pairsOf(ran), ['01067/007 {"zip":"01067","tags":["new"],"on":true}']);
  assert.doesNotMatch(ran.err, /warning/);
});

test('a table that only resembles an export gives whole rows, with a warning', async () => {
  for (const table of ['key,value,revision,note\na,1,5,x', 'key,value,revision\na,,5']) {
    const ran = await dryRun(table, '--key', '{key}');
    assert.match(pairsOf(ran)[0]!, /^a \{"key":"a"/);
    assert.match(ran.err, /whole rows are stored/);
  }
  assert.match((await dryRun("id,zip\n1,'01067", ...KEY)).err, /line 2: the apostrophe/);
});

test('a row whose text may have moved into the next column is named', async () => {
  for (const row of ['"24" wide, black",Acme', '"24", black",Acme', ' "a, b",Acme']) {
    const { code, err } = await dryRun(`id,title,maker,note\n1,"""Cable""",5" Ltd,\n2,${row}\n`, ...KEY);
    assert.match(err, /warning: line 3: .*next column/, row);
    assert.equal(code, 0);
  }
});

test('a row with more cells than the header and another complete row is refused', async () => {
  for (const rows of [
    '1,Lee, Ann,Oslo,\n2,Bo,Rome,x',
    '1,Lee, Ann,Oslo,\n2,Bo,Rome,',
    '1,Lee, Ann,Oslo,,\n2,Bo,Rome,x,',
    '1,"24" wide, black",Oslo,\n2,Bo,Rome,x',
  ]) {
    assert.match(await refusalOf(`id,name,city,note\n${rows}`, ...KEY), /line 2: expected 4 cells.* like line 3/);
  }
});

test('rows may be short, or all end with a delimiter', async () => {
  for (const table of ['id,a,b\n1,x,y,\n2,z,,\n3\n', 'id,a,b,\n1,x,y\n2,z,,\n3,,\n', 'id,a,b\n1,x,y\n,,,,\n2,z\n3']) {
    assert.deepEqual(pairsOf(await dryRun(table, ...KEY)), [
      'u:1 {"id":1,"a":"x","b":"y"}',
      'u:2 {"id":2,"a":"z","b":""}',
      'u:3 {"id":3,"a":"","b":""}',
    ]);
  }
});

test('a block of zero bytes in a table is refused, but a padded text is not', async () => {
  for (const rest of [`2,A${'\0'.repeat(512)}n\n`, '\0\0\0'])
    assert.match(await refusalOf(`id,name\n1,Bo\n${rest}`, ...KEY), /line 3: expected text, found zero bytes/);
  assert.equal(await columnOf(['a\0\0']), String.raw`"a\u0000\u0000"`);
});

test('ids such as 1.1 and 1.10 stay text, and prices stay numbers', async () => {
  const idsOf = async (ids: readonly string[], ...words: string[]): Promise<string> => {
    const pairs = pairsOf(await dryRun(`id\tn\n${ids.join('\t1\n')}\t1`, ...KEY, ...words));
    return pairs.map((pair) => /"id":(.*),"n"/.exec(pair)![1]).join(' ');
  };
  assert.equal(await idsOf(['1.10', '1.1']), '"1.10" "1.1"');
  assert.equal(await idsOf(['1,1', '1,10'], '--decimal', 'comma'), '"1,1" "1,10"');
  assert.equal(await idsOf(['1.9', '1.10'], '--number', 'id'), '1.9 1.10');
  assert.equal(await idsOf(['1.10', '2.50', '3']), '1.10 2.50 3');
  assert.equal(await idsOf(['1.0', '1.5', '2.25']), '1.0 1.5 2.25');
  assert.equal(await columnOf(['1.10', '2.50', '2.5']), '1.10 2.50 2.5');
  assert.match((await dryRun('id,v\n1,1.1\n2,1.10', ...KEY)).err, /line 3: "1.10" .* a version.* --text "v"/);
  assert.doesNotMatch((await dryRun('id,price\n1,1.10\n2,2.50\n3,4', ...KEY)).err, /warning/);
});

test('a path that is typed for a column leads to its cells, or a warning names the path that does', async () => {
  const cases = [
    ['a.b,n,a.c.d\nx,1,2', ['--key', '{a.b}'], '{"a":{"b":"x","c":{"d":2}},"n":1}', /within the object "a"/],
    ['id,a.b\nx,1', ['--key', '{id}', '--text', 'a.b'], '{"id":"x","a":{"b":"1"}}', /within/],
    ['x,1', ['--key', '{id}', '--columns', 'id,a.b'], '{"id":"x","a":{"b":1}}', /within/],
    ['a.b,n\nx,1', ['--key', '{/a.b}'], '{"a.b":"x","n":1}', /^reading.*\ndry run/],
    ['a.b,a\nx,1', ['--key', '{a.b}'], '{"a.b":"x","a":1}', /find it as \/a\.b/],
    ['id,a.b\nx,1', ['--key', '{id}'], '{"id":"x","a.b":1}', /find it as \/a\.b/],
    ['{"a.b":"x"}', ['--key', '{a.b}'], '{"a.b":"x"}', /find it as \/a\.b/],
    ['ID,n\nx,1', ['--key', '{id}'], '{"ID":"x","n":1}', /"id" is stored as "ID"/],
  ] as const;
  for (const [input, words, value, message] of cases) {
    const ran = await dryRun(input, ...words);
    assert.deepEqual(pairsOf(ran), [`x ${value}`]);
    assert.match(ran.err, message);
  }
});

test('--json reads booleans and JSON cells, which otherwise stay text with a warning', async () => {
  assert.equal(await columnOf(['TRUE', 'false', '', '[1.10]', '7'], '--json', 'n'), 'true false null [1.10] 7');
  const table = 'id,on,tags\n1,true,[]\n';
  const plain = await dryRun(table, ...KEY);
  assert.deepEqual(pairsOf(plain), ['u:1 {"id":1,"on":"true","tags":"[]"}']);
  assert.match(plain.err, /--json "on" stores it as booleans\n.*--json "tags" stores it as JSON/);
  assert.match(await refusalOf(`${table}2,yes,[]\n`, ...KEY, '--json', 'on,tags'), /line 3: .*"on", found "yes"/);
  assert.match(await refusalOf(table, ...KEY, '--json', 'on', '--text', 'on'), /cannot be in both/);
  assert.match(await refusalOf(table, ...KEY, '--json', 'off'), /for --json, found "off"/);
});

test('a fraction without its zero and a typographic minus are numbers', async () => {
  assert.equal(await columnOf(['.097', '-.5', '−3', '–.25', '1e−3']), '0.097 -0.5 -3 -0.25 1e-3');
  assert.equal(await columnOf([',5', '−1.234,5'], '--decimal', 'comma'), '0.5 -1234.5');
});

test('a marker of a missing value is null only among the numbers of a record', async () => {
  assert.equal(await columnOf(['1', 'NA', '\\N', '#N/A', 'null', 'NaN']), '1 null null null null null');
  assert.match((await dryRun('id,n\n1,5\n2,NA\n', ...KEY)).err, /line 3: "NA" .* stored as null\. --text "n"/);
  assert.equal(await columnOf(['EU', 'NA']), '"EU" "NA"');
  assert.equal(await columnOf(['NA']), '"NA"');
  assert.equal(await columnOf(['1', 'NA'], '--text', 'n'), '"1" "NA"');
  assert.deepEqual(pairsOf(await dryRun('key,value\na,1\nb,none\n')), ['a "1"', 'b "none"']);
});

test('an ambiguous column with a marker or another spelling stays text, and is not refused', async () => {
  for (const cell of ['NA', '−3', ',5']) assert.equal(await columnOf(['1,5', cell]), `"1,5" "${cell}"`);
  assert.match((await dryRun('id;n\n1;1.234\n2;NA\n', ...KEY)).err, /^warning.*--decimal comma.*stays text/m);
});

test('formatted numbers get a warning that names --number, which converts them', async () => {
  const cells = ['(3)', '3-', '+5', '5.', '-$5', '($.5)', '5 €', '7%', '?'];
  for (const cell of cells) assert.match((await dryRun(`id,n\n1,${cell}\n2,1\n`, ...KEY)).err, /--number "n"/, cell);
  assert.match((await dryRun('id,n\n1,(3)\n', ...KEY)).err, /stays text\. --number "n" reads it as -3/);
  assert.equal(await columnOf([...cells, '007'], '--number', 'n'), '-3 -3 5 5 -5 -0.5 5 7 null 7');
  for (const cell of ['5 kg', '(-3)', '2$50', '1-2', '9007199254740993', '$1,234']) {
    assert.match(await refusalOf(`id\tn\n1\t${cell}\n`, ...KEY, '--number', 'n'), /line 2: /);
  }
});

test('--number names a word that it discards, even after a marker', async () => {
  const { err } = await dryRun('id,n\n1,NA\n2,?\n3,twelve\n4,7\n', ...KEY, '--number', 'n');
  assert.match(err, /line 4: "twelve" in the column "n" has no digits\. Such cells \(3 in/);
});

test('{#row} numbers the records of every format, and keeps their numbers when an import resumes', async () => {
  const record = '{"kind":"gull","grams":9}';
  const forms = [
    'kind,grams\ngull,9\n\nkind,grams\ngull,9',
    'Birds, all\n\nkind;grams\ngull;9\ngull;9',
    'Birds,,\nkind,grams,\ngull,9,\ngull,9,',
    'kind, grams\ngull, 9\ngull, 9',
    `${record}\n\n${record}`,
    `${record.replace(',', ',\n')}\n${record}`,
    `[${record}]\n[${record}]`,
  ];
  for (const form of forms) {
    assert.deepEqual(pairsOf(await dryRun(form, '--key', '{#row}')), [`1 ${record}`, `2 ${record}`], form);
    const lastLine = String(form.split('\n').length);
    assert.deepEqual(pairsOf(await dryRun(form, '--key', '{#row}', '--from-line', lastLine)), [`2 ${record}`], form);
  }
});

test('{#row} yields to a member of that name, and warns of a header that looks like data', async () => {
  for (const form of ['#row\n7\n', '{"#row":7}']) {
    assert.deepEqual(pairsOf(await dryRun(form, '--key', '{#row}')), ['7 {"#row":7}']);
  }
  assert.match((await dryRun('5.1,setosa\n4.9,setosa\n', '--key', '{#row}')).err, /line 1 is read as the header/);
});

test('the error for a missing {row} suggests {#row}', async () => {
  for (const form of ['a,b\n1,2\n', '{"a":1}']) {
    assert.match((await dryRun(form, '--key', 'a:{row}')).err, /write \{#row\}/, form);
    assert.doesNotMatch((await dryRun(form, '--key', 'a:{name}')).err, /#row/, form);
  }
});
