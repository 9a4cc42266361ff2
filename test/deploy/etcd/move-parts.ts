// The servers between which the tests of an import move data.

import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { Child } from '../../../bench/runner/child.ts';
import { localPort } from '../../../bench/runner/loopback.ts';
import { CAIRN } from '../../cli/built-command.ts';
import { runCli, type Ran } from '../../cli/run-cli.ts';
import { afterwards, temporaryDirectory, TIMEOUT_MS, until } from '../../integration/data-directory.ts';
import { member } from '../../integration/http-call.ts';
import { startServer } from '../../integration/server-process.ts';

export function untilPrinted(child: Child, text: string): Promise<true> {
  return child.line((line) => line.includes(text) || null, TIMEOUT_MS);
}

function startChild(t: TestContext, command: string, words: readonly string[]): Child {
  const child = new Child(command, command, words);
  const kill = (): void => void child.stop('SIGKILL');
  process.once('exit', kill);
  afterwards(t, () => child.stop('SIGKILL').then(() => process.off('exit', kill)));
  return child;
}

export async function startSource(t: TestContext, scheme = 'http', flags: readonly string[] = []) {
  const port = await localPort(2);
  const [url, peerUrl] = [`${scheme}://127.0.0.1:${port}`, `http://127.0.0.1:${port + 1}`];
  const child = startChild(t, 'etcd', [
    ...['--data-dir', temporaryDirectory(t), '--initial-cluster', `default=${peerUrl}`],
    ...['--listen-client-urls', url, '--advertise-client-urls', url],
    ...['--listen-peer-urls', peerUrl, '--initial-advertise-peer-urls', peerUrl],
    ...flags,
  ]);
  await untilPrinted(child, 'ready to serve client requests');
  return { url, port, child };
}

export async function startTarget(t: TestContext, flags: readonly string[] = []) {
  const server = await startServer(temporaryDirectory(t), ['--partitions', '2', '--etcd-port', '0', ...flags]);
  afterwards(t, () => server.stop('SIGKILL'));
  const lineOf = (message: string): string | undefined => server.lines.find((line) => line.includes(message));
  await until('the node is ready', () => lineOf('"msg":"ready"') !== undefined);
  const address = ['--url', `http://127.0.0.1:${server.httpPort}`];
  const run = (words: readonly string[], input = ''): Promise<Ran> => runCli([...words, ...address], input);
  return {
    server,
    url: member(lineOf('"msg":"listening"')!, 'etcd') as string,
    run,
    spawn: (words: readonly string[]): Child => startChild(t, process.execPath, [CAIRN, ...words, ...address]),
    cairn: async (...words: string[]): Promise<Ran> => {
      const ran = await run(words);
      assert.equal(ran.code, 0, ran.err);
      return ran;
    },
  };
}
