import assert from 'node:assert/strict';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { test, type TestContext } from 'node:test';
import { format1Warning } from '../../../../src/cli/commands/admin/doctor-command.js';
import { encodeCheckedJson } from '../../../../src/encoding/codec/checked-json.js';
import { runCli } from '../../../cli/run-cli.js';
import { temporaryDirectory } from '../../../integration/data-directory.js';

/** Its first start has not ended, so the identity is all that it has. */
function directoryWith(t: TestContext, fields: object): string {
  const dataDir = temporaryDirectory(t);
  const ids = { nodeId: 'n1', clusterId: 'c'.repeat(32), incarnation: 'a'.repeat(32), members: ['n1'], logId: '' };
  const identity = { ...ids, partitions: 1, replicationFactor: 3, ...fields };
  writeFileSync(`${dataDir}/identity.json`, encodeCheckedJson(identity));
  return dataDir;
}

test('the doctor warns of the conversion of a directory of format 1 only', (t) => {
  const dataDir = directoryWith(t, { format: 1, bornOn: 'the ring' });
  assert.match(format1Warning(dataDir) ?? '', /the next start upgrades the format irreversibly/);
  assert.equal(format1Warning(directoryWith(t, { format: 2 })), null);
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
