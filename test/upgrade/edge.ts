// From version 12 on, a fixture also has the data directory of an edge: its role, its mark, the
// rights that it has copied, and rows with the revisions of another cluster.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { join } from 'node:path';
import { until } from '../integration/data-directory.ts';
import { hasFeature, TODAY, type Build } from './builds.ts';
import { Nodes } from './nodes.ts';
import { LATER, storedOf, type State } from './stored-state.ts';
import { UPGRADE_DATA } from './upgrade-data.ts';

const PREFIX = 'table:';

/** Leaves an edge of `source` killed, in `edge/` beside its directory. It has all that was written before. */
export async function writeEdge(source: Nodes, build: Build): Promise<void> {
  await withEdge(source, build, source.token, async (edge) => {
    // A linearizable read waits for the mark.
    await edge.ask('http', 'GET', `/kv/${PREFIX}object`);
  });
}

/** The edge shows its keys while the source refuses it, and follows again with a valid token. */
export async function checkEdge(source: Nodes, state: State): Promise<void> {
  await withEdge(source, TODAY, 'a.wrong.token', async (edge, tokenFile) => {
    const found: Record<string, State[string]> = {};
    for await (const item of edge.client(TODAY).rangeRaw({ prefix: PREFIX, consistency: 'stale' })) {
      found[Buffer.from(item.keyBytes).toString('latin1')] = storedOf(item);
    }
    assert.deepEqual(found, Object.fromEntries(Object.entries(state).filter(([key]) => key.startsWith(PREFIX))));
    fs.writeFileSync(tokenFile, source.token);
    const path = `/kv/${PREFIX}${LATER}edge`;
    await source.ask('http', 'PUT', path, { body: { value: 1 } });
    await until(
      'the edge follows',
      async () => (await edge.call('http', 'GET', `${path}?consistency=stale`)).status === 200,
    );
  });
}

export function hasEdge(folder: string): boolean {
  return fs.existsSync(join(folder, 'edge'));
}

async function withEdge(
  source: Nodes,
  build: Build,
  token: string,
  use: (edge: Nodes, tokenFile: string) => Promise<void>,
): Promise<void> {
  const edge = await Nodes.claim(join(source.folder, 'edge'), ['n1']);
  const tokenFile = join(edge.folder, 'token');
  fs.mkdirSync(edge.folder, { recursive: true });
  fs.writeFileSync(tokenFile, token, { mode: 0o600 });
  edge.token = source.token;
  edge.clockShiftMs = source.clockShiftMs;
  edge.flags = ['--mirror-from', source.endpoints.join(), '--mirror-token-file', tokenFile, '--mirror-prefix', PREFIX];
  // A new edge of an encrypted source stores plain data only on request.
  if (hasFeature(build, 'plain-edges-on-request') && !fs.existsSync(edge.directory('n1'))) {
    const keyFile = join(edge.folder, 'keys');
    fs.writeFileSync(keyFile, 'plain\n', { mode: 0o600 });
    edge.flags = [...edge.flags, '--encryption-key-file', keyFile];
  }
  try {
    await edge.start(build, ['n1'], build === TODAY ? UPGRADE_DATA : []);
    await use(edge, tokenFile);
  } finally {
    await edge.close();
  }
}
