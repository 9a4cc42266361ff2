// The orders of a shop: nested documents with a short list, one for each minute.

import { Choices, scattered, Timeline, type Load } from './load.ts';

const STATUSES = ['open', 'paid', 'shipped', 'delivered'];
const WORDS = 'oak pine desk lamp shelf chair small large white blue leave at door ring twice fragile'.split(' ');
const ORDERS_PER_CUSTOMER = 20;
const ORDERS_PER_PRODUCT = 10;
const CITIES = 200;
const TIMELINE = new Timeline(60);

const emailOf = (number: number): string => `customer${number}@mail${number % 40}.example`;

function documentOf(number: number, count: number): object {
  const choices = new Choices(number);
  const line = (): object => ({
    sku: `p${choices.below(count / ORDERS_PER_PRODUCT)}`,
    name: choices.words(WORDS, 5),
    quantity: 1 + choices.below(5),
    priceCents: 200 + choices.below(20_000),
  });
  return {
    customer: `c${choices.below(count / ORDERS_PER_CUSTOMER)}`,
    email: emailOf(number),
    status: choices.oneOf(STATUSES),
    createdAt: TIMELINE.timeOf(number),
    address: {
      street: `${1 + choices.below(200)} ${choices.words(WORDS, 2)} road`,
      city: `city${choices.below(CITIES)}`,
    },
    lines: choices.list(2, 6, line),
    note: choices.words(WORDS, 24),
    totalCents: choices.below(200_000),
  };
}

export const shop: Load = {
  name: 'orders',
  count: 200_000,
  bytes: 700,
  documentOf,
  indexes: [['email'], ['customer', 'createdAt'], ['createdAt'], ['status', 'totalCents'], ['lines.sku[]']],
  calls: {
    email: {
      title: 'one order by its e-mail address',
      request: (turn, count) => ({ kind: 'find', filter: { email: emailOf(scattered(turn, count)) } }),
    },
    customer: {
      title: "a customer's 20 orders, newest first",
      request: (turn, count) => ({
        kind: 'find',
        filter: { customer: `c${scattered(turn, count / ORDERS_PER_CUSTOMER)}` },
        sort: ['-createdAt'],
      }),
    },
    product: {
      title: 'the 30 orders with two or more of a product',
      request(turn, count) {
        const sku = `p${scattered(turn, count / ORDERS_PER_PRODUCT)}`;
        return { kind: 'find', filter: { lines: { $elemMatch: { sku, quantity: { $gte: 2 } } } } };
      },
    },
    day: {
      title: 'the 1,440 orders of a day',
      request: (turn, count) => ({ kind: 'find', filter: { createdAt: TIMELINE.period(24, turn, count) } }),
    },
    fields: {
      title: 'two fields of the orders of a day',
      request: (turn, count) => ({
        kind: 'find',
        filter: { createdAt: TIMELINE.period(24, turn, count) },
        fields: ['address.city', 'totalCents'],
      }),
    },
    count: {
      title: 'count the orders with a status',
      request: (turn) => ({ kind: 'count', filter: { status: STATUSES[turn % STATUSES.length]! } }),
    },
    cities: {
      title: 'scan: the revenue of each city',
      request: () => ({ kind: 'group', filter: {}, by: 'address.city', sum: 'totalCents' }),
    },
    pattern: {
      title: 'scan: count the notes that match a pattern',
      request: () => ({ kind: 'count', filter: { note: { $regex: 'fragile (lamp|shelf)' } } }),
    },
    update: {
      title: 'update the orders of a day',
      request: (turn, count) => ({
        kind: 'update',
        filter: { createdAt: TIMELINE.period(24, turn, count) },
        update: { $inc: { reminders: 1 } },
      }),
    },
  },
};
