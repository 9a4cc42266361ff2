import assert from 'node:assert/strict';
import test from 'node:test';
import { OpenStreams } from '../../../src/database/access/open-streams.js';
import type { CairnError } from '../../../src/base/errors.js';
import type { Scan } from '../../../src/database/reads/scan.js';
import type { Watch } from '../../../src/database/watch/watch.js';
import { peopledAccess } from './memory-access.js';

function scanOf(): Scan {
  return { revision: 1, done: false, read: async () => undefined, close: () => undefined };
}

test('ranges and watches of strangers end when authentication is turned on, and no new ones begin', async () => {
  const access = peopledAccess();
  access.apply({ what: 'enabled', isEnabled: false });
  const streams = new OpenStreams(access.known);
  const ended: string[] = [];
  const watch: Pick<Watch, 'isClosed' | 'end'> = {
    get isClosed() {
      return ended.length > 0;
    },
    end: ({ code }: CairnError) => void ended.push(code),
  };
  const openWatch = (): Promise<Watch> => streams.openWatch(async () => watch as Watch);
  const scan = await streams.openScan(async () => scanOf());
  await openWatch();
  await scan.read(1, 1, () => undefined);
  assert.deepEqual(ended, []);
  access.apply({ what: 'enabled', isEnabled: true });
  assert.deepEqual(ended, ['unauthenticated']);
  await assert.rejects(
    scan.read(1, 1, () => undefined),
    { code: 'unauthenticated' },
  );
  await assert.rejects(
    streams.openScan(async () => scanOf()),
    { code: 'unauthenticated' },
  );
  await assert.rejects(openWatch(), { code: 'unauthenticated' });
});
