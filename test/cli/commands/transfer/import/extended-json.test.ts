import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runCli } from '../../../run-cli.ts';

const UNWRAP = ['--extended-json', 'unwrap'];

/** Imports a record that has `json` in an array. Returns what is stored in its position, and the warnings. */
async function imported(json: string, ...flags: string[]): Promise<[string, string[]]> {
  const { code, out, err } = await runCli(['import', '--dry-run', '--key', '{id}', ...flags], `{"id":1,"é":[${json}]}`);
  assert.equal(code, 0, err);
  return [/"é":\[(.*)\]\}\}/.exec(out)![1]!, [...(err.match(/^warning.*/gm) ?? [])]];
}

test('wrappers become strings and numbers with all their digits', async () => {
  const pairs = [
    ['{"$oid":"65a1b2c3d4e5f60718293a4b"}', '"65a1b2c3d4e5f60718293a4b"'],
    ['{"$numberLong":"9223372036854775807"}', '9223372036854775807'],
    ['{ "$numberDecimal" : "1.10E+3" }', '1.10E+3'],
    ['{"a":{"$numberInt":"-7"},"b":{"$numberDouble":"1.0"}}', '{"a":-7,"b":1.0}'],
    ['{"$date":"2024-01-31T12:00:00Z"}', '"2024-01-31T12:00:00.000Z"'],
    ['{"$date":"2024-02-01T00:00:00.5+0100"}', '"2024-01-31T23:00:00.500Z"'],
    ['{"$date":{"$numberLong":"-1"}}', '"1969-12-31T23:59:59.999Z"'],
    ['{"$binary":{"base64":"AAECAwQFBgcICQoLDA0ODw==","subType":"04"}}', '"00010203-0405-0607-0809-0a0b0c0d0e0f"'],
    ...['{"$oid":"a","b":1}', '{"$ref":"a"}', '{}', '["$oid","a"]', '1.10'].map((same) => [same, same]),
  ];
  const [wrapped, plain] = [0, 1].map((side) => pairs.map((pair) => pair[side]).join());
  assert.deepEqual(await imported(wrapped!, ...UNWRAP), [plain, []]);
});

test('a wrapper without a plain form stays, with one warning', async () => {
  for (const json of [
    '{"$numberDouble":"NaN"}',
    String.raw`{"$numberInt":"1,\"a\""}`,
    '{"$date":{"$numberLong":"253402300800000"}}',
    '{"$date":"2023-02-30T00:00:00Z"}',
    '{"$date":"2024-01-31T12:00:00"}',
    '{"$timestamp":{"t":1,"i":1}}',
  ]) {
    const [stored, warnings] = await imported(`${json},${json}`, ...UNWRAP);
    assert.deepEqual([stored, warnings.length], [`${json},${json}`, 1]);
  }
});

test('without the option wrappers are stored, and a warning names the option', async () => {
  const json = '{"$numberDecimal":"1.5"}';
  const [stored, warnings] = await imported(json);
  assert.equal(stored, json);
  assert.match(warnings.join(), /line 1: \$numberDecimal .* --extended-json unwrap/);
  assert.deepEqual(await imported(json, '--extended-json', 'keep'), [json, []]);
});

test('the values of items are unwrapped too, and keep their expiry', async () => {
  const lines = (value: string): string => `{"key":"a","value":${value}}\n{"key":"b","value":${value},"ttl":9}\n`;
  assert.equal((await runCli(['import', '--dry-run', ...UNWRAP], lines('{"$numberInt":"1"}'))).out, lines('1'));
});

test('the warnings about a CSV file of mongoexport name the options that unwrap and nest its cells', async () => {
  const id = '651122334455660718293841';
  const table = `_id,address.city,loc.x\nObjectId(${id}),Bern,7\n`;
  const command = ['import', '--dry-run', '--key', '{_id}'];
  const plain = await runCli(command, table);
  assert.match(plain.out, /"key":"ObjectId\(/);
  assert.match(plain.err, /--text "address.city".*--extended-json unwrap/s);
  const { out } = await runCli([...command, ...UNWRAP, '--text', 'address.city', '--json', 'loc.x'], table);
  assert.deepEqual(JSON.parse(out), { key: id, value: { _id: id, address: { city: 'Bern' }, loc: { x: 7 } } });
  const padded = await runCli([...command, ...UNWRAP], `n,_id\n1, ObjectId(${id}) \n`);
  assert.deepEqual(JSON.parse(padded.out), { key: id, value: { n: 1, _id: id } });
});
