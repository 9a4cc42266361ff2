import { signal } from '@preact/signals';
import { readSchemas, type PrefixSchema } from '../api/schemas.js';

/** The last answer, in the order of the prefixes; null before the first one. */
export const currentSchemas = signal<readonly PrefixSchema[] | null>(null);
export const schemasError = signal<unknown>(null);

/** Schemas change seldom, and can have a megabyte together. */
const EVERY_MS = 15_000;

let current = new AbortController();

/** Asks until the returned function is called, but not while the page is hidden. */
export function followSchemas(): () => void {
  void readSchemasAgain();
  const timer = setInterval(() => document.hidden || void readSchemasAgain(), EVERY_MS);
  return () => {
    clearInterval(timer);
    current.abort();
  };
}

export async function readSchemasAgain(): Promise<void> {
  current.abort();
  current = new AbortController();
  const stopped = current.signal;
  try {
    currentSchemas.value = await readSchemas(stopped);
    schemasError.value = null;
  } catch (error) {
    if (!stopped.aborted) schemasError.value = error;
  }
}

/** The schema that counts for a key or a group: that of its longest prefix. */
export function schemaOf(name: string): PrefixSchema | undefined {
  return currentSchemas.value?.findLast(({ prefix }) => name.startsWith(prefix));
}
