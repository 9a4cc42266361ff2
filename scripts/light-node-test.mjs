// Loaded before each test file (`node --import`). It makes node:test cheaper in two ways.
//
// Node.js keeps each source in its compile cache, so only the first process strips the types.
//
// node:test watches every promise, timer and socket of the process, to find the test to which an uncaught error
// belongs. A simulated cluster makes millions of promises, so this module takes the watching away. An uncaught error
// still fails the file and is printed.
import { createRequire, enableCompileCache } from 'node:module';
import { isMainThread } from 'node:worker_threads';

enableCompileCache();
// The threads of a node inherit --import, and have no use for node:test.
if (isMainThread) {
  const hooks = createRequire(import.meta.url)('node:async_hooks');
  const { createHook } = hooks;
  const inert = { enable: () => inert, disable: () => inert };
  hooks.createHook = () => inert;
  await import('node:test');
  hooks.createHook = createHook;
}
