// Each step reads the error of a feed whose sink refuses it, and does what that error says.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { FeedJson } from '../../src/base/feed-json.ts';
import { runCli } from '../cli/run-cli.ts';
import { afterwards, SMALL, temporaryDirectory, until } from '../integration/data-directory.ts';
import { startInProcess } from '../integration/node-in-process.ts';
import { NatsServer } from '../platform/sinks/nats-server.ts';
import { startReceiver } from '../platform/sinks/receiver.ts';
import { missing } from './tool.ts';

test('a feed delivers after the remedy in its error', { skip: missing('nats-server') }, async (t) => {
  const folder = temporaryDirectory(t);
  const nats = await NatsServer.start(t, { token: 'right', config: 'max_payload: 4096' });
  await nats.addStream('bus', ['bus']);
  const hook = await startReceiver(t, (response) =>
    response.writeHead(response.req.headers.authorization === 'Bearer right' ? 204 : 401).end(),
  );
  const flags = [...SMALL, '--partitions', '2', '--feed-allow', `${hook.url},${nats.url}`];
  const node = await startInProcess(join(folder, 'data'), flags);
  afterwards(t, () => node.stop());

  const cairn = async (...words: string[]): Promise<string> => {
    const { code, out, err } = await runCli(words);
    assert.equal(code, 0, err);
    return out;
  };
  const management = ['--management', `127.0.0.1:${node.managementPort}`];
  const feed = (words: string): Promise<string> => cairn('feed', ...words.split(' '), ...management);
  const put = async (key: string, bytes = 1): Promise<number> =>
    Number(
      await cairn('put', key, `"${'x'.repeat(bytes)}"`, '-o', 'raw', '--endpoints', `127.0.0.1:${node.clientPort}`),
    );
  const statusOf = async (name: string): Promise<FeedJson> =>
    JSON.parse((await runCli(['feed', 'show', name, '-o', 'json', ...management])).out) as FeedJson;
  const advises = (name: string, remedy: RegExp): Promise<unknown> =>
    until(`the error has ${remedy}`, async () => remedy.test((await statusOf(name)).error ?? ''));
  const delivers = (name: string, revision: number): Promise<unknown> =>
    until('the feed delivers', async () => (await statusOf(name)).revision >= revision);
  const fileWith = (secret: string): string => {
    writeFileSync(join(folder, 'secret'), secret, { mode: 0o600 });
    return join(folder, 'secret');
  };

  await t.test('a webhook answers 401', async () => {
    await feed(`create hook --prefix hook/ --to ${hook.url}`);
    const revision = await put('hook/1');
    await advises('hook', /401.*update --headers-file/);
    await feed(`update hook --headers-file ${fileWith('Authorization: Bearer right')}`);
    await delivers('hook', revision);
  });

  await t.test('NATS wants a token', async () => {
    await feed(`create bus --prefix bus/ --to ${nats.url} --subject bus`);
    const revision = await put('bus/1');
    await advises('bus', /update --nats-token-file/);
    await feed(`update bus --nats-token-file ${fileWith('right')}`);
    await delivers('bus', revision);
  });

  await t.test('a batch exceeds max_payload', async () => {
    const revision = await put('bus/2', 5000);
    await advises('bus', /max_payload.*raise it on the server/);
    const [, needed] = /needs (\d+) bytes/.exec((await statusOf('bus')).error!)!;
    await nats.restart(`max_payload: ${needed}`);
    await feed('resume bus');
    await delivers('bus', revision);
  });

  await t.test('NATS wants a user and a password instead of the token', async () => {
    await nats.restart('authorization { user: me, password: right, timeout: 60 }');
    const revision = await put('bus/3');
    await advises('bus', /`--to-file` a URL with credentials/);
    await feed(`update bus --to-file ${fileWith(nats.url.replace('//', '//me:right@'))}`);
    await delivers('bus', revision);
  });
});
