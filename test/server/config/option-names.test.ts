import assert from 'node:assert/strict';
import { test } from 'node:test';
import { OPTIONS } from '../../../src/server/config/options.ts';
import {
  environmentName,
  isNearMiss,
  nearestOption,
  readEnvironment,
} from '../../../src/server/config/option-names.ts';

const FLAGS: readonly string[] = Object.values(OPTIONS).map(({ flag }) => flag);

test('a variable that is nearly an option is ignored, with the name that was meant', () => {
  for (const [written, meant] of [
    ['CAIRN_HTP_PORT', 'CAIRN_HTTP_PORT'],
    ['CAIRN_HTTPPORT', 'CAIRN_HTTP_PORT'],
    ['CAIRN_PORT', 'CAIRN_HTTP_PORT'],
    ['CAIRN_DATADIR', 'CAIRN_DATA_DIR'],
    ['CAIRN_DATA', 'CAIRN_DATA_DIR'],
    ['CAIRN_MEMTABLE_SIZE', 'CAIRN_MEMTABLE_SIZE_MB'],
    ['CAIRN_CACHE_SIZE_MB', 'CAIRN_BLOCK_CACHE_SIZE_MB'],
    ['CAIRN_ADVERTISED_HOST', 'CAIRN_ADVERTISE_HOST'],
    ['CAIRN_NODEID', 'CAIRN_NODE_ID'],
  ] as const) {
    assert.deepEqual(readEnvironment({ [written]: '1' }, FLAGS), {
      values: new Map(),
      ignored: [written],
      hints: [`${written}: did you mean ${meant}?`],
    });
  }
});

test('one missing, doubled, wrong or swapped letter is a near miss of every variable', () => {
  for (const flag of [...FLAGS, 'config', 'url', 'context', 'endpoints', 'management', 'http']) {
    const name = environmentName(flag);
    for (let at = 'CAIRN_'.length + 1; at < name.length; at++) {
      const [before, letter, after] = [name.slice(0, at), name[at]!, name.slice(at + 1)];
      const swapped = before.slice(0, -1) + letter + name[at - 1]! + after;
      for (const written of [before + after, before + letter + letter + after, `${before}X${after}`, swapped]) {
        assert.ok(isNearMiss(written, { flag }), written);
      }
    }
  }
});

test('a variable that is like no option is named, not refused', () => {
  const environment = { CAIRN_WEBSITE: 'http://a', CAIRN_HOME: '/opt/cairn', CAIRN_NODE_ID: 'n2', PATH: '/bin' };
  const { values, ignored } = readEnvironment(environment, FLAGS);
  assert.deepEqual(ignored, ['CAIRN_WEBSITE', 'CAIRN_HOME']);
  assert.deepEqual([...values], [['node-id', 'n2']]);
});

test('what Kubernetes says of services does not reach a node', () => {
  const environment: Record<string, string> = {};
  for (const service of ['CAIRN', 'CAIRN_HTTP', 'CAIRN_PEER', 'CAIRN_CLUSTER', 'CAIRN_N1']) {
    environment[`${service}_SERVICE_HOST`] = '10.0.0.1';
    environment[`${service}_SERVICE_PORT`] = '8080';
    environment[`${service}_SERVICE_PORT_HTTP`] = '8080';
    environment[`${service}_PORT`] = 'tcp://10.0.0.1:8080';
    environment[`${service}_PORT_8080_TCP`] = 'tcp://10.0.0.1:8080';
    environment[`${service}_PORT_8080_TCP_PROTO`] = 'tcp';
    environment[`${service}_PORT_8080_TCP_PORT`] = '8080';
    environment[`${service}_PORT_8080_TCP_ADDR`] = '10.0.0.1';
  }
  assert.deepEqual(readEnvironment(environment, FLAGS), { values: new Map(), ignored: [], hints: [] });
});

test('a flag or a member of a file finds its nearest option, however it is written', () => {
  assert.equal(nearestOption('http-prot', FLAGS), 'http-port');
  assert.equal(nearestOption('httpPort', FLAGS), 'http-port');
  assert.equal(nearestOption('', FLAGS), null);
});
