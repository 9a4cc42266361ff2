import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { test, type TestContext } from 'node:test';
import { Command } from 'commander';
import * as certificates from '../../../src/cli/commands/admin/make-certificate.ts';
import { fetchOverview } from '../../../src/cli/commands/admin/cluster/fetch-status.ts';
import { httpTargets } from '../../../src/cli/commands/dev/load-targets.ts';
import { readSourceAccess } from '../../../src/cli/commands/etcd/import/source-options.ts';
import { logInAsAdmin } from '../../../src/cli/connect/admin-login.ts';
import { callManagement } from '../../../src/cli/connect/call-management.ts';
import { clientTls } from '../../../src/cli/connect/client-tls.ts';
import { savedToken } from '../../../src/cli/connect/contexts.ts';
import { currentToken } from '../../../src/cli/connect/fetch-node.ts';
import { addAccessOptions, takeToken } from '../../../src/cli/connect/token-option.ts';
import type { Terminal } from '../../../src/cli/terminal/output.ts';
import { CairnClient, type Token } from '../../../src/client/index.ts';
import { listAccess } from '../../../src/client/management/calls.ts';
import { temporaryDirectory } from '../../integration/data-directory.ts';
import { GuardedNode } from '../../server/node/guarded-node.ts';
import { runCli } from '../run-cli.ts';

function terminalWith(environment: Record<string, string> = {}): Terminal {
  return { stdin: new PassThrough(), stdout: new PassThrough(), stderr: new PassThrough(), environment };
}

function fileWith(t: TestContext, text: string): string {
  const file = join(temporaryDirectory(t), 'secret');
  writeFileSync(file, text);
  return file;
}

function tokenOfFile(file: string): Token {
  const command = addAccessOptions(new Command()).parse(['--token-file', file], { from: 'user' });
  takeToken(command, terminalWith());
  return command.getOptionValue('token') as Token;
}

function saveContext(folder: string, url: string, token: string): void {
  mkdirSync(join(folder, 'cairn'), { recursive: true });
  const text = JSON.stringify({ current: 'c', contexts: { c: { url, token } } });
  writeFileSync(join(folder, 'cairn', 'contexts.json'), text, { mode: 0o600 });
}

/** Stores a token, and resolves with a function that stores another token and revokes the first. */
async function rotating(node: GuardedNode, store: (token: string) => void): Promise<() => Promise<void>> {
  const { id, token } = await node.admin('POST', 'tokens', { user: 'root' });
  store(token as string);
  return async () => {
    store(await node.tokenOf('root'));
    await node.admin('DELETE', `tokens/${id as string}`);
  };
}

async function watchAcross(
  rotate: () => Promise<unknown>,
  flags: string[],
  environment: Record<string, string> = {},
): Promise<void> {
  await runCli(['put', 'k', '"before"', ...flags], '', environment);
  const stdout = new PassThrough();
  const watching = runCli(['watch', 'k', '--initial', '--limit', '2', ...flags], '', environment, stdout);
  await Promise.race([once(stdout, 'data'), watching]);
  await rotate();
  await runCli(['put', 'k', '"after"', ...flags], '', environment);
  const { code, out, err } = await watching;
  assert.equal(code, 0, err);
  assert.match(out, /before.*after/s);
}

function urlOf({ running }: GuardedNode): string {
  return `http://127.0.0.1:${running.httpPort}`;
}

test('a watch survives the rotation of a token file, and of the token of a context', async (t) => {
  const node = await GuardedNode.start(t);
  const [file, folder] = [fileWith(t, ''), temporaryDirectory(t)];
  await watchAcross(await rotating(node, (token) => writeFileSync(file, token)), [
    '--url',
    urlOf(node),
    '--token-file',
    file,
  ]);
  await watchAcross(await rotating(node, (token) => saveContext(folder, urlOf(node), token)), [], {
    XDG_CONFIG_HOME: folder,
  });
});

test('calls over HTTP survive the rotation of a token file', async (t) => {
  const node = await GuardedNode.start(t);
  const file = fileWith(t, '');
  const rotate = await rotating(node, (token) => writeFileSync(file, token));
  const port = { management: `127.0.0.1:${node.running.managementPort}`, timeoutMs: 30_000, token: tokenOfFile(file) };
  const load = httpTargets(urlOf(node), 1, port)[0]!;
  t.after(() => load.close());
  await load.put('k', Buffer.from('1'));
  await rotate();
  await Promise.all([load.get('k'), fetchOverview(port), callManagement(port, listAccess('tokens'))]);
});

test("a command logs in again when the administrator's password changes, or its login is old", async (t) => {
  const node = await GuardedNode.start(t);
  const file = fileWith(t, 'first password');
  await node.admin('PUT', 'users/admin', { password: 'first password', roles: ['admin'] });
  const rotate = (): Promise<unknown> => {
    writeFileSync(file, 'second password');
    return node.admin('PUT', 'users/admin', { password: 'second password' });
  };
  await watchAcross(rotate, [], { CAIRN_URL: urlOf(node), CAIRN_ADMIN_PASSWORD_FILE: file });
  const token = await logInAsAdmin([new URL(urlOf(node))], { timeoutMs: 30_000 }, file);
  const first = await token();
  assert.equal(await token(), first);
  const laterMs = Date.now() + 11.5 * 3_600_000;
  const now = t.mock.method(Date, 'now', () => laterMs);
  const renewed = token();
  now.mock.restore();
  assert.notEqual(await renewed, first);
});

test('a watch survives the rotation of a client certificate, and half a rotation changes nothing', async (t) => {
  const authority = await certificates.makeAuthority(1);
  const own = await certificates.makeNodeCertificate(authority, 'n1', ['127.0.0.1'], 1);
  const ann = await certificates.makeUserCertificate(authority, 'ann', 1);
  const root = await certificates.makeUserCertificate(authority, 'root', 1);
  const [tlsCa, tlsCert, tlsKey] = [fileWith(t, authority.cert), fileWith(t, ann.cert), fileWith(t, ann.key)];
  const flags = (cert: string, key: string): string[] => ['--tls-ca', tlsCa, '--tls-cert', cert, '--tls-key', key];
  const node = await GuardedNode.start(
    t,
    ['--node-id', 'n1', ...flags(fileWith(t, own.cert), fileWith(t, own.key))],
    tlsCa,
  );
  await node.admin('PUT', 'users/ann', { roles: ['admin'] });
  const endpoint = `127.0.0.1:${node.running.clientPort}`;
  const connectAfter = async (file: string, text: string): Promise<void> => {
    const client = new CairnClient({ endpoints: [endpoint], ...clientTls({ tlsCa, tlsCert, tlsKey }) });
    writeFileSync(file, text);
    t.after(() => client.close());
    await client.get('k');
    await client.close();
  };
  const rotate = async (): Promise<void> => {
    await connectAfter(tlsCa, '');
    writeFileSync(tlsCa, authority.cert);
    await connectAfter(tlsCert, root.cert);
    writeFileSync(tlsKey, root.key);
    await node.admin('DELETE', 'users/ann');
  };
  await watchAcross(rotate, ['--endpoints', endpoint, ...flags(tlsCert, tlsKey)]);
});

test('the last token stays in use while its file is empty, and a pipe is read only once', async (t) => {
  const file = fileWith(t, 'first');
  const token = tokenOfFile(file);
  writeFileSync(file, '');
  assert.equal(await currentToken(token), 'first');
  execFileSync('mkfifo', [`${file}.pipe`]);
  spawn('sh', ['-c', 'echo piped > "$0"', `${file}.pipe`]);
  assert.equal(await currentToken(tokenOfFile(`${file}.pipe`)), 'piped');
});

test('a running command does not take the token of a context that has moved to another address', (t) => {
  const folder = temporaryDirectory(t);
  const token = savedToken(terminalWith({ XDG_CONFIG_HOME: folder }), 'c', { url: 'http://a', token: 'first' });
  saveContext(folder, 'http://a', 'second');
  assert.equal(token(), 'second');
  saveContext(folder, 'http://b', 'third');
  assert.equal(token(), 'second');
});

test("an import reads etcd's password again for each login", async (t) => {
  const fromPasswordFile = fileWith(t, 'first');
  const { login } = await readSourceAccess(terminalWith(), { from: 'http://a:1', fromUser: 'root', fromPasswordFile });
  writeFileSync(fromPasswordFile, 'second\n');
  assert.equal(login()?.password, 'second');
});
