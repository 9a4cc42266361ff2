// The values that the rows about queries ask for: orders of about 240 bytes.

import { setTimeout as sleep } from 'node:timers/promises';
import type { IndexJson } from '../../../src/base/query-json.ts';
import type { AggregateJson } from '../../../sim/checkers/queries/request-json.ts';
import type { CairnNode } from '../../runner/cairn-node.ts';
import { preload } from '../../runner/data-set.ts';

export const PREFIX = 'order:';
const STATUSES = ['open', 'paid', 'shipped', 'delivered', 'returned'];
const CITIES = ['Oslo', 'Rome', 'Lima', 'Kyoto', 'Accra', 'Perth', 'Quito'];
const FIRST_ORDER_MS = Date.UTC(2025, 0, 1);

export type Order = {
  readonly customer: string;
  readonly status: string;
  readonly createdAt: string;
  readonly address: { readonly city: string; readonly street: string };
  readonly items: readonly { readonly sku: string; readonly count: number }[];
  readonly note: string;
  readonly total: number;
};

/** `customer` and `createdAt` differ in all orders. No member follows the order of the keys. */
export function orderOf(number: number): Order {
  const mixed = Math.imul(number + 1, 0x9e37_79b1) >>> 0;
  return {
    customer: `c${mixed}`,
    status: STATUSES[mixed % STATUSES.length]!,
    createdAt: new Date(FIRST_ORDER_MS + mixed * 7).toISOString(),
    address: { city: CITIES[mixed % CITIES.length]!, street: `${mixed % 997} Main Street` },
    items: [0, 1].map((i) => ({ sku: `s${(mixed >>> i) % 9973}`, count: 1 + ((mixed >>> i) % 3) })),
    note: 'ring twice',
    total: ((mixed >>> 8) % 100_000) / 100,
  };
}

/** One of 7,000 orders matches, and no index helps. */
export const RARE = { 'address.city': 'Oslo', total: { $gte: 999 } };

export const REVENUE_BY_STATUS: AggregateJson = {
  prefix: PREFIX,
  groupBy: ['status'],
  compute: { revenue: { $sum: 'total' } },
};

export function loadOrders(node: CairnNode, count: number): Promise<void> {
  return preload(node, count, (number) => `${PREFIX}${number}`, orderOf);
}

/** Resolves when the index is ready. */
export async function createIndex(node: CairnNode, name: string, prefix: string, fields: string[]): Promise<void> {
  const url = `${node.httpUrl}/api/v1/indexes/${name}`;
  const headers = { 'content-type': 'application/json' };
  let answer = await fetch(url, { method: 'PUT', headers, body: JSON.stringify({ prefix, fields }) });
  for (;;) {
    if (!answer.ok) throw new Error(`${url}: expected 2xx, found ${answer.status}: ${await answer.text()}`);
    if (((await answer.json()) as IndexJson).state === 'ready') return;
    await sleep(100);
    answer = await fetch(url);
  }
}
