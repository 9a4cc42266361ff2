import { shellWord } from '../../../../encoding/text/shell-word.ts';
import * as calls from '../../../../client/management/calls.ts';
import { callManagement } from '../../../connect/call-management.ts';
import { readToken } from '../../../connect/token-option.ts';
import { HOST } from './addresses.ts';
import type { Home } from './home.ts';
import type { PlaygroundNode } from './playground.ts';
import type { Administrator } from './secure.ts';

const TIMEOUT_MS = 30_000;

/** All nodes must be ready. */
export async function enableEtcd({ ports }: Home, administrator: Administrator | null): Promise<void> {
  const port = { management: `${HOST}:${ports[0]!.management}`, timeoutMs: TIMEOUT_MS };
  const login = administrator && { tlsCa: administrator.caFile, token: readToken(administrator.tokenFile, 'a token') };
  await callManagement({ ...port, ...login }, calls.enableEtcd);
}

/** Commands to try, or none if the nodes have no etcd port. */
export function etcdExamples(nodes: readonly PlaygroundNode[], administrator: Administrator | null): string[] {
  if (nodes[0]!.etcd === undefined) return [];
  const words = ['etcdctl', '--endpoints', nodes.map(({ etcd }) => etcd).join(',')];
  if (administrator !== null) {
    const { caFile, certFile, keyFile } = administrator;
    words.push('--cacert', caFile, '--cert', certFile, '--key', keyFile);
  }
  return [`${words.map(shellWord).join(' ')} put /greeting hello`];
}
