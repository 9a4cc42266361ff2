import assert from 'node:assert/strict';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { localPort } from '../../../../bench/runner/loopback.ts';
import { replaceCheckedJson } from '../../../../src/encoding/codec/checked-json.ts';
import { NodeDisk } from '../../../../src/platform/disk/node-disk.ts';
import { NodeRandom } from '../../../../src/platform/node-random.ts';
import { manifestName, RECORDS_START } from '../../../../src/storage/engine/manifest/format.ts';
import { ManifestKeys } from '../../../../src/storage/engine/manifest/manifest-keys.ts';
import { Manifest } from '../../../../src/storage/engine/manifest/manifest.ts';
import { directoryKeys, testKey } from '../../../encoding/codec/test-keys.ts';
import { temporaryDirectory } from '../../../integration/data-directory.ts';
import { runCli } from '../../run-cli.ts';

test('doctor fails on a damaged or missing metadata file, and needs no encryption key for that', async (t) => {
  const [dataDir, disk] = [temporaryDirectory(t), new NodeDisk()];
  const command = ['doctor', '--data-dir', dataDir, '--syncs', '1', '--ports', String(await localPort()), '-o', 'raw'];
  const doctor = async (): Promise<string> => {
    const { code, out } = await runCli(command);
    return `${code} ${out.split('\n').find((line) => line.includes('\tmetadata\t')) ?? 'no finding'}`;
  };
  assert.equal(await doctor(), '0 no finding');
  const keys = new ManifestKeys(directoryKeys(testKey(1)), new NodeRandom());
  await (await Manifest.open(disk, dataDir, keys)).manifest.close();
  replaceCheckedJson(disk.blocking, join(dataDir, 'identity.json'), { format: 20, clusterVersion: 20, logId: '01' });
  assert.match(await doctor(), /^0 ok/);

  for (const [name, offset] of [
    [manifestName(1), RECORDS_START + 10],
    ['CURRENT', 3],
    ['identity.json', 3],
  ] as const) {
    const path = join(dataDir, name);
    const intact = readFileSync(path);
    const failure = new RegExp(`^1 fail.*${name}.*cairn node verify.*cairn salvage`);
    writeFileSync(path, intact.with(offset, intact[offset]! ^ 1));
    assert.match(await doctor(), failure);
    rmSync(path);
    assert.match(await doctor(), failure);
    writeFileSync(path, intact);
  }
});
