import assert from 'node:assert/strict';
import fs from 'node:fs';
import { test } from 'node:test';
import { NodeDisk } from '../../../src/platform/disk/node-disk.ts';
import { NodeRandom } from '../../../src/platform/node-random.ts';
import { Ballast } from '../../../src/storage/space/ballast.ts';
import { DiskSpace } from '../../../src/storage/space/disk-space.ts';
import { temporaryDirectory } from '../../integration/data-directory.ts';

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
  assert.equal(await ballast.moveTo(`${dataDir}/table`, 1), 0);
  assert.equal(fs.readFileSync(`${dataDir}/copy`, 'utf8'), content);
});

async function filledBallast(dataDir: string): Promise<Ballast> {
  const sizes = { memtableSizeBytes: 8192, logSegmentSizeBytes: 4096 };
  const ballast = new Ballast({ ...sizes, dataDir, disk: new NodeDisk(), random: new NodeRandom() });
  await ballast.fillStartPiece();
  await ballast.fill();
  return ballast;
}

test('concurrent callers each get the smallest piece that fits, or else the largest piece', async (t) => {
  const dataDir = temporaryDirectory(t);
  const ballast = await filledBallast(dataDir);
  const names = ['a', 'b', 'c', 'd'];
  const sizes = await Promise.all(names.map((name) => ballast.moveTo(`${dataDir}/${name}`, 1000)));
  assert.deepEqual(sizes, [1024, 2048, 8192, 512]);
  assert.deepEqual(
    names.map((name) => fs.statSync(`${dataDir}/${name}`).size),
    sizes,
  );
});

test('a start that has failed for lack of space removes all pieces but the start piece', async (t) => {
  const dataDir = temporaryDirectory(t);
  const space = new DiskSpace({ disk: new NodeDisk(), directory: dataDir, ballast: await filledBallast(dataDir) });
  await space.close();
  await space.releaseAfterFailedStart();
  assert.deepEqual(fs.readdirSync(dataDir), ['cairn.ballast.start']);
});
