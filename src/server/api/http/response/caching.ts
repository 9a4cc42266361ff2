// A read is linearizable only if no cache between the node and the program answers in the node's place. Without
// Cache-Control, a cache may keep a 200, a 404 or a 410 for as long as it likes (RFC 9111, section 4.2.2). So every
// response has one of these values.

export const CACHING = {
  /** The default. With `no-cache`, a browser may still use its copy, as when it restores a page. */
  never: 'no-store',
  /** Middleware that compresses a stream holds its events back. */
  stream: 'no-store, no-transform',
  /** A cache may keep the body, but must ask the node before each use. */
  revalidated: 'no-cache',
  /** The name of the file changes with its content. */
  immutable: 'public, max-age=31536000, immutable',
} as const;

export type Caching = keyof typeof CACHING;

/** The header with its line break. */
export function cachingHeader(caching: Caching): string {
  return `\r\nCache-Control: ${CACHING[caching]}`;
}
