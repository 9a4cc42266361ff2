import type { CairnNode } from './cairn-node.ts';

/** Most rows use 100,000 keys with JSON values of about 100 bytes. */
export const KEY_COUNT = 100_000;

export function valueOf(number: number): { name: string; age: number; pad: string } {
  return { name: `John${number}`, age: number % 90, pad: 'x'.repeat(60) };
}

/** A value of the usual size as text, for a store that does not parse JSON. */
export const VALUE_TEXT = JSON.stringify(valueOf(30));

export function userKeyOf(number: number): string {
  return `user:${number}`;
}

/** The keys that ranges read, as bench/load/cairn-load.c names them. */
export function rangeKeyOf(number: number): string {
  return `key:${String(number).padStart(12, '0')}`;
}

/** Stores every key, in batches over HTTP. */
export async function preload(
  node: CairnNode,
  keyCount = KEY_COUNT,
  keyOf = userKeyOf,
  valueAt: (number: number) => unknown = valueOf,
): Promise<void> {
  const perBatch = 1000;
  const loadFrom = async (first: number): Promise<void> => {
    const values = Array.from({ length: Math.min(perBatch, keyCount - first) }, (_, i) => [
      keyOf(first + i),
      valueAt(first + i),
    ]);
    await post(`${node.httpUrl}/api/v1/kv/batch`, Object.fromEntries(values));
  };
  for (let first = 0; first < keyCount; first += 8 * perBatch) {
    const starts = Array.from({ length: 8 }, (_, i) => first + i * perBatch).filter((start) => start < keyCount);
    await Promise.all(starts.map(loadFrom));
  }
}

/** Moves all data of the node into tables. History stays. */
export async function compact({ managementUrl }: CairnNode): Promise<void> {
  await post(`${managementUrl}/api/v1/compact`);
}

/** Resolves with the text of an answer with status 200. */
export async function post(url: string, body?: unknown): Promise<string> {
  // A connection that is kept could be used again just as the node closes it for being idle.
  const headers = { 'content-type': 'application/json', connection: 'close' };
  const answer = await fetch(url, { method: 'POST', headers, body: body === undefined ? null : JSON.stringify(body) });
  const text = await answer.text();
  if (answer.status !== 200) throw new Error(`POST ${url}: expected 200, found ${answer.status}: ${text}`);
  return text;
}
