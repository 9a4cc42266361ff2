import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Index } from '../../../../src/database/commands/index-rows.ts';
import { rowsProve } from '../../../../src/database/queries/index-reads/row-proof.ts';
import { AccessPath, wantedOf } from '../../../../src/database/queries/planner/access-path.ts';
import { parseQuery } from '../../../../src/encoding/json/query/parse-request.ts';

function pathsOf(fields: string[], json: object, ordersTimes: boolean): { path: AccessPath; isProven: boolean }[] {
  const order = ordersTimes ? { ordersTimes } : {};
  const index = new Index({ name: 'i', id: 1, prefix: '', fields, ...order });
  const request = { ...parseQuery(Buffer.from(JSON.stringify({ prefix: '', filter: json }))), ...order };
  const paths = AccessPath.all(index, wantedOf(index.prefix, request, null));
  return paths.map((path) => ({ path, isProven: rowsProve(path, request.filter) }));
}

test('a text index serves only the conditions that nodes below cluster version 22 use', () => {
  for (const [fields, filter] of [
    [['a'], { a: { $regex: '^x' } }],
    [['a'], { a: { $ne: 1 } }],
    [['a[]'], { a: { $gt: 1 } }],
    [['a.b[]'], { a: { $elemMatch: { b: 1 } } }],
    [['n', 'a[]'], { n: 1 }],
  ] as const) {
    const [text] = pathsOf([...fields], filter, false);
    assert.deepEqual([text!.path.misfit === null, text!.isProven], [false, false], JSON.stringify(filter));
    assert.equal(pathsOf([...fields], filter, true)[0]!.path.misfit, null, JSON.stringify(filter));
  }
  const all = { a: { $all: [1, 2] } };
  assert.deepEqual([pathsOf(['a[]'], all, false).length, pathsOf(['a[]'], all, true).length], [1, 2]);
});
