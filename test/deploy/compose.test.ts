import assert from 'node:assert/strict';
import test from 'node:test';
import { CairnClient } from '../../src/client/index.js';
import { until } from '../integration/data-directory.js';
import { BusyClients } from './busy-clients.js';
import { ComposeProject } from './compose-project.js';
import { findContainerCommands } from './container-commands.js';
import { NODES } from './deployed-cluster.js';

const CLIENTS = 16;

test('compose.yaml runs a cluster that survives what happens to containers', async (t) => {
  const commands = findContainerCommands();
  if (typeof commands === 'string') return t.skip(commands);
  const project = await ComposeProject.build(t, commands);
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
});
