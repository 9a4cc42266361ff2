import assert from 'node:assert/strict';
import test from 'node:test';
import { joining, type Joining } from '../../../src/console/cluster/join-command.ts';

function joiningAt(page: string, ...addresses: string[]): Joining {
  const nodes = addresses.map((address, i) => {
    const id = `n${i + 1}`;
    return { id, state: 'serving', member: { id, state: 'active', weight: 1, address, toCome: 0, toGo: 0 } } as const;
  });
  const { isReachable, command } = joining(nodes, new URL(page));
  return { isReachable, command: command.replaceAll(' \\\n  ', ' ') };
}

test('a node on another machine joins addresses that are not loopback', () => {
  assert.deepEqual(joiningAt('http://localhost:8081', '127.0.0.1:9091', '10.0.0.2:9091', 'db3:9191'), {
    isReachable: true,
    command:
      'cairn serve --node-id n4 --data-dir ./data-n4 --host ITS_ADDRESS --join 10.0.0.2:9091,db3:9191 --insecure',
  });
});

test('a node that listens on all addresses is named as the browser calls it, unless that is loopback', () => {
  for (const address of ['0.0.0.0:9191', '[::]:9191', ':::9191']) {
    assert.match(joiningAt('https://db1:8081', address).command, / --join db1:9191 --tls-cert node-n2\.crt /);
    assert.match(joiningAt('http://[::1]:8081', address).command, / --join NODE_ADDRESS:9191 /);
  }
});

test('a cluster on loopback gets a command for its own machine, with other ports', () => {
  for (const address of ['127.0.0.1:9091', '127.1.2.3:9091', 'localhost:9091', '[::1]:9091', '::1:9091']) {
    const ports = '--http-port 8180 --management-port 8181 --client-port 9190 --peer-port 9191';
    assert.deepEqual(joiningAt('http://db1:8081', address), {
      isReachable: false,
      command: `cairn serve --node-id n2 --data-dir ./data-n2 ${ports} --join ${address.includes('[') ? `'${address}'` : address}`,
    });
  }
});

test('a node that joins an encrypted cluster is given keys', () => {
  const command = (key: string): string => {
    const encryption = { key, neededKeys: [], bytesLeft: 0 };
    return joining([{ id: 'n1', state: 'serving', member: null, encryption }], new URL('http://db1:8081')).command;
  };
  assert.match(command('3fa94c21'), /--encryption-key-file KEY_FILE$/);
  assert.doesNotMatch(command('plain'), /encryption/);
});
