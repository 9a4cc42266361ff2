import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { Loopback } from '../../bench/runner/loopback.ts';
import type { RunningNode } from '../../src/main.ts';
import { readPasswordFile } from '../../src/platform/secrets/password-file.ts';
import { runCli } from '../cli/run-cli.ts';
import { CertificateFolder } from './certificate-folder.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';
import { refusal, startInProcess } from './node-in-process.ts';

const PASSWORD = 'correct horse';

function fileWith(t: TestContext, content: string | Buffer): string {
  const file = join(temporaryDirectory(t), 'password');
  writeFileSync(file, content);
  return file;
}

test('three nodes with one certificate and --admin-password-file', async (t) => {
  const folder = temporaryDirectory(t);
  const loopback = await Loopback.claim();
  const { host } = loopback;
  const firstPort = await loopback.port(7);
  const certificates = await CertificateFolder.make(t, `nodes.cairn.invalid,${host}`, ['all']);
  const trust = ['--tls-ca', certificates.file('ca.crt')];
  const [original, other] = [fileWith(t, `${PASSWORD}\n`), fileWith(t, 'another password')];
  const numbers = [0, 1, 2];
  const nodes: RunningNode[] = [];
  const start = async (i: number, passwordFile: string): Promise<void> => {
    const node = await startInProcess(join(folder, `n${i}`), [
      ...['--node-id', `n${i}`, '--host', host, '--management-host', host, '--partitions', '1'],
      // Nodes that stop together find no successor for their leaders.
      ...['--shutdown-timeout', '500ms'],
      ...['--peer-port', String(firstPort + i), '--client-port', String(firstPort + 3 + i)],
      ...['--discover', numbers.map((n) => `n${n}=${host}:${firstPort + n}`).join()],
      ...['--tls-cert', certificates.file('node-all.crt'), '--tls-key', certificates.file('node-all.key'), ...trust],
      ...['--admin-password-file', passwordFile, '--audit-log', join(folder, `audit-${i}`)],
    ]);
    nodes.push(node);
    await until(`n${i} is ready`, () => node.isReady);
  };
  const stopAll = async (): Promise<void> => void (await Promise.all(nodes.splice(0).map((node) => node.stop())));
  afterwards(t, stopAll);
  const url = (): string => `https://${host}:${nodes[0]!.httpPort}`;
  const cairn = (words: readonly string[], variables = {}, input = ''): ReturnType<typeof runCli> =>
    runCli([...words, ...trust], input, { CAIRN_URL: url(), CAIRN_ADMIN_PASSWORD_FILE: original, ...variables });
  const assertLogin = async (variables = {}): Promise<void> => {
    const { out, err } = await cairn(['user', 'list'], variables);
    assert.match(out, /admin/, err);
  };
  await Promise.all(numbers.map((i) => start(i, original)));

  await t.test('a command logs in as soon as the nodes are ready', () => assertLogin());

  await t.test('the login skips a node of CAIRN_URL that is down', () =>
    assertLogin({ CAIRN_URL: `https://${host}:${firstPort + 6},${url()}` }),
  );

  await t.test('the password is not sent to --url', async () => {
    const { code, err } = await cairn(['user', 'list', '--url', url()]);
    assert.notEqual(code, 0);
    assert.match(err, /token/);
  });

  await t.test('an outdated file hinders neither an explicit login nor its token', async () => {
    const outdated = { CAIRN_ADMIN_PASSWORD_FILE: other };
    const { code, out, err } = await cairn(['auth', 'login', '--user', 'admin'], outdated, PASSWORD);
    assert.equal(code, 0, err);
    await assertLogin({ ...outdated, CAIRN_TOKEN: out.trim() });
  });

  await t.test('a restart with another file does not reset the password', async () => {
    await stopAll();
    await Promise.all(numbers.map((i) => start(i, other)));
    await assertLogin();
    const { err } = await cairn(['user', 'list'], { CAIRN_ADMIN_PASSWORD_FILE: other });
    assert.match(err, /store the current password of admin there/);
  });

  await t.test('the audit logs have the creation, and no password', async () => {
    await stopAll();
    const log = numbers.map((i) => readFileSync(join(folder, `audit-${i}`), 'utf8')).join('');
    assert.match(log, /"first administrator made","name":"admin".*"requestId":"admin-password-file"/);
    assert.doesNotMatch(log, /administrator reset|correct horse|argon2/);
  });
});

test('a node is not ready before its administrator exists', async (t) => {
  const flags = ['--partitions', '1', '--admin-password-file', fileWith(t, PASSWORD)];
  const node = await startInProcess(temporaryDirectory(t), flags);
  afterwards(t, () => node.stop());
  await until('the node is ready', () => node.isReady);
  const url = `http://127.0.0.1:${node.httpPort}`;
  const { code, err } = await runCli(['auth', 'login', '--user', 'admin', '--url', url], PASSWORD);
  assert.equal(code, 0, err);
});

test('a bad password file stops the start, and its content is not shown', async (t) => {
  const directory = temporaryDirectory(t);
  for (const [file, expected] of [
    [join(directory, 'absent'), /can't read/],
    [directory, /can't read/],
    [fileWith(t, '\n'), /found nothing/],
    [fileWith(t, `admin\n${PASSWORD}\n`), /found several lines/],
    [fileWith(t, 'horse'), /expected 8 to \d+ characters, found 5/],
    [fileWith(t, Buffer.from('horse d\xe9j\xe0 vu', 'latin1')), /Save the file as UTF-8/],
  ] as const) {
    const message = await refusal(directory, ['--admin-password-file', file]);
    assert.match(message, /^--admin-password-file: /);
    assert.match(message, expected);
    assert.doesNotMatch(message, /horse/);
  }
});

test('byte order marks and line ends are not part of the password', (t) => {
  const windows = `\ufeff${PASSWORD}\r\n`;
  for (const content of [PASSWORD, windows, Buffer.from(windows, 'utf16le')]) {
    assert.equal(readPasswordFile(fileWith(t, content), 'option'), PASSWORD);
  }
});

test('on loopback, --admin-password-file turns authentication on, until an administrator turns it off', async (t) => {
  const [directory, file] = [temporaryDirectory(t), fileWith(t, PASSWORD)];
  const start = (): Promise<RunningNode> =>
    startInProcess(directory, ['--partitions', '1', '--admin-password-file', file]);
  let node = await start();
  afterwards(t, () => node.stop());
  const url = (): string => `http://127.0.0.1:${node.httpPort}`;
  const anonymousStatus = async (): Promise<number> => (await fetch(`${url()}/api/v1/kv/a`)).status;
  await until('the node is ready', async () => {
    assert.notEqual(await anonymousStatus(), 404);
    return node.isReady;
  });
  assert.equal(await anonymousStatus(), 401);
  const { code, err } = await runCli(['auth', 'disable'], '', { CAIRN_URL: url(), CAIRN_ADMIN_PASSWORD_FILE: file });
  assert.equal(code, 0, err);
  await node.stop();
  node = await start();
  await until('the node is ready', () => node.isReady);
  assert.equal(await anonymousStatus(), 404);
});
