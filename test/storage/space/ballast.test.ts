import assert from 'node:assert/strict';
import fs from 'node:fs';
import { test } from 'node:test';
import { NodeDisk } from '../../../src/platform/disk/node-disk.js';
import { NodeRandom } from '../../../src/platform/node-random.js';
import { Ballast } from '../../../src/storage/space/ballast.js';
import { temporaryDirectory } from '../../integration/data-directory.js';

test('Rule full-disks-can-be-emptied: the ballast neither overwrites nor hands out a file with another hard link', async (t) => {
  const dataDir = temporaryDirectory(t);
  const content = 'x'.repeat(4096);
  fs.writeFileSync(`${dataDir}/copy`, content);
  for (const name of ['cairn.ballast', 'cairn.ballast.start', 'obsolete'])
    fs.linkSync(`${dataDir}/copy`, `${dataDir}/${name}`);
  const sizes = { memtableSizeBytes: 4096, logSegmentSizeBytes: 4096 };
  const ballast = new Ballast({ ...sizes, dataDir, disk: new NodeDisk(), random: new NodeRandom() });
  await ballast.isReusable();
  assert.equal(await ballast.adopt(`${dataDir}/obsolete`), false);
  assert.equal(ballast.moveForStart(`${dataDir}/segment`), 0);
  assert.equal(fs.readFileSync(`${dataDir}/copy`, 'utf8'), content);
});
