import type { BinaryClient } from './client.js';
import { ClientError, type PutOptions } from './index.js';
import type { RawEntry } from './results.js';

// The client has these two as well. An import would put its codec into the bundle of each adapter.
const JSON_TYPE = 'application/json';
const MAX_TTL_SECONDS = 1e9;

const TEXT_TYPE = 'text/plain; charset=utf-8';
const MIN_TTL_SECONDS = 0.001;

/** Libraries take any ttl. What is not above 0, or longer than Cairn allows, never expires. */
export function expiryOf(seconds: number): Pick<PutOptions, 'ttlSeconds'> {
  return seconds > 0 && seconds <= MAX_TTL_SECONDS ? { ttlSeconds: Math.max(seconds, MIN_TTL_SECONDS) } : {};
}

/**
 * Stores a text that a library has made of a value. JSON becomes JSON, so that other clients see
 * the value itself. Both come back unchanged.
 */
export async function putText(client: BinaryClient, key: string, text: string, options: PutOptions): Promise<void> {
  const bytes = Buffer.from(text);
  if (isJson(text)) {
    try {
      await client.putRaw(key, bytes, { ...options, contentType: JSON_TYPE });
      return;
    } catch (error) {
      // Nodes refuse what programs read differently, for example 1e400.
      if (!(error instanceof ClientError) || error.code !== 'invalid_json') throw error;
    }
  }
  await client.putRaw(key, bytes, { ...options, contentType: TEXT_TYPE });
}

export function textOf({ bytes }: Pick<RawEntry, 'bytes'>): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('utf8');
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
