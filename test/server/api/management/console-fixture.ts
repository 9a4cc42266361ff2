import type { ConsoleFile } from '../../../../src/ports/http.ts';

/** A console of two files. What is compressed differs, to show which one was sent. */
export const CONSOLE: readonly ConsoleFile[] = ['index.html', 'main-1.js'].map((name) => ({
  name,
  bytes: Buffer.from(`plain ${name}`),
  gzip: name === 'index.html' ? null : Buffer.from(`gzip ${name}`),
  brotli: Buffer.from(`brotli ${name}`),
}));
