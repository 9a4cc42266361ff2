import type { TestContext } from 'node:test';
import { afterwards, temporaryDirectory } from '../../integration/data-directory.ts';
import { member } from '../../integration/http-call.ts';
import { startServer } from '../../integration/server-process.ts';
import { enableKeyspace } from '../../server/api/etcd/etcd-node.ts';

/** Runs one node with an enabled keyspace until the test ends. Resolves with the URL of its etcd port. */
export async function startKeyspace(t: TestContext): Promise<string> {
  const server = await startServer(temporaryDirectory(t), ['--partitions', '1', '--etcd-port', '0']);
  afterwards(t, () => server.stop('SIGKILL'));
  await enableKeyspace(`http://${server.host}:${server.managementPort}`);
  const announcement = server.lines.find((line) => line.includes('"msg":"listening"'))!;
  return member(announcement, 'etcd') as string;
}
