import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { readArray } from '../../../../../src/cli/commands/transfer/import/json-collections.ts';
import { runCli, type Ran } from '../../../run-cli.ts';

function dryRun(input: string, ...words: string[]): Promise<Ran> {
  return runCli(['import', '--dry-run', ...words], input);
}

const IDS = ['a', 'b'];
const couchDoc = (id: string): object => ({ _id: id, _rev: '1-f', n: 1 });
const dynamoItem = (id: string): object => ({ id: { S: id }, n: { N: '1' } });
const plain = (id: string): object => ({ id });

/** Each file, and the value that each id must get. */
const FILES: Record<string, [file: object, valueOf: (id: string) => object]> = {
  CouchDB: [
    { total_rows: 2, offset: 0, rows: IDS.map((id) => ({ id, key: id, value: { rev: '1-f' }, doc: couchDoc(id) })) },
    couchDoc,
  ],
  Elasticsearch: [
    {
      took: 3,
      timed_out: false,
      _shards: { total: 1, successful: 1, skipped: 0, failed: 0 },
      hits: {
        total: { value: 2, relation: 'eq' },
        hits: IDS.map((id) => ({ _index: 'i', _source: { name: id }, _id: id })),
      },
    },
    (name) => ({ name }),
  ],
  'a DynamoDB scan': [{ Items: IDS.map(dynamoItem), Count: 2, ScannedCount: 2, ConsumedCapacity: null }, dynamoItem],
  'a DynamoDB batch': [{ 'shop.users': IDS.map((id) => ({ PutRequest: { Item: dynamoItem(id) } })) }, dynamoItem],
  'an API': [{ data: IDS.map(plain), next: null }, plain],
  'an API whose list is named like the value of an item': [{ value: IDS.map(plain) }, plain],
};

for (const [name, [file, valueOf]] of Object.entries(FILES)) {
  test(`the options that the warning suggests import each record of ${name}`, async () => {
    const expected = IDS.map((id) => `${JSON.stringify({ key: `record:${id}`, value: valueOf(id) })}\n`).join('');
    for (const text of [JSON.stringify(file), JSON.stringify(file, null, 2).replaceAll('\n', '\r\n')]) {
      const [, path, key] = /--records (\S+) .*--key '(.*?)'/.exec((await dryRun(text)).err)!;
      const { code, out, err } = await dryRun(text, '--records', path!, '--key', key!);
      assert.deepEqual([code, out, err], [0, expected, 'dry run: an import would write 2 keys\n']);
    }
  });
}

test('without --records, the members are still the keys', async () => {
  const { code, out } = await dryRun('{"n":1,"data":[{"id":1}]}');
  assert.deepEqual([code, out], [0, '{"key":"n","value":1}\n{"key":"data","value":[{"id":1}]}\n']);
});

test('the warning also comes with --key, and for a list that is longer than the head of the file', async () => {
  assert.match((await dryRun('{"my list":[{"id":1}]}', '--key', '{#row}')).err, /--records 'my list'\. /);
  const data = Array.from({ length: 30 }, (_, id) => ({ id, text: 'é'.repeat(50_000) }));
  assert.match((await dryRun(JSON.stringify({ page: { data } }))).err, /--records page\.data /);
});

test('lists in ordinary values cause no warning', async () => {
  const carts = Object.fromEntries(Array.from({ length: 9 }, (_, i) => [`cart:${i}`, [{ sku: i }]]));
  for (const [input, ...words] of [
    [JSON.stringify(carts)],
    ['{"tags":["a","b","c"]}'],
    ['{"value":[{"id":1},{"id":2}],"key":"a"}'],
    ['{"id":1,"lines":[{"sku":1}]}\n{"id":2,"lines":[{"sku":1}]}', '--key', '{id}'],
    ['{"data":[{"id":1}]}', '--format', 'object'],
  ]) {
    const { code, err } = await dryRun(input!, ...words);
    assert.deepEqual([code, err.includes('--records')], [0, false], input);
  }
});

test('pages follow each other, and --from-line keeps the row numbers', async () => {
  const pages = '{"data":[{"n":1}]}\n{"data":[]}\n{"data_2":[{}],"data":[{"n":12345678901234567890}]}\n';
  const { out } = await dryRun(pages, '--records', 'data', '--key', '{#row}', '--from-line', '2');
  assert.equal(out, '{"key":"2","value":{"n":12345678901234567890}}\n');
});

test('without --key, the list holds items, as in the response to a range', async () => {
  const { out } = await dryRun('{"items":[{"key":"a","value":1,"revision":7}],"revision":7}', '--records', 'items');
  assert.equal(out, '{"key":"a","value":1}\n');
});

test('a file that does not fit the path is rejected with the line', async () => {
  for (const [input, path, expected] of [
    ['{"rows":[]}\n{"error":"x"}', 'rows', /line 2: --records needs the field "rows", but the object has only "error"/],
    ['{"hits":\n{"hits":[]}}', 'hits', /line 2: expected an array in "hits"/],
    ['{"rows":[\n{"id":"a"}]}', 'rows.doc', /line 2, item 1: --records needs the field "doc", .* only "id"/],
    ['{"rows":[\n{"doc":null}]}', 'rows.doc', /line 2, item 1: --records expected an object in "doc", found null/],
    ['{"rows":[{"id":1}],\n"n":tru}', 'rows', /line 2: .* the literal true/],
    ['{"rows":[{"id":1}]', 'rows', /cut off/],
  ] as const) {
    const { code, err } = await dryRun(input, '--records', path, '--key', '{id}');
    assert.match(err, expected);
    assert.equal(code, 2);
  }
});

test('the list is streamed, and so is a skipped list above the limit of an item', async () => {
  const element = Buffer.from(`{"text":"${'x'.repeat(1 << 20)}"},`);
  function* endless(): Generator<Buffer> {
    yield Buffer.from('{"other":{"list":[');
    for (let i = 0; i < 25; i++) yield element;
    yield Buffer.from('{}]},"data":[');
    for (;;) yield element;
  }
  const source = { chunks: Readable.from(endless()), again: null, warn: (): void => assert.fail() };
  const items = readArray(source, { records: 'data', key: '{#row}', fromLine: 1 });
  for (const ordinal of [1, 2, 3]) assert.equal((await items.next()).value?.ordinal, ordinal);
});

test('a path that ends early names the member at which it ends', async () => {
  const record = '{"domains":["a.example"],"name":"College","address":{"city":"Oslo"}}';
  for (const [member, message] of [
    ['domains.0', /"domains\.0", but "domains" is an array, and --key cannot select its elements/],
    ['name.first', /but "name" is "College", not an object/],
    ['address.zip', /but "address" has only "city"/],
    ['address.city.name', /but "address\.city" is "Oslo", not an object/],
  ] as const) {
    const { code, err } = await dryRun(record, '--key', `{${member}}`);
    assert.equal(code, 2);
    assert.match(err, message);
  }
  const { err } = await dryRun(`{"rows":[${record}]}`, '--records', 'rows.domains.0', '--key', '{id}');
  assert.match(err, /"domains" is an array, and --records cannot select its elements/);
});
