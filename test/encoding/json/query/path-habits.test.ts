import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseAggregate, parseQuery } from '../../../../src/encoding/json/query/parse-request.js';

function body(members: object): Uint8Array {
  return Buffer.from(JSON.stringify({ prefix: '', ...members }));
}

test('a path with a direction or commas is refused, and the error gives the pointer to such a member', () => {
  for (const name of ['total desc', 'total:-1', 'a,b', '{total: -1}']) {
    const refusal = { code: 'invalid_query', message: new RegExp(`write "/${name}"`) };
    for (const path of [name, `-${name}`]) assert.throws(() => parseQuery(body({ sort: [path] })), refusal);
    for (const members of [{ groupBy: [name] }, { groupBy: [{ path: name }] }, { compute: { n: { $sum: name } } }]) {
      assert.throws(() => parseAggregate(body(members)), refusal);
    }
    assert.deepEqual(parseQuery(body({ sort: [`-/${name}`] })).sort[0]!.path.steps, [name]);
  }
});

test('names that only resemble these habits are accepted', () => {
  for (const name of ['desc', 'item.desc', 'Item Desc', 'Address 1', 'Weight (kg, net)']) {
    parseQuery(body({ sort: [name] }));
  }
});
