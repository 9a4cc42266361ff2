import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { readCheckedJson } from '../../../src/encoding/codec/checked-json.ts';
import { replaceKeptJson, rewriteKeptJson } from '../../../src/encoding/codec/kept-json.ts';

const PATH = '/data/identity.json';

test('Rule metadata-is-rewritten: two rewrites never undo a write of the owner, whenever that write comes', async () => {
  for (let delayMs = 0; delayMs < 25; delayMs += 0.1) {
    const { disk, scheduler } = SimMachine.first(new Prng(1));
    disk.blocking.makeDirectory('/data');
    replaceKeptJson(disk.blocking, PATH, { version: 1 });
    const change = scheduler.sleep(delayMs).then(() => replaceKeptJson(disk.blocking, PATH, { version: 2 }));
    const versions: unknown[] = [];
    const rewrite = async (): Promise<void> => {
      await rewriteKeptJson(disk, PATH);
      await change;
      versions.push(readCheckedJson(disk.blocking, PATH));
    };
    await scheduler.run(Promise.all([rewrite(), rewrite()]));
    assert.deepEqual(versions, [{ version: 2 }, { version: 2 }], `after ${delayMs} ms`);
    assert.deepEqual(disk.blocking.list('/data'), ['identity.json']);
  }
});
