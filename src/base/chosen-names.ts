// V8 hashes a string of digits to its number, without a seed. So a client can choose names that all
// collide, such as "65536" and "131072". On Node.js 20.19.0 a map of 65,000 such names blocks the
// node for 20 s (CVE-2026-21717). `JSON.parse` of such strings is as slow, because it looks up
// short strings in a table. With a letter in front, V8 hashes them with its seed, like any other
// text.

/** Returns the key of a `Map` or `Set` for a name from a request. */
export function nameKey(name: string): string {
  return `k${name}`;
}

/** Parses a JSON string from a request. `text` includes the quotes. */
export function parseJsonString(text: string): string {
  return (JSON.parse(`"k${text.slice(1)}`) as string).slice(1);
}
