import assert from 'node:assert/strict';
import test from 'node:test';
import {
  formOf,
  parametersOf,
  pathBelow,
  computationPointer,
  formProblemOf,
  requestOf,
  type QueryForm,
} from '../../../src/console/query/query-form.ts';
import { parseAggregate } from '../../../src/encoding/json/query/parse-request.ts';

const FORM: QueryForm = {
  mode: 'aggregate',
  prefix: 'order:',
  filter: '{ "id": 9007199254740993,\n "__proto__": 1.10 }',
  sort: '-a, "b,c"',
  fields: 'a.b, c',
  groupSort: '-sum()',
  limit: '10',
  groupBy: [
    { path: 'status', by: 'value', size: '' },
    { path: 'total', by: 'step', size: '0.10' },
  ],
  compute: [
    { operator: 'sum', path: '', q: '0.99' },
    { operator: 'quantile', path: '/a.b', q: '0.5' },
  ],
  index: false,
  timeout: 60,
  at: 7,
};
const SELECTION = '"prefix":"order:","filter":{"id":9007199254740993,"__proto__":1.10}';

test('a form survives in an address', () => {
  for (const form of [FORM, { ...FORM, index: 'false' }, formOf({})])
    assert.deepEqual(formOf(parametersOf(form)), form);
  assert.deepEqual(parametersOf(formOf({})), { prefix: '' });
});

test('a request has the digits of the form, and only the fields of its mode', () => {
  assert.equal(
    requestOf({ ...FORM, mode: 'find' }, { cursor: 'c' }),
    `{${SELECTION},"fields":["a.b","c"],"sort":["-a","b,c"],"index":false,"timeout":60,"at":7,"cursor":"c"}`,
  );
  assert.equal(
    requestOf({ ...FORM, compute: [...FORM.compute, ...FORM.compute] }),
    `{${SELECTION},"groupBy":["status",{"path":"total","step":0.10}],` +
      '"compute":{"sum()":{"$sum":""},"quantile(/a.b, 0.5)":{"$quantile":"/a.b","q":0.5}},' +
      '"sort":["-sum()"],"limit":10,"index":false,"timeout":60,"at":7}',
  );
  assert.equal(requestOf(formOf({ filter: ' ' })), '{"prefix":""}');
});

test('text that is no JSON never gets into a request', () => {
  assert.equal(formProblemOf(FORM), null);
  assert.equal(formProblemOf({ ...FORM, filter: '{},"prefix":""' })?.path, '/filter');
  assert.equal(formProblemOf({ ...FORM, limit: '1,"at":1' })?.path, '/limit');
  const groupBy = [{ path: 'a', by: 'chars', size: '1}' }] as const;
  assert.equal(formProblemOf({ ...FORM, groupBy })?.path, '/groupBy/0');
  assert.equal(formProblemOf({ ...FORM, groupBy, mode: 'find' }), null);
  assert.equal(parametersOf({ ...FORM, groupBy, mode: 'find' }).groupBy, undefined);
});

test('a filter without quotes around names is sent as JSON', () => {
  const form = { ...FORM, filter: "{n: {$gt: 1.10}, s: 'a b'}" };
  assert.equal(formProblemOf(form), null);
  assert.ok(requestOf(form).includes('"filter":{"n":{"$gt":1.10},"s":"a b"}'));
});

test('an address that somebody has damaged gives a form', () => {
  const form = formOf({ groupBy: '[1,"a",{"path":2}]', compute: '[{"$sum":', timeout: 'soon' });
  assert.deepEqual([form.groupBy.map(({ path }) => path), form.compute, form.timeout], [['a'], [], 10]);
});

test("the node's error leads to the row that it is about", () => {
  const wrong = { operator: 'quantile', path: '/a~0b', q: '2' } as const;
  assert.throws(
    () => parseAggregate(Buffer.from(requestOf({ ...FORM, compute: [wrong] }))),
    ({ extra }: { extra: { path: string } }) =>
      pathBelow({ ...extra, message: '' }, computationPointer(wrong)) === '/q',
  );
  assert.equal(pathBelow({ path: '/groupBy/10', message: '' }, '/groupBy/1'), null);
});
