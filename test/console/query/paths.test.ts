import assert from 'node:assert/strict';
import test from 'node:test';
import * as fc from 'fast-check';
import { nextSort, parsePathList, pathListText, pathOf, pathsIn } from '../../../src/console/query/paths.ts';
import { parsePath } from '../../../src/encoding/json/filter/path.ts';

const TEXT = fc.string({ unit: fc.constantFrom(...'a.-$/~01[] ,"\\\n'.split(''), '\ud800'), maxLength: 4 });

test('the node reads the path of any names as those names, also in a sort or an index', async () => {
  await fc.assert(
    fc.property(fc.array(TEXT, { maxLength: 3 }), (names) => {
      const path = pathOf(names);
      assert.deepEqual(parsePath(path, '').steps, names);
      assert.ok(!path.startsWith('-'));
    }),
  );
  assert.equal(pathOf(['address', 'city']), 'address.city');
  for (const name of ['item desc', 'a,b', 'a:-1', '{a:1}', 'a[0]']) assert.equal(pathOf([name]), `/${name}`);
  assert.equal(pathOf(['a.b']), '/a.b');
});

test('a list of any paths survives as a line of text', async () => {
  await fc.assert(
    fc.property(fc.array(TEXT, { maxLength: 4 }), (paths) => {
      assert.deepEqual(parsePathList(pathListText(paths)), paths);
    }),
    { numRuns: 500 },
  );
});

test('a typed list may have spaces, empty places and stray quotes', () => {
  assert.deepEqual(parsePathList(' -a ,, first name,"x, y" , "open,'), ['-a', 'first name', 'x, y', '"open']);
});

test('clicks on a column sort ascending, descending, and not at all', () => {
  assert.deepEqual(nextSort(['-b', 'a'], 'a'), ['a']);
  assert.deepEqual(nextSort(['a'], 'a'), ['-a']);
  assert.deepEqual(nextSort(['-a'], 'a'), []);
  assert.deepEqual(nextSort([''], ''), ['-']);
});

test('the offered paths lead into objects and through arrays', () => {
  const values = ['{"a":1,"b":{"c":[{"d":1}],"x.y":2},"tags":["x"],"e":{"f":{"g":{"h":1}}}}', '7', '{"a":null}'];
  assert.deepEqual(pathsIn(values), ['a', 'b.c.d', '/b/x.y', 'tags']);
});
