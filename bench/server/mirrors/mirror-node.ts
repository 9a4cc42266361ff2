import { setTimeout as sleep } from 'node:timers/promises';
import { startCairn, type CairnNode } from '../../runner/cairn-node.ts';
import { post } from '../../runner/data-set.ts';

const REACH_LIMIT_MS = 120_000;
const POLL_MS = 10;

export function endpointOf({ clientPort }: CairnNode): string {
  return `127.0.0.1:${clientPort}`;
}

/** Resolves when the mirror is ready, so it has its first copy. */
export function startMirror(folder: string, source: string, ...flags: readonly string[]): Promise<CairnNode> {
  return startCairn(folder, [`--mirror-from=${source}`, ...flags]);
}

/** Writes a key at the source, and resolves when each mirror serves it, and so everything before it. */
export async function catchUp(source: CairnNode, mirrors: readonly CairnNode[], key: string): Promise<void> {
  const answer = await post(`${source.httpUrl}/api/v1/kv/txn`, { success: [{ op: 'put', key, value: 0 }] });
  const { revision } = JSON.parse(answer) as { revision: number };
  const endMs = performance.now() + REACH_LIMIT_MS;
  for (const { httpUrl } of mirrors) {
    for (;;) {
      const read = await fetch(`${httpUrl}/api/v1/kv/${key}?consistency=stale&minRevision=${revision}`);
      const text = await read.text();
      if (read.ok) break;
      if (read.status < 500 || performance.now() > endMs) {
        throw new Error(`expected a mirror to reach revision ${revision}, found ${read.status}: ${text}`);
      }
      await sleep(POLL_MS);
    }
  }
}

export async function stopNodes(...nodes: readonly CairnNode[]): Promise<void> {
  await Promise.all(nodes.map(({ child }) => child.stop('SIGKILL')));
}
