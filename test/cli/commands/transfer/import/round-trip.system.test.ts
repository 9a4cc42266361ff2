/** Writes random data in each format, as its tool does and as people save it, and reads it back. */
import assert from 'node:assert/strict';
import { PassThrough, Readable } from 'node:stream';
import { test } from 'node:test';
import { gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { readItems, type ItemOptions } from '../../../../../src/cli/commands/transfer/import/read-items.ts';
import { keyBytesOf } from '../../../../../src/cli/commands/transfer/operation-sender.ts';

const RUNS = { seed: 33, numRuns: 40 };
const [JSON_TYPE, BYTES_TYPE] = ['application/json', 'application/octet-stream'];

/** A key and a value in hex, and the content type. */
type Stored = readonly [string, string, string];
/** JSON whose leaves are text already, so that numbers keep their digits. */
type Tree = string | readonly Tree[] | Map<string, Tree>;

const text = fc.string({ unit: fc.constantFrom(...'ab:/ "\\{}[],\n\r\të€'.split(''), '😀'), maxLength: 8 });
const key = text.map((rest) => `k${rest}`);
const leaf = fc.oneof(
  text.map((value) => JSON.stringify(value)),
  fc.bigInt().map(String),
  fc.constantFrom('null', 'true', '1.10', '-0', '1E+2', '0.1234567890123456789012', '"\\u00e9\\\\"'),
);
const { tree } = fc.letrec<{ tree: Tree }>((tie) => ({
  tree: fc.oneof(
    { maxDepth: 3 },
    leaf,
    fc.array(tie('tree'), { maxLength: 3 }),
    fc.array(fc.tuple(text, tie('tree')), { maxLength: 3 }).map((members) => new Map(members)),
  ),
}));
const entries = fc.uniqueArray(fc.tuple(key, tree), { minLength: 1, maxLength: 6, selector: ([name]) => name });
const bytes = fc.uint8Array({ maxLength: 8 }).map((rest) => Buffer.concat([Buffer.of(0xff), rest]));
const foreignValue = fc.oneof(
  tree.map((value) => [Buffer.from(print(value)), JSON_TYPE] as const),
  fc
    .oneof(
      bytes,
      fc.constantFrom('', 'Ann', '007', '{"a":').map((value) => Buffer.from(value)),
    )
    .map((value) => [value, BYTES_TYPE] as const),
);
const saving = fc.record({
  indent: fc.constantFrom('', '  ', '\t'),
  lineEnd: fc.constantFrom('\n', '\r\n', '\r'),
  encoding: fc.constantFrom('utf8', 'utf8 with a mark', 'utf16le'),
  isPacked: fc.boolean(),
  chunkBytes: fc.constantFrom(1, 7, 65_536),
});
type Saving = typeof saving extends fc.Arbitrary<infer T> ? T : never;

function object(members: Readonly<Record<string, Tree>>): Tree {
  return new Map(Object.entries(members));
}

function print(value: Tree, indent = '', margin = '\n'): string {
  if (typeof value === 'string') return value;
  const [inner, outer, colon] = indent === '' ? ['', '', ':'] : [margin + indent, margin, ': '];
  const parts =
    value instanceof Map
      ? [...value].map(([name, child]) => JSON.stringify(name) + colon + print(child, indent, inner))
      : value.map((child) => print(child, indent, inner));
  const [open, close] = value instanceof Map ? '{}' : '[]';
  return `${open}${inner}${parts.join(`,${inner}`)}${outer}${close}`;
}

function stored(name: string | Buffer, value: string | Uint8Array, contentType = JSON_TYPE): Stored {
  return [Buffer.from(name).toString('hex'), Buffer.from(value).toString('hex'), contentType];
}

function base64(value: Buffer): string {
  return `"${value.toString('base64')}"`;
}

function fileOf(values: readonly Tree[], { indent, lineEnd, encoding, isPacked }: Saving): Buffer {
  const content = values.map((value) => `${print(value, indent)}\n`.replaceAll('\n', lineEnd)).join('');
  const plain = Buffer.from(
    encoding === 'utf8' ? content : `\ufeff${content}`,
    encoding === 'utf16le' ? encoding : 'utf8',
  );
  return isPacked ? gzipSync(plain) : plain;
}

async function read(file: Buffer, chunkBytes: number, options: Partial<ItemOptions> = {}): Promise<Stored[]> {
  const chunks = Array.from({ length: Math.ceil(file.length / chunkBytes) }, (_, i) =>
    file.subarray(i * chunkBytes, (i + 1) * chunkBytes),
  );
  const terminal = {
    stdin: Readable.from(chunks),
    stdout: new PassThrough(),
    stderr: new PassThrough(),
    environment: {},
  };
  const found: Stored[] = [];
  for await (const items of readItems(terminal, '-', { fromLine: 1, ...options })) {
    for (const { operation } of items) {
      assert.ok('bytes' in operation);
      found.push(stored(keyBytesOf(operation), operation.bytes, operation.contentType));
    }
  }
  return found;
}

/** `write` gives the values of the file, and what an import must store. */
function roundTrip<T>(
  data: fc.Arbitrary<T>,
  write: (data: T) => readonly [Tree[], Stored[]],
  options: Partial<ItemOptions> = {},
): Promise<void> {
  const property = fc.property(data, saving, async (sample, how) => {
    const [values, expected] = write(sample);
    assert.deepEqual(await read(fileOf(values, how), how.chunkBytes, options), expected);
  });
  return fc.assert(property, RUNS);
}

const itemOf = ([name, value]: [string, Tree]): Tree => object({ key: JSON.stringify(name), value });
const storedOf = ([name, value]: [string, Tree]): Stored => stored(name, print(value));

function exportOf(all: readonly [string, Tree][]): Tree[] {
  const lines = all.map(([name, value]) => object({ key: JSON.stringify(name), value, revision: '7' }));
  return [...lines, object({ done: 'true', count: String(all.length) })];
}

test('hand-made lines are read back', () => roundTrip(entries, (all) => [all.map(itemOf), all.map(storedOf)]));

test('an export is read back', () => roundTrip(entries, (all) => [exportOf(all), all.map(storedOf)]));

test('an array is read back', () => roundTrip(entries, (all) => [[all.map(itemOf)], all.map(storedOf)]));

test('an object of keys is read back', () => roundTrip(entries, (all) => [[new Map(all)], all.map(storedOf)]));

test('the output of etcdctl is read back', () =>
  roundTrip(fc.array(fc.tuple(bytes, foreignValue), { maxLength: 6 }), (all) => {
    const kvs = all.map(([name, [value]]) =>
      object({ key: base64(name), create_revision: '2', ...(value.length > 0 && { value: base64(value) }) }),
    );
    const header = object({ cluster_id: '14841639068965178418', revision: '6' });
    const answer = object({ header, ...(kvs.length > 0 && { kvs, count: String(kvs.length) }) });
    return [[answer], all.map(([name, [value, type]]) => stored(name, value, type))];
  }));

test('an export of Consul is read back', () =>
  roundTrip(fc.array(fc.tuple(key, foreignValue), { maxLength: 6 }), (all) => [
    [all.map(([name, [value]]) => object({ key: JSON.stringify(`${name}.`), flags: '0', value: base64(value) }))],
    all.map(([name, [value, type]]) => stored(`${name}.`, value, type)),
  ]));

test('plain records get their keys, in lines and in an array', () => {
  const id = fc.oneof(
    key.map((name): [Tree, string] => [JSON.stringify(name), name]),
    fc.bigInt().map((n): [Tree, string] => [String(n), String(n)]),
    fc.bigInt().map((n): [Tree, string] => [object({ $numberLong: `"${n}"` }), String(n)]),
    bytes.map((b): [Tree, string] => [object({ $oid: `"${b.toString('hex')}"` }), b.toString('hex')]),
    fc
      .date({ noInvalidDate: true })
      .chain((date) =>
        fc
          .constantFrom(JSON.stringify(date), object({ $numberLong: `"${date.getTime()}"` }))
          .map(($date): [Tree, string] => [object({ $date }), date.toISOString()]),
      ),
  );
  const records = fc.uniqueArray(fc.tuple(id, tree), { minLength: 1, maxLength: 6, selector: ([[, name]]) => name });
  return roundTrip(
    fc.tuple(records, fc.boolean()),
    ([all, isArray]) => {
      const values = all.map(([[value], rest]) => object({ rest, of: object({ id: value }) }));
      return [isArray ? [values] : values, all.map(([[, name]], i) => stored(`u:${name}`, print(values[i]!)))];
    },
    { key: 'u:{of.id}' },
  );
});

test('an export, an array or an object that is cut off anywhere is refused', () => {
  const files = entries.chain((all) => fc.constantFrom<Tree[]>(exportOf(all), [all.map(itemOf)], [new Map(all)]));
  const property = fc.property(files, saving, fc.nat(), async (values, how, cut) => {
    const file = Buffer.from(values.map((value) => print(value, how.indent)).join('\n'));
    await assert.rejects(read(file.subarray(0, cut % file.length), how.chunkBytes), /cut off|expected UTF-8/);
  });
  return fc.assert(property, { ...RUNS, numRuns: 200 });
});
