// The compiler does most of this test: the build fails if a valid line is rejected, or if an invalid line is accepted.

import assert from 'node:assert/strict';
import test from 'node:test';
import { filterText } from '../../src/client/filter-text.ts';
import type { CairnClient } from '../../src/client/index.ts';
import type { Filter, QueryOptions } from '../../src/client/query-types.ts';
import type { FilterOf, QueryOf } from '../../src/client/typed-query.ts';
import { parseFilterText } from '../../src/encoding/json/filter/parse-filter.ts';

interface Order {
  status: 'open' | 'paid';
  total: number;
  isGift: boolean;
  createdAt: string;
  paidAt?: Date;
  address?: { city: string } | null;
  tags: readonly string[];
  items: { sku: string; count: number }[];
  payment: { kind: 'card'; digits: string } | { kind: 'cash' };
  stock: Record<string, number>;
  byShop: Record<string, { sold: number }>;
  notes: unknown;
  replaces?: Order;
}

const valid: FilterOf<Order>[] = [
  {},
  { status: 'paid', isGift: true, total: 10n, createdAt: { $gte: new Date() }, paidAt: { $lt: '2027' } },
  { status: { $in: ['open', null], $gt: 'a', $not: { $regex: '^p' } } },
  { address: null, 'address.city': { $exists: true } },
  { tags: 'gift', 'items.sku': { $all: ['tea'] }, items: { $size: 1, $elemMatch: { count: { $gt: 1 } } } },
  { tags: { $elemMatch: { $gt: 'a', $lt: 'b' } } },
  { 'payment.kind': { $in: ['card', 'cash'] }, 'payment.digits': '1234' },
  { 'stock.tea': { $gt: 0 }, 'byShop.oslo.sold': 3, notes: 1, 'notes.any.path': 'x' },
  { 'replaces.replaces.replaces.replaces.replaces.total': 1, '/a.b': 1 },
  { 'tags.0': 'gift', 'items.1.sku': { $in: ['tea'] }, 'items.0': { sku: 'tea', count: 1n } },
  { address: { city: 'Oslo' }, tags: ['a', 'b'], items: { $all: [{ sku: 'tea', count: 1 }], $ne: [] } },
  { address: { $nin: [{ city: 'Oslo' }, null] }, tags: { $in: ['a', ['a', 'b']] }, notes: { any: [1] } },
  { $or: [{ status: 'open' }, { $and: [{ total: 1 }] }] },
];

export const invalid: FilterOf<Order>[] = [
  // @ts-expect-error The name is misspelled.
  { stauts: 'paid' },
  // @ts-expect-error The nested name is misspelled.
  { $or: [{ total: 1, 'address.ctiy': 'Oslo' }] },
  // @ts-expect-error There is no such status.
  { status: { $in: ['payed'] } },
  // @ts-expect-error A number is not compared with a string.
  { total: { $gt: '100' } },
  // @ts-expect-error A pattern needs a string.
  { total: { $regex: '^1' } },
  // @ts-expect-error Only an array has a size.
  { createdAt: { $size: 1 } },
  // @ts-expect-error The object has no such member.
  { address: { ctiy: 'Oslo' } },
  // @ts-expect-error An element is compared as a whole, so it needs all its members.
  { items: { sku: 'tea' } },
  // @ts-expect-error An element has no such member.
  { 'items.0.price': 1 },
  // @ts-expect-error An element has no such member.
  { items: { $elemMatch: { price: 1 } } },
  // @ts-expect-error The element is a string.
  { 'tags.0': 1 },
  // @ts-expect-error The values of the record are numbers.
  { 'stock.tea': 'many' },
];

const query: QueryOf<Order> = {
  prefix: '',
  sort: ['-items.count', 'tags.0', 'address.city'],
  fields: ['items.sku', 'items.0.count', '$.tags[0]'],
  limit: 1,
};

export const invalidQueries: QueryOf<Order>[] = [
  // @ts-expect-error The path to sort by is misspelled.
  { prefix: '', sort: ['-totl'] },
  // @ts-expect-error The field is misspelled.
  { prefix: '', fields: ['adress'] },
  // @ts-expect-error The member is not an array.
  { prefix: '', fields: ['total.0'] },
];

const counter: FilterOf<number> = { '': { $gt: 1 } };
const untyped: FilterOf<unknown> = { any: 1, $or: [{ path: 2 }] };

export const wholeOperands = (order: Order): Filter[] => [
  { order, list: [order], literal: { a: { b: 1 } }, other: { $ne: order, $in: [order, [1]] } },
  // @ts-expect-error The operator is misspelled.
  { total: { $gtt: 1 } },
  // @ts-expect-error The operand is not a list.
  { total: { $in: 1 } },
];

export const optionsOfCalls: QueryOptions[] = [query, { prefix: '', filter: { stauts: 'paid' } }];
export const optionsOfGenericCode = <T>(options: QueryOf<T>): QueryOptions => options;

export async function readProjections(
  cairn: CairnClient,
  options: QueryOptions,
  use: (n: number) => void,
): Promise<void> {
  for await (const { value } of cairn.query<Order>({ prefix: '', fields: ['items.sku'] })) {
    // @ts-expect-error The member may be missing.
    use(value.total);
    // @ts-expect-error The member of an element may be missing.
    value.items?.forEach(({ count }) => use(count));
    value.tags?.forEach((tag) => use(tag.length));
  }
  const projection: QueryOf<Order> = { prefix: '', fields: ['status'] };
  // @ts-expect-error The annotation does not hide the projection.
  for await (const { value } of cairn.query<Order>(projection)) use(value.total);
  const whole: QueryOf<Order> = { prefix: '' };
  for await (const { value } of cairn.query<Order>(whole)) use(value.total);
  for await (const { value } of cairn.query<Order>(options)) use(value.total);
}

export async function readFields(cairn: CairnClient, use: (n: number) => void): Promise<void> {
  const fields = ['status'];
  use((await cairn.get<Order>('a', { at: 1 }))!.value.total);
  // @ts-expect-error The member may be missing.
  use((await cairn.get<Order>('a', { fields }))!.value.total);
  // @ts-expect-error The member may be missing.
  use((await cairn.getMany<Order>(['a'], { fields }))[0]!.value.total);
  // @ts-expect-error The member may be missing.
  use((await cairn.rangePage<Order>({ fields })).items[0]!.value.total);
  // @ts-expect-error The member may be missing.
  for await (const { value } of cairn.range<Order>({ fields })) use(value.total);
  for await (const event of cairn.watch<Order>({ key: 'a', fields })) {
    // @ts-expect-error The member may be missing.
    if (event.type === 'put') use(event.value.total);
  }
  for await (const event of cairn.watch<Order>({ key: 'a', fields, filter: {} })) {
    if (event.type === 'leave') use(event.previous?.total ?? 0);
  }
}

test('a node accepts the filters that the compiler accepts', () => {
  const filters: Filter[] = [...valid, counter, untyped];
  for (const text of filters.map((filter) => filterText(filter)))
    assert.doesNotThrow(() => parseFilterText(text), text);
});
