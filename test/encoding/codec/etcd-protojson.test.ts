import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import protobuf from 'protobufjs';
import { decodeEtcd, encodeEtcd, type MessageName } from '../../../src/encoding/codec/etcd-protocol.ts';
import { jsonOfProtobuf, protobufOfJson } from '../../../src/encoding/codec/etcd-protojson.ts';
import { projectRoot } from '../../tidy/source-tree.ts';

type Example = readonly [value: unknown, json: unknown];

const MAX_DEPTH = 4;
const DEFAULTS: Record<string, unknown> = { bool: false, string: '', bytes: Buffer.of(), uint64: 0n };
const SCALARS: Record<string, Example> = {
  bool: [true, true],
  string: ['"ä\n', '"ä\n'],
  bytes: [Buffer.of(251, 255), '+/8='],
  int32: [-1, -1],
  uint32: [1, 1],
  int64: [2 ** 53 - 1, '9007199254740991'],
  uint64: [2n ** 63n + 1n, '-9223372036854775807'],
};

function exampleOf(type: protobuf.Type | protobuf.Enum, depth: number): Example {
  if (type instanceof protobuf.Enum) return [1, type.valuesById[1]];
  const message: Record<string, unknown> = {};
  const json: Record<string, unknown> = {};
  for (const field of depth < MAX_DEPTH ? type.fieldsArray : []) {
    const [value, text] = SCALARS[field.type] ?? exampleOf(field.resolvedType!, depth + 1);
    message[field.name] = field.repeated ? [value, value] : value;
    json[field.protoName] = field.repeated ? [text, text] : text;
  }
  return [message, json];
}

function defaultOf(field: protobuf.Field): unknown {
  if (field.repeated) return [];
  return field.resolvedType instanceof protobuf.Type ? null : (DEFAULTS[field.type] ?? 0);
}

test('every field of every etcd response is written as JSON, unless it has its default value', () => {
  const root = protobuf.loadSync(join(projectRoot(), 'proto/etcd.proto')).resolveAll();
  for (const type of (root.lookup('etcdserverpb') as protobuf.Namespace).nestedArray) {
    if (!(type instanceof protobuf.Type) || type.name.includes('Request')) continue;
    const name = type.name as MessageName;
    const jsonOf = (message: unknown): unknown =>
      JSON.parse(Buffer.concat([...jsonOfProtobuf(name, encodeEtcd(name, message as object))]).toString());
    const [message, json] = exampleOf(type, 0);
    assert.deepEqual(jsonOf(message), json);
    assert.deepEqual(jsonOf(Object.fromEntries(type.fieldsArray.map((field) => [field.name, defaultOf(field)]))), {});
  }
});

test('a large list is written in small slices, also within a nested message', () => {
  const responseOf = <Key>(key: Key) => ({ kvs: Array.from({ length: 20_000 }, () => ({ key })), more: true });
  const message = encodeEtcd('TxnResponse', { responses: [{ responseRange: responseOf(Buffer.from('foo')) }] });
  const slices = [...jsonOfProtobuf('TxnResponse', message)];
  assert.ok(slices.every(({ length }) => length < 65 << 10));
  assert.equal(String(Buffer.concat(slices)), JSON.stringify({ responses: [{ response_range: responseOf('Zm9v') }] }));
});

test('a list in several chunks is written as one list', () => {
  const chunk = encodeEtcd('RangeResponse', { kvs: [{ key: Buffer.from('foo') }] });
  const slices = jsonOfProtobuf('RangeResponse', encodeEtcd('RangeResponse', { count: 2 }), [
    chunk,
    Buffer.of(),
    chunk,
  ]);
  assert.equal(String(Buffer.concat([...slices])), '{"kvs":[{"key":"Zm9v"},{"key":"Zm9v"}],"count":"2"}');
});

test('a revision that Lua has rounded is rejected, and exact numbers are accepted in any notation', () => {
  const parse = (json: string) => decodeEtcd('RangeRequest', protobufOfJson('RangeRequest', Buffer.from(json)));
  for (const number of ['2.5732755204507e+14', '"2.5732755204507e+14"', '3e+14', '1.2e+15']) {
    assert.throws(() => parse(`{"revision":${number}}`), /was rounded.*encode_number_precision/);
  }
  for (const number of ['257327552045071', '257327552045071.0', '2.57327552045071e+14']) {
    assert.equal(parse(`{"revision": ${number}}`).revision, 257327552045071);
  }
  assert.equal(parse('{"limit":1e+14}').limit, 1e14);
});
