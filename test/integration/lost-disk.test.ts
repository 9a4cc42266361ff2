import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Loopback } from '../../bench/runner/loopback.ts';
import { runCli } from '../cli/run-cli.ts';
import { CertificateFolder } from './certificate-folder.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';
import { startInProcess } from './node-in-process.ts';
import { startServer, type FailedStartError, type ServerProcess } from './server-process.ts';

test('with TLS and users, the first node stops after the loss of its disk, and its steps let it join again', async (t) => {
  const folder = temporaryDirectory(t);
  const loopback = await Loopback.claim();
  const { host } = loopback;
  const firstPort = await loopback.port(3);
  const certificates = await CertificateFolder.make(t, host);
  const passwordFile = join(folder, 'password');
  writeFileSync(passwordFile, 'correct horse');
  const start = async (number: number, ...flags: string[]): Promise<ServerProcess> => {
    const name = `n${number}`;
    const place = ['--node-id', name, '--peer-port', String(firstPort + number - 1)];
    const environment = { ...certificates.of(name), CAIRN_ADMIN_PASSWORD_FILE: passwordFile };
    const server = await startServer(join(folder, name), [...place, ...flags], environment, host);
    afterwards(t, () => server.stop('SIGKILL'));
    return server;
  };
  const cairn = ({ httpPort }: ServerProcess, ...words: string[]): ReturnType<typeof runCli> =>
    runCli([...words, '--tls-ca', certificates.file('ca.crt')], '', {
      CAIRN_URL: `https://${host}:${httpPort}`,
      CAIRN_ADMIN_PASSWORD_FILE: passwordFile,
    });
  /** On a busy machine, the call may arrive only after the ports have opened. */
  const failedStart = (): Promise<string> =>
    start(1).then(
      async ({ exited, lines }) => `exit ${await exited}: ${lines.join('\n')}`,
      ({ message }: FailedStartError) => message,
    );

  const first = await start(1);
  await until('a key is stored', async () => (await cairn(first, 'put', 'old', '1')).code === 0);
  const seed = ['--join', `${host}:${firstPort}`];
  const [second] = await Promise.all([start(2, ...seed), start(3, ...seed)]);
  await until('all nodes vote', async () => (await cairn(second, 'node', 'lead', 'n3', '0')).code === 0);
  await first.stop('SIGTERM');
  rmSync(join(folder, 'n1'), { recursive: true });

  const refusal = await failedStart();
  assert.match(refusal, /^exit 1: .*has lost its disk.*`cairn node remove n1`/s);
  const removal = await cairn(second, 'node', 'remove', 'n1');
  assert.equal(removal.code, 0, removal.err);
  assert.match(await failedStart(), /has lost its disk/);

  if (refusal.includes('empty')) rmSync(join(folder, 'n1'), { recursive: true });
  const joined = await start(1, '--join', /--join ([\d.:]+\d)/.exec(refusal)![1]!);
  await until('n1 has the key', async () => (await cairn(joined, 'get', 'old', '-o', 'raw')).out === '1\n');
});

test('the command refuses endpoints of different clusters', async (t) => {
  const nodes = await Promise.all([1, 2].map(() => startInProcess(temporaryDirectory(t), [])));
  afterwards(t, () => Promise.all(nodes.map((node) => node.stop())));
  const endpoints = nodes.map(({ clientPort }) => `127.0.0.1:${clientPort}`).join();
  // On a busy machine, the second endpoint may respond too late to be compared.
  await until('the command refuses', async () => {
    const { code, err } = await runCli(['get', 'a', '--endpoints', endpoints]);
    return code === 2 && err.includes('belong to different clusters') && !err.includes('Is a node running');
  });
});
