// A program that compiles with the types of release 0.6.0. The build checks it against today's.
// Do not change it to make it compile: that would be a break.
import { ClientError, type CairnClient } from '../../../src/client/index.js';

export async function keysOf(client: CairnClient, prefix: string): Promise<[string, Uint8Array, number][]> {
  const keys: [string, Uint8Array, number][] = [];
  for await (const { key, keyBytes, revision } of client.rangeKeys({ prefix })) keys.push([key, keyBytes, revision]);
  return keys;
}

/** Errors have a `toJSON` that is not part of their type, so a subclass needs no `override`. */
export class PublicError extends ClientError {
  toJSON(): string {
    return this.code;
  }
}
