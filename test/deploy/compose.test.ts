import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'node:test';
import { CairnClient } from '../../src/client/index.ts';
import { temporaryDirectory, until } from '../integration/data-directory.ts';
import { BusyClients } from './busy-clients.ts';
import { ComposeProject, documentedBlocks } from './compose-project.ts';
import { findContainerCommands } from './container-commands.ts';
import { NODES } from './deployed-cluster.ts';

const CLIENTS = 16;

test('compose.yaml runs a cluster that survives what happens to containers', async (t) => {
  const commands = findContainerCommands();
  if (typeof commands === 'string') return t.skip(commands);
  const project = await ComposeProject.build(t, commands);
  // The commands of the docs are Docker's.
  const needsDocker = { skip: commands.engine !== 'docker' };
  await t.test('the first commands of deploy.md work without a pause', needsDocker, async () => {
    const [first] = documentedBlocks('deploy.md', 'Three nodes with Compose');
    assert.match(await project.shell(first!), /"Ann"/);
  });
  await project.up();

  await t.test('a container that is killed under load costs no acknowledged write', async (t) => {
    const clients = new BusyClients(project.httpPort, CLIENTS);
    t.after(() => clients.stop());
    const cairn = new CairnClient({ endpoints: [`127.0.0.1:${project.clientPort}`] });
    t.after(() => cairn.close());
    await cairn.put('from-host', 1);
    await project.kill('n1');
    await cairn.put('from-host', 2);
    assert.match(await (await fetch(`http://127.0.0.1:${project.managementPort}/`)).text(), /<html/);
    await project.start('n1');
    await clients.stop();
    t.diagnostic(`${clients.answered} requests answered, ${clients.failures.length} without an outcome`);
    // Only what a client had sent to n1 at that moment has an unknown outcome.
    assert.ok(clients.failures.length <= CLIENTS, clients.failures.join('\n'));
    assert.deepEqual(await clients.findLost(project.httpPort), []);
  });

  await t.test('a paused container holds no request until a timeout', async (t) => {
    const clients = new BusyClients(project.httpPort, CLIENTS);
    t.after(() => clients.stop());
    await until('keys are written', () => clients.answered > 100);
    await project.whilePaused('n2', async () => {
      const before = clients.answered;
      await until('the other nodes serve', () => clients.answered > before + 500);
      await clients.stop();
    });
    // Only writes fail, and not with the page of HAProxy's own timeout.
    const unexpected = clients.failures.filter((text) => !text.startsWith('PUT') || text.includes('Gateway Time-out'));
    assert.deepEqual(unexpected, []);
    assert.deepEqual(await clients.findLost(project.httpPort), []);
  });

  await t.test('a node that has lost its volume joins again under load', needsDocker, async (t) => {
    const clients = new BusyClients(project.httpPort, CLIENTS);
    t.after(() => clients.stop());
    await project.shell(documentedBlocks('deploy.md', 'Replace a lost volume')[0]!);
    await clients.stop();
    assert.deepEqual(clients.failures, []);
    assert.match(await project.run('n3', 'cairn', 'get', 'user:1'), /"Ann"/);
    const hasAllCopies = async (): Promise<boolean> => {
      const cluster = await fetch(`http://127.0.0.1:${project.managementPort}/api/v1/cluster`);
      const { partitions } = (await cluster.json()) as { partitions: { voters: string[] }[] };
      return partitions.every(({ voters }) => voters.length === NODES.length);
    };
    await until('n3 has its replicas again', hasAllCopies);
    assert.deepEqual(await clients.findLost(project.httpPort), []);
  });

  await t.test('a rolling restart fails no request', async (t) => {
    const clients = new BusyClients(project.httpPort, CLIENTS);
    t.after(() => clients.stop());
    for (const node of NODES) {
      const before = clients.answered;
      await project.restart(node);
      assert.ok(clients.answered > before, `nothing was answered while ${node} restarted`);
    }
    await clients.stop();
    t.diagnostic(`${clients.answered} requests answered during three restarts`);
    assert.deepEqual(clients.failures, []);
  });

  await t.test('the data is still there after down and up', async (t) => {
    const clients = new BusyClients(project.httpPort, CLIENTS);
    t.after(() => clients.stop());
    await until('keys are written', () => clients.answered > 1000);
    await clients.stop();
    await project.down();
    await project.up();
    assert.deepEqual(await clients.findLost(project.httpPort), []);
  });

  await t.test('a backup is copied out, and restored into a new cluster', needsDocker, async (t) => {
    const archive = join(temporaryDirectory(t), 'backup.tar');
    const blocks = documentedBlocks('deploy.md', 'Back up with Compose');
    const [backUp, restore] = blocks.map((lines) => lines.replace('backup.tar', archive));
    await project.shell(backUp!);
    // A second backup must not pass for complete because the first backup is there.
    await project.run('n1', 'cairn', 'put', 'user:2', '"Bob"');
    await project.shell(backUp!);
    await project.shell('docker compose down --volumes; docker compose up --detach --wait');
    await project.shell(restore!);
    assert.match(await project.run('n2', 'cairn', 'get', 'user:1'), /"Ann"/);
    assert.match(await project.run('n2', 'cairn', 'get', 'user:2'), /"Bob"/);
  });

  await t.test('an override file adds a node', needsDocker, async (t) => {
    const environment = { CAIRN_NODE_ID: 'n4', CAIRN_CLUSTER: '', CAIRN_JOIN: 'n1:9091', CAIRN_ADVERTISE_HOST: 'n4' };
    const services = {
      n4: { extends: { file: 'compose.yaml', service: 'n2' }, environment, volumes: ['n4:/data'] },
    };
    const file = join(temporaryDirectory(t), 'override.yaml');
    writeFileSync(file, JSON.stringify({ services, volumes: { n4: {} } }));
    await project.shell(`docker compose -f compose.yaml -f ${file} up --detach --wait`);
    const cluster = await fetch(`http://127.0.0.1:${project.managementPort}/api/v1/cluster`);
    assert.match(await cluster.text(), /"n4"/);
  });
});
