import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { test, type TestContext } from 'node:test';
import { localPort } from '../../../../bench/runner/loopback.ts';
import { run } from '../../../../src/cli/program.ts';
import { schemaTypes, typeName } from '../../../../src/cli/commands/data/schema-types.ts';
import { startFixture } from '../../../server/api/http/http-fixture.ts';
import { temporaryDirectory } from '../../../integration/data-directory.ts';
import { runCli, type Ran } from '../../run-cli.ts';

interface Node {
  readonly put: (key: string, value: unknown) => Promise<number>;
  readonly cairn: (commandLine: readonly string[], input?: string) => Promise<Ran>;
}

async function node(t: TestContext): Promise<Node> {
  const { port, put } = await startFixture(t);
  const cairn: Node['cairn'] = (commandLine, input) => {
    const given = commandLine.includes('--http') ? [] : ['--http', `127.0.0.1:${port}`];
    return runCli(['schema', ...commandLine, ...given], input);
  };
  return { put, cairn };
}

const USER = '{"type":"object","required":["name"],"properties":{"name":{"type":"string"}},"requried":[]}';

test('a schema is checked, set, shown and deleted', async (t) => {
  const { cairn, put } = await node(t);
  const file = join(temporaryDirectory(t), 'user.json');
  writeFileSync(file, USER);
  await put('user:1', { name: 'Ann' });
  await put('user:2', { name: 5 });
  const checked = await cairn(['check', 'user:', file]);
  assert.deepEqual([checked.code, checked.out], [1, 'user:2\t/name\texpected a string, found 5\n']);
  assert.equal(checked.err, 'this schema keyword is not checked: /requried\n1 of 2 values do not fit\n');
  const set = await cairn(['set', 'user:', '--warn'], USER);
  assert.deepEqual([set.code, set.out], [0, 'PREFIX  VERSION  MODE\nuser:   1        warn\n']);
  assert.equal(set.err, 'this schema keyword is not checked: /requried\n');
  assert.equal((await cairn(['get', '-o', 'raw'])).out, `user:\t1\twarn\t${USER}\n`);
  const shown = (await cairn(['get', 'user:'])).out;
  assert.deepEqual(JSON.parse(shown), JSON.parse(USER));
  assert.equal((await cairn(['set', 'user:'], shown)).code, 0, 'what is shown can be set');
  assert.equal((await cairn(['types', 'user:'])).out, 'export type User = {\n  name: string;\n};\n');
  assert.equal((await cairn(['del', 'user:'])).code, 0);
  for (const command of ['del', 'get', 'types']) assert.equal((await cairn([command, 'user:'])).code, 3, command);
});

test('a schema that is typed: the command says that it reads the terminal', async (t) => {
  const { port } = await startFixture(t);
  const stdin = Object.assign(Readable.from([Buffer.from(USER)]), { isTTY: true });
  const stderr = new PassThrough();
  const terminal = { stdin, stderr, stdout: new PassThrough(), environment: {} };
  assert.equal(await run(['schema', 'set', 'user:', '--http', `127.0.0.1:${port}`], terminal), 0);
  assert.match(String(stderr.read()), /^reading JSON from this terminal; Ctrl-D ends the input\n/);
});

test('a wrong schema and a wrong address are told in one line', async (t) => {
  const { cairn } = await node(t);
  const wrong = await cairn(['set', 'a'], '{"minimum":"1"}');
  assert.deepEqual([wrong.code, wrong.err], [2, 'error: /minimum: expected a number, found "1"\n']);
  assert.deepEqual((await cairn(['set', ''], '{}')).code, 2);
  const address = `127.0.0.1:${await localPort()}`;
  const nowhere = await cairn(['get', '--http', address]);
  assert.deepEqual(
    [nowhere.code, nowhere.err],
    [6, `error: ${address}: nothing is listening there; name the HTTP port of a node with --http or CAIRN_HTTP\n`],
  );
  assert.match((await cairn(['get', '--http', 'a b'])).err, /expected host:port of an HTTP port, found "a b"/);
});

test('types say as much of a schema as TypeScript can', () => {
  const schema = {
    title: 'An order */',
    properties: {
      id: { type: ['string', 'null'] },
      'line-items': { type: 'array', items: { $ref: '#/$defs/line item' } },
      state: { enum: ['open', 'paid', 3] },
      parent: { $ref: '#' },
      pair: { prefixItems: [{ type: 'number' }], items: { type: 'string' } },
      extra: { type: 'object', additionalProperties: { anyOf: [{ type: 'string' }, { type: 'boolean' }] } },
      both: { allOf: [{ $ref: '#/$defs/line item' }, { required: ['tax'] }] },
      none: false,
      any: {},
    },
    required: ['id'],
    $defs: { 'line item': { type: 'object', properties: { price: { type: 'number', description: 'in euros' } } } },
  };
  assert.equal(
    schemaTypes(schema, 'Order'),
    `/** An order * / */
export type Order = {
  id: string | null;
  "line-items"?: LineItem[];
  state?: "open" | "paid" | 3;
  parent?: Order;
  pair?: [number?, ...string[]];
  extra?: Record<string, string | boolean>;
  both?: LineItem & {
    tax: unknown;
  };
  none?: never;
  any?: unknown;
};

export type LineItem = {
  /** in euros */
  price?: number;
};
`,
  );
  assert.equal(schemaTypes(true, 'Any'), 'export type Any = unknown;\n');
  assert.deepEqual(['user-profile:', 'app/42/', ':'].map(typeName), ['UserProfile', 'App42', 'Value']);
});
