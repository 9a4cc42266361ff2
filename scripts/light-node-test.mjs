// Loaded before each test file (`node --import`). It makes node:test cheaper.
//
// node:test watches every promise, timer and socket of the process. With that it finds the test to
// which an uncaught error belongs. A simulated cluster makes millions of promises, and watching
// them costs 40 % more CPU time (Node.js 20 and 22; 10 % on 24).
//
// This module takes the watching away. An uncaught error still fails the file and is printed, but
// Node.js 20 and 22 name the file instead of the test.
import { createRequire } from 'node:module';
import { isMainThread } from 'node:worker_threads';

// The threads of a node inherit --import, and have no use for node:test.
if (isMainThread) {
  const hooks = createRequire(import.meta.url)('node:async_hooks');
  const { createHook } = hooks;
  const inert = { enable: () => inert, disable: () => inert };
  hooks.createHook = () => inert;
  await import('node:test');
  hooks.createHook = createHook;
}
