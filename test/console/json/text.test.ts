import assert from 'node:assert/strict';
import test from 'node:test';
import * as fc from 'fast-check';
import { compact, elements, exactText, indented, members, pointerFinder } from '../../../src/console/json/text.ts';

test('numbers keep every digit when a value is shown and stored again', () => {
  const text = '{"id":12345678901234567890,"price":1.10,"small":1e-7}';
  assert.equal(indented(text), '{\n  "id": 12345678901234567890,\n  "price": 1.10,\n  "small": 1e-7\n}');
  assert.equal(compact(indented(text)), text);
});

test('a text keeps its byte order mark, and bytes that are not UTF-8 are no text', () => {
  const marked = Uint8Array.of(0xef, 0xbb, 0xbf, 0x61, 0x0d, 0x0a);
  assert.equal(exactText(marked.buffer), '\ufeffa\r\n');
  const latin1 = Uint8Array.of(0x4d, 0xfc, 0x6c, 0x6c, 0x65, 0x72);
  assert.equal(exactText(latin1.buffer), null);
});

test('indented text is what JSON.stringify writes', async () => {
  await fc.assert(
    fc.property(fc.jsonValue(), (value) => {
      const text = JSON.stringify(value);
      assert.equal(indented(text), JSON.stringify(JSON.parse(text), null, 2));
      assert.equal(compact(indented(text)), text);
    }),
  );
});

test('members and elements are found as text, whatever their strings hold', async () => {
  await fc.assert(
    fc.property(fc.dictionary(fc.string(), fc.jsonValue()), fc.constantFrom(0, 2), (object, indent) => {
      const text = JSON.stringify(object, null, indent);
      const found = [...members(text)].map(([name, value]) => [name, JSON.parse(value) as unknown]);
      const parsed = JSON.parse(text) as Record<string, unknown>;
      assert.deepEqual(new Map(found as [string, unknown][]), new Map(Object.entries(parsed)));
    }),
  );
  await fc.assert(
    fc.property(fc.array(fc.jsonValue()), (array) => {
      assert.deepEqual(
        elements(JSON.stringify(array)).map((element) => JSON.parse(element) as unknown),
        JSON.parse(JSON.stringify(array)),
      );
    }),
  );
});

test('a string of a megabyte does not exhaust the stack', () => {
  const text = JSON.stringify({ text: 'x\\"'.repeat(350_000) });
  assert.equal(compact(indented(text)), text);
  assert.equal(members(text).size, 1);
});

test('a JSON Pointer leads to its member or element, or to the nearest thing around what is missing', () => {
  const text = ' {"a": [1, "],", {"b/~": null}], "": {}, "\\u0063": {"0": 5}}';
  const find = pointerFinder(text);
  const beginnings = {
    '': '{"a"',
    '/a': '"a"',
    '/a/1': '"],"',
    '/a/2/b~1~0': '"b/~"',
    '/': '"": {}',
    '/c/0': '"0"',
    '/none': '{"a"',
    '/a/3': '"a"',
    '/a/2/none': '{"b/~"',
    '/a/0/deeper': '1,',
  };
  for (const [pointer, beginning] of Object.entries(beginnings)) {
    assert.equal(find(pointer), text.indexOf(beginning), pointer);
  }
});
