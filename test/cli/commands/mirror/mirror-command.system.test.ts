import assert from 'node:assert/strict';
import { cpSync } from 'node:fs';
import path from 'node:path';
import test from 'node:test';
import type { MirrorStatusJson } from '../../../../src/base/mirror-json.ts';
import { afterwards, SMALL, temporaryDirectory, until } from '../../../integration/data-directory.ts';
import { startInProcess } from '../../../integration/node-in-process.ts';
import { cairn, done, ready, secure, setUpAsIn, type Ports } from './secured-source.ts';

function manage(node: Ports, token: string, address: string, method = 'GET'): Promise<Response> {
  const headers = token === '' ? {} : { Authorization: `Bearer ${token}` };
  return fetch(`http://127.0.0.1:${node.managementPort}${address}`, { method, headers });
}

async function statusOf(node: Ports, token: string): Promise<MirrorStatusJson> {
  return (await (await manage(node, token, '/api/v1/mirror')).json()) as MirrorStatusJson;
}

test('an edge that is set up as edge.md says', async (t) => {
  const folder = temporaryDirectory(t);
  const source = await startInProcess(path.join(folder, 'source'), [...SMALL, '--partitions', '2']);
  let sourceStopped: Promise<unknown> | undefined;
  afterwards(t, () => sourceStopped ?? source.stop());
  const admin = await secure(source, path.join(folder, 'source'));
  const tokenFile = await setUpAsIn('docs/operate/edge.md', source, admin, folder);
  await done(source, admin, 'role set reader --read config/');
  await done(source, admin, 'user set ann --roles reader');
  const ann = (await done(source, admin, 'token create --user ann')).trim();
  const edge = await startInProcess(path.join(folder, 'edge'), [
    ...SMALL,
    ...['--mirror-from', `127.0.0.1:${source.clientPort}`, '--mirror-token-file', tokenFile],
    ...['--mirror-prefix', 'config/,flags/'],
  ]);
  afterwards(t, () => edge.stop());
  await ready(edge);
  await until('the edge follows', async () => (await statusOf(edge, admin)).state === 'following');

  await t.test('shows its role, state, lag and prefixes', async () => {
    const facts =
      /^role +edge\nstate +following\nmark +\d+ \(.*Z\)\nlag +at most \d+ m?s\nprefixes +"config\/", "flags\/"\n$/;
    assert.match(await done(edge, ann, 'mirror status'), facts);
    assert.match(await done(edge, ann, 'mirror status -o raw'), /^prefix\tconfig\/\nprefix\tflags\/\n/m);
    assert.equal((JSON.parse(await done(edge, ann, 'mirror status -o json')) as MirrorStatusJson).role, 'edge');
    assert.equal((await cairn(edge, '', 'mirror status')).code, 5);
  });

  await t.test('forwards writes only where its own role may write', async () => {
    await done(edge, admin, 'put flags/beta true');
    assert.equal((await cairn(edge, admin, 'put config/theme 1')).code, 5);
  });

  await t.test('has metrics of state and lag, which its source lacks', async () => {
    const ofEdge = await (await manage(edge, admin, '/metrics')).text();
    assert.match(ofEdge, /^cairn_mirror_role\{role="edge"\} 1$/m);
    assert.match(ofEdge, /^cairn_mirror_state\{state="diverged"\} 0$/m);
    assert.match(ofEdge, /^cairn_mirror_lag_seconds\{.*\} \d/m);
    assert.doesNotMatch(await (await manage(source, admin, '/metrics')).text(), /^cairn_mirror_(?:state|lag)/m);
    assert.equal(await done(source, admin, 'mirror status'), 'role  source\n');
  });

  await t.test('sets a cookie for a valid token, and for no other', async () => {
    const cookieFor = async (token: string): Promise<[number, string | undefined]> => {
      const { status, headers } = await manage(edge, token, '/api/v1/auth/cookie', 'PUT');
      return [status, headers.get('Set-Cookie')?.split(';')[0]];
    };
    assert.deepEqual(await cookieFor(ann), [200, `__Host-cairn=${ann}`]);
    for (const wrong of ['', 'wrong', `${ann}; Domain=x.example`])
      assert.deepEqual(await cookieFor(wrong), [401, undefined]);
  });

  await t.test('is offline without its source, and tells only operators why', async () => {
    await (sourceStopped = source.stop());
    await until('the edge has an error', async () => {
      const { state, error } = await statusOf(edge, admin);
      return state === 'offline' && error !== undefined;
    });
    const [operator, user] = [await cairn(edge, admin, 'mirror status'), await cairn(edge, ann, 'mirror status')];
    assert.deepEqual([operator.code, user.code], [6, 6]);
    assert.match(operator.out, /^state +offline\nerror +\S/m);
    assert.match(user.out, /^state +offline\nmark/m);
  });
});

test('a forced promotion after a rewind of the source says which writes it keeps', async (t) => {
  const folder = temporaryDirectory(t);
  const start = (name: string, ...words: string[]) =>
    startInProcess(path.join(folder, name), [...SMALL, '--partitions', '1', ...words]);
  let source = await start('source');
  afterwards(t, () => source.stop());
  const startStandby = () => start('standby', '--standby', 'us', '--mirror-from', `127.0.0.1:${source.clientPort}`);
  let standby = await startStandby();
  afterwards(t, () => standby.stop());
  const restart = async (name: string, meanwhile?: () => void): Promise<void> => {
    await standby.stop();
    await source.stop();
    meanwhile?.();
    source = await start(name);
    standby = await startStandby();
  };
  await ready(standby);
  await restart('source', () => cpSync(path.join(folder, 'source'), path.join(folder, 'copy'), { recursive: true }));
  await done(source, '', 'put lost 1');
  await done(standby, '', 'get lost');
  await restart('copy');
  await until('the standby has diverged', async () => (await statusOf(standby, '')).state === 'diverged');
  const forced = await cairn(standby, '', 'mirror promote --force --yes');
  assert.equal(forced.code, 0, forced.err);
  assert.match(forced.err, /^The source was rolled back to an older copy. This standby keeps its data/);
  await done(standby, '', 'get lost');
});
