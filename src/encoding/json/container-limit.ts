// `{},` has 3 bytes as text, and takes 64 bytes of the heap after `JSON.parse`. So a limit on the
// bytes of a text does not protect the process that parses it. A limit on its containers, the
// objects and arrays, is checked first.

/** This many empty objects fill three quarters of a MiB. */
export const MAX_CONTAINERS_PER_HEAP_MB = 12_000;

/** Whether the text has more than `limit` objects and arrays. The text need not be valid JSON. */
export function hasMoreContainers(text: string, limit: number): boolean {
  if (text.length <= limit) return false;
  let count = 0;
  let isInString = false;
  for (let i = 0; i < text.length && count <= limit; i++) {
    const character = text[i];
    if (character === '\\') i++;
    else if (character === '"') isInString = !isInString;
    else if (!isInString && (character === '{' || character === '[')) count++;
  }
  return count > limit;
}
