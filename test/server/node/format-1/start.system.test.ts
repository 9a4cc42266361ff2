import assert from 'node:assert/strict';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { test, type TestContext } from 'node:test';
import { encodeCheckedJson } from '../../../../src/encoding/codec/checked-json.ts';
import { runCli } from '../../../cli/run-cli.ts';
import { temporaryDirectory } from '../../../integration/data-directory.ts';

/** Its first start has not ended, so the identity is all that it has. */
function directoryWith(t: TestContext, fields: object): string {
  const dataDir = temporaryDirectory(t);
  const ids = { nodeId: 'n1', clusterId: 'c'.repeat(32), incarnation: 'a'.repeat(32), members: ['n1'], logId: '' };
  const identity = { ...ids, partitions: 1, replicationFactor: 3, ...fields };
  writeFileSync(`${dataDir}/identity.json`, encodeCheckedJson(identity));
  return dataDir;
}

test('the doctor fails for a directory that needs --upgrade-data, and names the ways that it has', async (t) => {
  const doctor = (fields: object) => runCli(['doctor', '--data-dir', directoryWith(t, fields), '--ports', '0']);
  for (const [fields, remedy] of [
    [{ format: 1, bornOn: 'the ring' }, /comes from release 0\.1\.0\. Stop all nodes.*needs about \d+ MiB/],
    [{ format: 17, clusterVersion: 17 }, /is at cluster version 17.*without downtime.*--upgrade-data/],
    [{ format: 20, clusterVersion: 17 }, /unfinished upgrade from cluster version 17.*--upgrade-data.*0\.11\.0/],
  ] as const) {
    const { code, err } = await doctor(fields);
    assert.equal(code, 1);
    assert.match(err, remedy);
  }
  assert.doesNotMatch((await doctor({ format: 20, clusterVersion: 20 })).out, /data format/);
});

test('a directory from format 1 needs TLS or --insecure like any other, and the refusal changes nothing', async (t) => {
  for (const fields of [
    { format: 1, bornOn: 'the ring' },
    { format: 20, upgradedFrom: 1 },
  ]) {
    const dataDir = directoryWith(t, fields);
    const contents = (): Buffer[] => readdirSync(dataDir).map((name) => readFileSync(`${dataDir}/${name}`));
    const before = contents();
    const { code, err } = await runCli(['serve', '--data-dir', dataDir, '--host', '0.0.0.0']);
    assert.match(err, /it requires TLS.*pass --insecure/);
    assert.deepEqual([code, contents()], [2, before]);
  }
});
