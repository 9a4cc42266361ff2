import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import type { Scan } from '../../../src/database/reads/scan.ts';
import { StateScan } from '../../../src/database/watch/state-scan.ts';

const FROM_A = { startKey: Buffer.from('a'), endKey: Buffer.from('b') };
const FROM_C = { startKey: Buffer.from('c'), endKey: null };

/** A scan without items that waits for a block of a table. */
class WaitingScan implements Scan {
  readonly revision = 5;
  readonly stalenessMs = 0;
  done = false;
  isClosed = false;
  arrives: () => void = () => undefined;

  async read(): Promise<void> {
    if (this.isClosed) return;
    await new Promise<void>((resolve) => (this.arrives = resolve));
  }

  close(): void {
    this.isClosed = true;
    this.arrives();
  }
}

test('a client that leaves while its first state is read ends the read', async () => {
  const scan = new WaitingScan();
  const state = await StateScan.open([FROM_A], async () => scan);
  const reading = state.read(10, 1000, () => assert.fail('there are no items'));
  state.close();
  await reading;
  assert.ok(scan.isClosed);
});

test('the scan of the next range is closed too if the client leaves while it is opened', async () => {
  const scans = [new WaitingScan(), new WaitingScan()];
  let opens: (scan: Scan) => void = () => undefined;
  let opened = 0;
  const state = await StateScan.open([FROM_A, FROM_C], () =>
    opened++ === 0 ? Promise.resolve(scans[0]!) : new Promise((resolve) => (opens = resolve)),
  );
  scans[0]!.done = true;
  const reading = state.read(10, 1000, () => assert.fail('there are no items'));
  state.close();
  opens(scans[1]!);
  await reading;
  assert.deepEqual(
    scans.map(({ isClosed }) => isClosed),
    [true, true],
  );
});

test('a client that may not read on while it gets the first state hears why, and does not ask for ever', async () => {
  const scan = new WaitingScan();
  const state = await StateScan.open([FROM_A], async () => scan);
  const read = (): Promise<void> => state.read(10, 1000, () => assert.fail('there are no items'));
  const reading = read();
  state.end(new CairnError('forbidden', 'the rights are gone'));
  await assert.rejects(reading, { code: 'forbidden' });
  await assert.rejects(read(), { code: 'forbidden' });
});
