import { createRequire } from 'node:module';
import { getEnvironmentData, isMainThread, setEnvironmentData } from 'node:worker_threads';

const require = createRequire(import.meta.url);

/**
 * Loads a package with a native library. `import` would read the whole library in search of the names that it exports:
 * 40 ms in each thread.
 *
 * A thread opens the library by the path under which the main thread has loaded it. The system's loader then returns the
 * library that is in memory, even if npm has since replaced or removed the package.
 */
export function requireNative(name: string): unknown {
  const key = `cairn.library.${name}`;
  const path = getEnvironmentData(key) as string | undefined;
  if (path !== undefined && !isMainThread) {
    const library = { exports: {} };
    process.dlopen(library, path);
    return library.exports;
  }
  const exports: unknown = require(name);
  const library = Object.values(require.cache).find((each) => each?.id.endsWith('.node') && each.exports === exports);
  if (library !== undefined) setEnvironmentData(key, library.filename);
  return exports;
}
