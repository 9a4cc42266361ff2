import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { collectItems } from '../../../src/database/reads/scan-items.ts';
import { SimNode } from '../../server/node/sim-node.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { deletionOf, putOperation } from '../../../sim/writing.ts';

const KEYS = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
const BATCHES = 30;

/** Puts the same number under all keys, again and again. Each fifth batch deletes all instead. */
async function writeBatches(node: SimNode): Promise<void> {
  for (let i = 1; i <= BATCHES; i++) {
    await node.batch(KEYS.map((key) => (i % 5 === 0 ? deletionOf(1, key) : putOperation(1, key, String(i)))));
  }
}

/** A scan that lets writes in between its pages: the values, and the revisions of their keys. */
async function scanSlowly(node: SimNode): Promise<{ values: string[]; revisions: Set<number> }> {
  const all = { startKey: new Uint8Array(), endKey: null, reverse: false, keysOnly: false, at: 0 };
  const scan = await node.service.openScan(all);
  const values: string[] = [];
  const revisions = new Set<number>();
  for (;;) {
    const items = await collectItems(scan, 3, 1 << 20);
    if (items.length === 0) break;
    for (const { value, revision } of items) {
      values.push(Buffer.from(value).toString());
      revisions.add(revision);
    }
    await node.machine.scheduler.sleep(node.machine.prng.below(3));
  }
  scan.close();
  return { values, revisions };
}

test('Rule batches-are-atomic: a scan during batches to one partition sees each of them whole or not at all', async () => {
  for (let seed = 1; seed <= 5; seed++) {
    const node = await SimNode.start(SimMachine.first(new Prng(seed)));
    let isWriting = true;
    const writing = Promise.all([writeBatches(node), writeBatches(node)]).finally(() => (isWriting = false));
    const seen = new Set<string>();
    const scanning = (async () => {
      while (isWriting) {
        const { values, revisions } = await scanSlowly(node);
        const [first = 'nothing'] = values;
        seen.add(first);
        assert.deepEqual(values, first === 'nothing' ? [] : KEYS.map(() => first), `seed ${seed}`);
        assert.ok(revisions.size <= 1, `seed ${seed}: one revision for all keys of a batch`);
      }
    })();
    await node.run(Promise.all([writing, scanning]));
    assert.ok(seen.size > 3, `seed ${seed}: scans met ${seen.size} states`);
  }
});
