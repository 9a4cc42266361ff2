import type { IndexDefinitionJson } from '../../base/query-json.ts';

/** Leaves room for a numeric suffix. */
const MAX_PROPOSED_CHARACTERS = 56;

/** A name such as `order-by-status-total`, which is none of `taken`. */
export function proposedName({ prefix, fields }: IndexDefinitionJson, taken: readonly string[]): string {
  const words = [prefix, 'by', ...fields].join(' ').match(/[a-z\d]+/gi)!;
  const stem = words.join('-').slice(0, MAX_PROPOSED_CHARACTERS).replace(/-$/, '');
  let name = stem;
  for (let number = 2; taken.includes(name); number++) name = `${stem}-${number}`;
  return name;
}
