import { readSchemas, type PrefixSchema } from '../api/schemas.ts';
import { poller } from '../state/poll.ts';

/** Schemas change seldom, and can have a megabyte together. */
const EVERY_MS = 15_000;

/** `currentSchemas` is in the order of the prefixes. */
export const {
  value: currentSchemas,
  error: schemasError,
  follow: followSchemas,
  refresh: readSchemasAgain,
} = poller(readSchemas, () => EVERY_MS);

/** Returns the schema that applies to a key or a group: the schema with the longest matching prefix. */
export function schemaForKey(name: string): PrefixSchema | undefined {
  return currentSchemas.value?.findLast(({ prefix }) => name.startsWith(prefix));
}
