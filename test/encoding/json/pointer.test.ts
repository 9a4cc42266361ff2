import assert from 'node:assert/strict';
import test from 'node:test';
import { findPointer } from './find-pointer.ts';
import { refusal } from './text.ts';

function found(text: string, pointer: string): string | null {
  const bytes = Buffer.from(text);
  const span = findPointer(bytes, pointer);
  return span === null ? null : bytes.toString('utf8', span.start, span.end);
}

test('the examples of RFC 6901, section 5', () => {
  const text = '{"foo":["bar","baz"],"":0,"a/b":1,"c%d":2,"e^f":3,"g|h":4,"i\\\\j":5,"k\\"l":6," ":7,"m~n":8}';
  assert.equal(found(text, ''), text);
  assert.equal(found(text, '/foo'), '["bar","baz"]');
  assert.equal(found(text, '/foo/0'), '"bar"');
  const others = ['/', '/a~1b', '/c%d', '/e^f', '/g|h', '/i\\j', '/k"l', '/ ', '/m~0n'];
  assert.deepEqual(
    others.map((pointer) => found(text, pointer)),
    ['0', '1', '2', '3', '4', '5', '6', '7', '8'],
  );
});

test('a pointer that leads nowhere finds nothing', () => {
  const text = ' {"a":[1,{"b":2}],"twice":1,"twice":2,"~1":3} ';
  for (const pointer of [
    '/b',
    '/a/2',
    '/a/-',
    '/a/01',
    '/a/-1',
    '/a/1e0',
    '/a/b',
    '/a/0/0',
    '/twice',
    '/a/99999999999',
  ]) {
    assert.equal(found(text, pointer), null, pointer);
  }
  assert.equal(found(text, '/a/1/b'), '2');
  assert.equal(found(text, '/~01'), '3');
});

test('what is no pointer is an invalid request', () => {
  for (const pointer of ['a', '#/a', '/~', '/~2', '/a'.repeat(129)]) {
    assert.equal(refusal(() => found('{}', pointer)).code, 'invalid_request', pointer);
  }
});
