import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnClient } from '../../../src/client/index.ts';
import { afterwards, until } from '../../integration/data-directory.ts';
import { GuardedNode } from '../node/guarded-node.ts';

type Call = readonly [method: string, path: string, body?: object];

const FILTERS = [{}, { id: 7 }, { kind: 'rare' }, { kind: 'usual' }, { secret: 1 }];
const DEMANDS = [{}, { index: true }, { index: 'everywhere' }, { index: 'foreign' }];

/** All that a reader of `mine:` can ask, allowed or not. */
function calls(): Call[] {
  const selections = [
    ...FILTERS.flatMap((filter) => DEMANDS.map((demand) => ({ prefix: 'mine:', filter, ...demand }))),
    ...['', 'mine', 'other:'].flatMap((prefix) => [{ prefix }, { prefix, index: 'foreign' }]),
  ];
  const requests = selections.flatMap((selection): Call[] =>
    [false, true].flatMap((explain): Call[] => [
      ['POST', 'query', { ...selection, explain, limit: 2, ...(explain && { sort: ['-id'] }) }],
      ['POST', 'query', { ...selection, explain, limit: 2, sort: ['kind'] }],
      ['POST', 'aggregate', { ...selection, explain, groupBy: ['kind'], compute: { most: { $max: 'id' } } }],
    ]),
  );
  const changes = ['foreign', 'everywhere'].flatMap((name): Call[] => [
    ['GET', `indexes/${name}`],
    ['PUT', `indexes/${name}`, { prefix: 'mine:', fields: ['id'] }],
    ['DELETE', `indexes/${name}`],
  ]);
  return [...requests, ['GET', 'indexes'], ...changes];
}

/** An answer and its cursor name the read timestamp, which is a time. The cursor's checksums cover it. */
function withoutTimestamp(answer: string): string {
  return answer
    .replace(/"cursor":"([^"]+)"/, (_, cursor: string) =>
      Buffer.from(cursor, 'base64url').fill(0, 1, 18).toString('hex'),
    )
    .replace(/\],"revision":\d+/, ']')
    .replace(/"requestId":"[^"]+"/, '');
}

test('a reader of one prefix gets the same bytes, whatever values and indexes other prefixes have', async (t) => {
  const node = await GuardedNode.start(t, ['--memtable-size-mb', '16']);
  await node.admin('PUT', 'roles/reader', { allow: [{ prefix: 'mine:', rights: ['read'] }] });
  await node.admin('PUT', 'users/ann', { roles: ['reader'] });
  const tokenOf = async (user: string): Promise<string> =>
    (await node.admin('POST', 'tokens', { user }))['token'] as string;
  const [ann, root] = [await tokenOf('ann'), await tokenOf('root')];
  const send = async (token: string, [method, path, body]: Call): Promise<string> => {
    const init = {
      method,
      headers: { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json' },
      ...(body && { body: JSON.stringify(body) }),
    };
    const response = await fetch(`http://127.0.0.1:${node.running.httpPort}/api/v1/${path}`, init);
    return `${response.status} ${await response.text()}`;
  };
  const cairn = new CairnClient({ endpoints: [`127.0.0.1:${node.running.clientPort}`], token: root });
  afterwards(t, () => cairn.close());
  const fill = async (prefix: string, valueOf: (i: number) => object): Promise<void> => {
    const results = await cairn.batch(
      Array.from({ length: 400 }, (_, i) => ({ put: `${prefix}${i}`, value: valueOf(i) })),
    );
    for (const { error } of results) assert.ifError(error);
  };
  const createIndex = (name: string, prefix: string, ...fields: string[]): Promise<void> =>
    until(`the index ${name}`, async () =>
      (await send(root, ['PUT', `indexes/${name}`, { prefix, fields }])).includes('"ready"'),
    );
  /** Each query also asks for its second page. */
  const answers = async (): Promise<string[]> => {
    const all: string[] = [];
    for (const call of calls()) {
      const first = await send(ann, call);
      const cursor = /"cursor":"([^"]+)"/.exec(first)?.[1];
      const second = cursor === undefined ? '' : await send(ann, [call[0], call[1], { ...call[2], cursor }]);
      all.push(`${JSON.stringify(call)}: ${withoutTimestamp(first)} ${withoutTimestamp(second)}`);
    }
    return all;
  };

  await fill('mine:', (id) => ({ id, kind: id % 100 === 0 ? 'rare' : 'usual' }));
  await createIndex('own', 'mine:', 'id');
  // Its rows of this user lie among those of others.
  await createIndex('everywhere', '', 'kind');
  const alone = await answers();
  const kinds = [
    /: 200 .*"index":"own"/,
    /: 200 .*"index":"everywhere".*"examined"/,
    /"rejected":\[\{/,
    /suggestedIndex/,
  ];
  for (const kind of [...kinds, /: 403 /, /: 404 /, /: 409 /]) assert.match(alone.join('\n'), kind);

  // Foreign keys lie on both sides. They make the rare kind the usual one, and some are irregular.
  await fill('mine9', () => ({ id: 7, kind: 'rare', secret: 1 }));
  await fill('mine;', (i) => ({ id: 1e9, kind: i % 2 === 0 ? 'rare' : ['rare', 'usual'] }));
  await fill('other:', (id) => ({ id, kind: 'usual', secret: 1 }));
  await createIndex('foreign', 'other:', 'secret');
  await createIndex('neighbour', 'mine;', 'id');
  await fill('a:', () => ({ kind: 'early' }));
  assert.deepEqual(await answers(), alone);
  const switching: Call = ['POST', 'query', { prefix: 'mine:', limit: 2, sort: ['kind'] }];
  assert.match(await send(root, switching), /"abandonedIndex":"everywhere"/);
});
