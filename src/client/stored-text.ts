import { MAX_TTL_SECONDS, MIN_TTL_SECONDS } from '../base/times.ts';
import type { BinaryClient } from './client.ts';
import { ClientError, type PutOptions } from './index.ts';
import type { RawEntry } from './results.ts';

// This constant repeats the client's. Importing it would put the codec into the bundle of each adapter.
const JSON_TYPE = 'application/json';

const TEXT_TYPE = 'text/plain; charset=utf-8';

/** Keyv and unstorage accept any ttl. A key never expires if its ttl is not positive, or is above Cairn's limit. */
export function putTtlOf(seconds: number): Pick<PutOptions, 'ttlSeconds'> {
  return seconds > 0 && seconds <= MAX_TTL_SECONDS ? { ttlSeconds: Math.max(seconds, MIN_TTL_SECONDS) } : {};
}

/**
 * Stores the text that a library has serialized. Valid JSON is stored as JSON, so that other clients see the value
 * itself. Any other text is stored as plain text. Both kinds are read back unchanged.
 */
export async function putText(client: BinaryClient, key: string, text: string, options: PutOptions): Promise<void> {
  const bytes = Buffer.from(text);
  if (isJson(text)) {
    try {
      await client.putRaw(key, bytes, { ...options, contentType: JSON_TYPE });
      return;
    } catch (error) {
      // Nodes reject JSON that parsers interpret differently, for example 1e400.
      if (!(error instanceof ClientError) || error.code !== 'invalid_json') throw error;
    }
  }
  await client.putRaw(key, bytes, { ...options, contentType: TEXT_TYPE });
}

export function entryText({ bytes }: Pick<RawEntry, 'bytes'>): string {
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
