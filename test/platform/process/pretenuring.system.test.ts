import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInThisContext } from 'node:vm';
import { temporaryDirectory } from '../../integration/data-directory.ts';
import { startInProcess } from '../../integration/node-in-process.ts';

/** Whether a new place in the code still makes young objects, after its earlier objects have survived. */
function staysYoung(): boolean {
  setFlagsFromString('--allow-natives-syntax');
  const probe = `(() => {
    const make = (i) => ({ i, next: null });
    const kept = [];
    for (let i = 0; i < 3_000_000; i++) kept.push(make(i));
    %PrepareFunctionForOptimization(make);
    make(0);
    %OptimizeFunctionOnNextCall(make);
    return [make(0), make(1)].some((object) => %InYoungGeneration(object));
  })()`;
  return runInThisContext(probe) as boolean;
}

test('a node allocates no object directly in the old generation', async (t) => {
  await (await startInProcess(temporaryDirectory(t), [])).stop();
  assert.ok(staysYoung());
});
