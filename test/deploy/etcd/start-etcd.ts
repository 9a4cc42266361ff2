import type { TestContext } from 'node:test';
import { localPort } from '../../../bench/runner/loopback.ts';
import { temporaryDirectory } from '../../integration/data-directory.ts';
import { startTool } from '../tool.ts';

/** Runs a real etcd until the test ends, and resolves with its URL. */
export async function startEtcd(t: TestContext): Promise<string> {
  const port = await localPort(2);
  const [url, peerUrl] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${port + 1}`];
  const flags = [
    ...['--data-dir', temporaryDirectory(t), '--initial-cluster', `default=${peerUrl}`],
    ...['--listen-client-urls', url, '--advertise-client-urls', url],
    ...['--listen-peer-urls', peerUrl, '--initial-advertise-peer-urls', peerUrl],
  ];
  await startTool(t, 'etcd', flags, async () => (await fetch(`${url}/health`)).ok);
  return url;
}
