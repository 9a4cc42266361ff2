import assert from 'node:assert/strict';
import { Agent } from 'node:https';
import test from 'node:test';
import { afterwards, until } from '../integration/data-directory.ts';
import { call, member } from '../integration/http-call.ts';
import { BusyClients } from './busy-clients.ts';
import { ComposeProject, documentedBlocks } from './compose-project.ts';
import { findContainerCommands } from './container-commands.ts';
import { NODES } from './deployed-cluster.ts';

const PASSWORD = 'correct horse';

test('compose-secure.yaml makes its certificates, encrypts its data and lets nobody in without a token', async (t) => {
  const commands = findContainerCommands();
  if (typeof commands === 'string') return t.skip(commands);
  const project = await ComposeProject.build(t, commands, 'deploy/compose-secure.yaml', 'certificates');
  const [up] = documentedBlocks('security.md', 'With Compose')[0]!.split('\n');
  await (commands.engine === 'docker' ? project.shell(up!) : project.up());

  for (const node of NODES) {
    const files = await project.run(node, 'sh', '-c', 'find /tls /authority -type f 2>/dev/null; true');
    assert.deepEqual(files.trim().split('\n').sort(), ['/tls/ca.crt', '/tls/node.crt', '/tls/node.key']);
  }

  const ca = await project.run('n1', 'cat', '/tls/ca.crt');
  const agent = new Agent({ ca });
  afterwards(t, () => agent.destroy());
  const send = (method: string, path: string, body?: object, token?: string): ReturnType<typeof call> =>
    call(agent, project.httpPort, method, `/api/v1${path}`, body && JSON.stringify(body), 'localhost', token);
  assert.equal((await send('GET', '/kv/a')).status, 401);
  await project.run('n1', 'sh', '-c', `echo '${PASSWORD}' | cairn init --user admin --data-dir /data`);
  const { body } = await send('POST', '/auth/login', { user: 'admin', password: PASSWORD });
  const token = String(member(body, 'token'));
  assert.equal((await send('PUT', '/kv/a', { value: 1 }, token)).status, 200);
  assert.equal(member((await send('GET', '/kv/a', undefined, token)).body, 'value'), 1);
  const status = await project.run('n1', 'cairn', 'key', 'status', '--wait', '60', '--token', token, '-o', 'json');
  assert.equal((JSON.parse(status) as { state: string }).state, 'encrypted');
  assert.equal((await send('GET', '/kv/a')).status, 401);
  await project.run('n1', 'cairn', 'backup', 'start', '/backup', '--key', 'plain', '--token', token);

  // The clients stop only when HAProxy has closed their connections to the paused node.
  const clients = new BusyClients(project.httpPort, 9, new Agent({ ca, keepAlive: true }), token);
  t.after(() => clients.stop());
  await until('keys are written', () => clients.answered > 100);
  await project.whilePaused('n2', async () => {
    const before = clients.answered;
    await until('the other nodes serve', () => clients.answered > before + 100);
    let hasStopped = false;
    void clients.stop().then(() => (hasStopped = true));
    await until('no request waits for the paused node', () => hasStopped);
  });
});
