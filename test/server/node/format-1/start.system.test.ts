import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { test, type TestContext } from 'node:test';
import { SILENT_LOGGER, type Logger } from '../../../../src/base/logger.js';
import { format1Warning } from '../../../../src/cli/commands/admin/doctor-command.js';
import { encodeCheckedJson } from '../../../../src/encoding/codec/checked-json.js';
import type { Config } from '../../../../src/server/config/options.js';
import { isOpenSinceFormat1 } from '../../../../src/server/config/checks.js';
import { loadConfig } from '../../../../src/server/config/load.js';
import { runCli } from '../../../cli/run-cli.js';
import { temporaryDirectory } from '../../../integration/data-directory.js';
import { startInProcess } from '../../../integration/node-in-process.js';

/** Its first start has not ended, so the identity is all that it has. */
function directoryWith(t: TestContext, fields: object): string {
  const dataDir = temporaryDirectory(t);
  const ids = { nodeId: 'n1', clusterId: 'c'.repeat(32), incarnation: 'a'.repeat(32), members: ['n1'], logId: '' };
  const identity = { ...ids, partitions: 1, replicationFactor: 3, ...fields };
  writeFileSync(`${dataDir}/identity.json`, encodeCheckedJson(identity));
  return dataDir;
}

test('a directory of format 1 serves the network with its old flags, and warns at each start', async (t) => {
  const dataDir = directoryWith(t, { format: 1, bornOn: 'the ring' });
  assert.match(format1Warning(dataDir) ?? '', /the next start upgrades the format irreversibly/);
  for (let start = 0; start < 2; start++) {
    const warnings: string[] = [];
    const logger: Logger = { ...SILENT_LOGGER, warn: (_fields, message) => warnings.push(message) };
    const node = await startInProcess(dataDir, ['--host', '0.0.0.0'], logger);
    try {
      const url = `http://127.0.0.1:${node.httpPort}/api/v1/kv/a`;
      const response = await fetch(
        url,
        start === 0 ? { method: 'PUT', headers: { 'content-type': 'application/json' }, body: '{"value":1}' } : {},
      );
      assert.equal(response.status, 200, await response.text());
    } finally {
      await node.stop();
    }
    assert.equal(warnings.filter((message) => message.includes('OPEN TO THE NETWORK')).length, 1);
    assert.equal(format1Warning(dataDir), null);
  }
});

test('only a directory from format 1 is open without --insecure, and only while it has no TLS', (t) => {
  const configOf = (dataDir: string, flags = {}): Config =>
    loadConfig({ flags: { 'data-dir': dataDir, host: '0.0.0.0', ...flags }, environment: {} });
  const upgraded = directoryWith(t, { format: 2, upgradedFrom: 1 });
  const tls = { 'tls-cert': 'n1.crt', 'tls-key': 'n1.key' };
  assert.ok(isOpenSinceFormat1(configOf(upgraded)));
  for (const flags of [tls, { insecure: 'true' }, { host: '127.0.0.1' }]) {
    assert.ok(!isOpenSinceFormat1(configOf(upgraded, flags)));
  }
  assert.throws(() => configOf(upgraded, { ...tls, 'peer-tls': 'off' }), /it requires TLS/);
  assert.throws(() => configOf(directoryWith(t, { format: 2 })), /it requires TLS/);
  assert.throws(() => configOf(temporaryDirectory(t)), /it requires TLS/);
});

test('a directory from format 1 that has run with TLS does not fall open when it loses its TLS options', async (t) => {
  const dataDir = directoryWith(t, { format: 1, bornOn: 'the ring' });
  const dir = `${temporaryDirectory(t)}/certs`;
  for (const words of [['ca'], ['node', 'n1']]) assert.equal((await runCli(['cert', ...words, '--dir', dir])).code, 0);
  const tls = ['--tls-cert', `${dir}/node-n1.crt`, '--tls-key', `${dir}/node-n1.key`, '--tls-ca', `${dir}/ca.crt`];
  await (await startInProcess(dataDir, tls)).stop();
  const flags = { 'data-dir': dataDir, host: '0.0.0.0' };
  assert.throws(() => loadConfig({ flags, environment: {} }), /it requires TLS/);
});
