// The compiler does most of this test: the build fails if a valid line is rejected, or if an invalid line is accepted.

import assert from 'node:assert/strict';
import test from 'node:test';
import { updateText } from '../../src/client/filter-text.ts';
import type { CairnClient, FilterOf, UpdateOf } from '../../src/client/index.ts';
import { Update } from '../../src/encoding/json/update/update.ts';

interface Order {
  status: 'open' | 'paid';
  total: number;
  createdAt: string;
  paidAt?: Date;
  address?: { city: string; zip?: string } | null;
  tags: readonly string[];
  items: { sku: string; count: number }[];
  grid?: number[][];
  stock: Record<string, number>;
  notes: unknown;
  replaces?: Order;
}

const order: Order = { status: 'open', total: 0, createdAt: '', tags: [], items: [], stock: {}, notes: null };
const some: Partial<Order> = { total: 1 };

const valid: UpdateOf<Order>[] = [
  { $set: { status: 'paid', 'address.city': 'Oslo', createdAt: new Date(), paidAt: '2027', total: undefined } },
  { $set: { address: { city: 'Oslo' }, 'items.0.sku': 'tea', 'tags.1': 'a', 'grid.0.1': 5, '/a.b': 1 } },
  { $set: some },
  { $set: { 'tags.$[]': 'a', 'grid.$[].$[]': 5 }, $inc: { 'items.$[].count': 1 } },
  { $push: { 'grid.$[]': 5 } },
  { $setOnInsert: order },
  { $unset: { paidAt: '', 'address.zip': true } },
  { $inc: { total: 1n, 'items.0.count': -1, 'stock.tea': 1, 'notes.any.path': 1, 'replaces.total': 1 } },
  { $min: { total: 5 }, $max: { paidAt: new Date() } },
  { $push: { tags: { $each: ['a'], $slice: -5 }, items: { sku: 'tea', count: 1 }, notes: 1, 'grid.0': 1 } },
  { $addToSet: { tags: 'a', items: { $each: order.items } } },
  { $pull: { tags: { $in: ['a'] }, items: { count: { $lt: 1 } }, grid: [1, 2], 'notes.list': { a: 1 } } },
];

export const invalid: UpdateOf<Order>[] = [
  // @ts-expect-error The name is misspelled.
  { $set: { stauts: 'paid' } },
  // @ts-expect-error The nested name is misspelled, beside a right one.
  { $set: { total: 1, 'address.ctiy': 'Oslo' } },
  // @ts-expect-error There is no such status.
  { $set: { status: 'payed' } },
  // @ts-expect-error The nested member has another type, beside a right one.
  { $set: { total: 1, 'address.city': 5 } },
  // @ts-expect-error An update needs the position of an element.
  { $set: { 'items.sku': 'tea' } },
  // @ts-expect-error An element has no such member.
  { $inc: { 'items.0.cuont': 1 } },
  // @ts-expect-error The name is misspelled.
  { $unset: { paid: '' } },
  // @ts-expect-error A selected element has no such member.
  { $inc: { 'items.$[line].cuont': 1 } },
  // @ts-expect-error The member of a selected element has another type.
  { $set: { 'items.$[line].count': 'two' } },
  // @ts-expect-error Only an array has elements.
  { $set: { 'status.$[]': 'paid' } },
  // @ts-expect-error The member is not a number.
  { $inc: { status: 1 } },
  // @ts-expect-error A number is not compared with a string.
  { $max: { total: '5' } },
  // @ts-expect-error The member is not an array.
  { $push: { status: 'paid' } },
  // @ts-expect-error The element lacks a member.
  { $push: { items: { sku: 'tea' } } },
  // @ts-expect-error The elements are strings.
  { $addToSet: { tags: { $each: [1] } } },
  // @ts-expect-error An element has no such member.
  { $pull: { items: { price: 1 } } },
  // @ts-expect-error A member is not an operator.
  { total: 1 },
];

export function callsWithTypeArgument(cairn: CairnClient): unknown {
  const update = valid[0]!;
  return [
    cairn.update<Order>('a', { $inc: { total: 1 } }),
    cairn.update<Order>('a', Buffer.from('{}')),
    cairn.update<Order>('a', { $inc: { 'items.$[line].count': 1 } }, { arrayFilters: [{ 'line.sku': 'tea' }] }),
    cairn.update<Order>('a', { $inc: { 'grid.$[row].$[cell]': 1 } }, { arrayFilters: [{ row: 1 }, { cell: 1n }] }),
    cairn.update('a', update),
    cairn.update('a', { $set: { any: 1 } }),
    cairn.txn({ success: [{ update: 'a', changes: update }] }),
    cairn.updateMany<Order>({ prefix: 'a', filter: { 'items.sku': 'tea' }, update }),
    cairn.updateMany({ prefix: 'a', filter: { any: 1 }, update }),
    // @ts-expect-error The path is misspelled.
    cairn.update<Order>('a', { $inc: { totl: 1 } }),
    // @ts-expect-error The path is misspelled.
    cairn.transaction((tx) => tx.update<Order>('a', { $inc: { totl: 1 } })),
    // @ts-expect-error The path of the update is misspelled.
    cairn.updateMany<Order>({ prefix: 'a', filter: {}, update: { $inc: { totl: 1 } } }),
    // @ts-expect-error The path of the filter is misspelled.
    cairn.updateMany<Order>({ prefix: 'a', filter: { totl: 1 }, update }),
    // @ts-expect-error The operator is misspelled.
    cairn.txn({ success: [{ update: 'a', changes: { $incr: { total: 1 } } }] }),
  ];
}

export function inGenericCode<T>(cairn: CairnClient, filter: FilterOf<T>, update: UpdateOf<T>): unknown {
  return [
    cairn.update<T>('a', update),
    cairn.updateMany<T>({ prefix: 'a', filter, update }),
    cairn.transaction((tx) => tx.update<T>('a', update)),
    cairn.txn({ success: [{ update: 'a', changes: update }] }),
  ];
}

test('a node accepts the updates that the compiler accepts', () => {
  for (const text of valid.map((update) => updateText(update, 'update')))
    assert.doesNotThrow(() => new Update(Buffer.from(text)), text);
});
