// Runs the commands of the guide to plugins, and the files of docs/examples/, on real nodes.
import assert from 'node:assert/strict';
import { execFile, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import { join } from 'node:path';
import test, { type TestContext } from 'node:test';
import { isDeepStrictEqual, promisify } from 'node:util';
import type { PluginsJson } from '../../src/base/plugin-json.ts';
import { CairnClient } from '../../src/client/index.ts';
import { CAIRN } from '../cli/built-command.ts';
import { runCli } from '../cli/run-cli.ts';
import { afterwards, inParallel, temporaryDirectory, until } from '../integration/data-directory.ts';
import { startServer, type ServerProcess } from '../integration/server-process.ts';
import { projectRoot } from '../tidy/source-tree.ts';
import { read } from './pages.ts';

const GUIDE = read('docs/guides/plugins.md');
const NO_CURL = spawnSync('curl', ['--version']).status === 0 ? false : 'curl is not installed';

interface Step {
  readonly command: string;
  readonly output: string;
}

/** The code blocks in one language, from a heading to the next one. */
function blocksOf(heading: string, language: string): string[] {
  const section = GUIDE.split(/^#+ /m).find((text) => text.startsWith(`${heading}\n`));
  const found = section?.matchAll(new RegExp(`\`\`\`${language}\\n(.*?)\`\`\``, 'gs')) ?? [];
  const blocks = Array.from(found, ([, text]) => text!);
  assert.ok(blocks.length > 0, `expected ${language} below "${heading}"`);
  return blocks;
}

function stepsOf(heading: string): Step[] {
  const [, ...steps] = blocksOf(heading, 'console').join('').replaceAll('\\\n', '').split(/^\$ /m);
  return steps.map((step) => {
    const [command, ...lines] = step.split('\n');
    return { command: command!, output: shapeOf(lines.join('\n')) };
  });
}

function shapeOf(output: string): string {
  return output.replace(/"requestId":"[^"]+"/, 'requestId').trim();
}

/** A node and a folder, in which a reader of the guide types commands. */
class Reader {
  readonly node: ServerProcess;
  readonly environment: Record<string, string>;
  readonly #folder: string;

  private constructor(folder: string, node: ServerProcess) {
    this.#folder = folder;
    this.node = node;
    this.environment = {
      CAIRN_ENDPOINTS: `${node.host}:${node.clientPort}`,
      CAIRN_HTTP: `${node.host}:${node.httpPort}`,
      CAIRN_MANAGEMENT: `${node.host}:${node.managementPort}`,
    };
  }

  static async start(t: TestContext, folder: string, flags: readonly string[], token = ''): Promise<Reader> {
    const node = await startServer(join(folder, 'data'), ['--partitions', '4', ...flags]);
    afterwards(t, () => node.stop('SIGTERM'));
    const reader = new Reader(folder, node);
    reader.environment['CAIRN_TOKEN'] = token;
    const readyz = `http://${node.host}:${node.managementPort}/readyz`;
    await until('the node is ready', async () => (await fetch(readyz)).status === 200);
    await until('the plugins run', async () => {
      const { items } = JSON.parse(await reader.cairn('plugin list --json')) as PluginsJson;
      return items.every(({ state }) => state === 'running');
    });
    return reader;
  }

  async type(command: string): Promise<string> {
    const programs = 'cairn() { "$NODE" "$COMMAND" "$@"; }; curl() { command curl --disable -sS "$@"; }';
    const line = command.replace('http://localhost:8080', this.node.url);
    const env = { PATH: process.env['PATH'], NODE: process.execPath, COMMAND: CAIRN, ...this.environment };
    const { stdout } = await promisify(execFile)('sh', ['-c', `${programs}; ${line}`], { cwd: this.#folder, env });
    return shapeOf(stdout);
  }

  async follow(steps: readonly Step[]): Promise<void> {
    for (const { command, output } of steps) assert.equal(await this.type(command), output, command);
  }

  /** Runs a command for the management port in this process, where only a flag names that port. */
  async cairn(words: string, input = ''): Promise<string> {
    const { code, out, err } = await runCli(
      [...words.split(' '), '--management', this.environment['CAIRN_MANAGEMENT']!],
      input,
      this.environment,
    );
    assert.equal(code, 0, err);
    return out.trim();
  }

  async call(path: string, body?: unknown, token?: string): Promise<{ status: number; json: Record<string, unknown> }> {
    const response = await fetch(`${this.node.url}/api/v1/${path}`, {
      headers: { 'Content-Type': 'application/json', ...(token && { Authorization: `Bearer ${token}` }) },
      ...(body !== undefined && { method: 'POST', body: JSON.stringify(body) }),
    });
    return { status: response.status, json: (await response.json()) as Record<string, unknown> };
  }
}

test('the first steps lead from an empty file to a route', { skip: NO_CURL }, async (t) => {
  const folder = temporaryDirectory(t);
  fs.writeFileSync(join(folder, 'hello.mjs'), blocksOf('A first route', 'js')[0]!);
  const [serve, ...steps] = stepsOf('A first route');
  const flags = serve!.command.split(' ').map((word) => word.replace('./', `${folder}/`));
  assert.deepEqual(flags.splice(0, 2), ['cairn', 'serve']);
  await (await Reader.start(t, folder, flags)).follow(steps);
});

// The steps share one node, and each begins with what those before it have made.
test('the two examples', { skip: NO_CURL }, async (t) => {
  const folder = temporaryDirectory(t);
  const examples = join(projectRoot(), 'docs/examples');
  const config = blocksOf('Configuration', 'yaml')[0]!.replaceAll('module: ./', `module: ${examples}/`);
  const start = (text: string, token?: string): Promise<Reader> => {
    fs.writeFileSync(join(folder, 'cairn.yaml'), text);
    return Reader.start(t, folder, ['--config', join(folder, 'cairn.yaml')], token);
  };
  let reader = await start(config);
  const cairn = new CairnClient({ endpoints: [reader.environment['CAIRN_ENDPOINTS']!] });
  afterwards(t, () => cairn.close());
  const valuesOf = async (prefix: string): Promise<Record<string, number>> => {
    const values: Record<string, number> = {};
    for await (const { key, value } of cairn.range<number>({ prefix })) values[key.slice(prefix.length)] = value;
    return values;
  };
  const untilTotals = (expected: Record<string, number>): Promise<void> =>
    until(`the totals are ${JSON.stringify(expected)}`, async () =>
      isDeepStrictEqual(await valuesOf('total:'), expected),
    );

  await t.test('a transfer answers as the guide shows', () => reader.follow(stepsOf('Example: a transfer')));

  await t.test('a transfer refuses bad input, and changes nothing', async () => {
    const good = { from: 'account:ann', to: 'account:bob', amount: 1 };
    const amounts = [0, -1, 0.5, '1', null, 1e300].map((amount) => ({ ...good, amount }));
    const keys = ['account:ann', 'order:1', 7, 'account:\ud800'].map((to) => ({ ...good, to }));
    for (const body of [null, [], 'text', ...amounts, ...keys]) {
      const { status, json } = await reader.call('plugins/bank/transfer', body);
      assert.deepEqual([status, json['code']], [400, 'invalid_transfer'], JSON.stringify(body));
    }
    assert.equal((await reader.call('plugins/bank/transfer', { ...good, to: 'account:eve' })).status, 404);
    assert.deepEqual(await valuesOf('account:'), { ann: 70, bob: 30 });
  });

  await t.test('concurrent transfers keep the total, and each counts once', async () => {
    const balances = [20, 20, 20, 20];
    await cairn.batch(balances.map((value, i) => ({ put: `account:n${i}`, value })));
    const statuses = new Set<number>();
    await inParallel(60, 16, async (i) => {
      const [from, to] = [i % 4, (i + 1 + (i % 3)) % 4];
      const amount = i % 20 === 19 ? 81 : 1 + (i % 17);
      const body = { from: `account:n${from}`, to: `account:n${to}`, amount };
      const { status } = await reader.call('plugins/bank/transfer', body);
      statuses.add(status);
      if (status === 200) [balances[from], balances[to]] = [balances[from]! - amount, balances[to]! + amount];
      const [a, b, c, d] = Object.values(await valuesOf('account:n'));
      assert.ok(a! + b! + c! + d! === 80 && Math.min(a!, b!, c!, d!) >= 0, `found ${[a, b, c, d].join()}`);
    });
    assert.deepEqual(statuses, new Set([200, 422]));
    assert.deepEqual(Object.values(await valuesOf('account:n')), balances);
  });

  await t.test('the view answers as the guide shows', async () => {
    const steps = stepsOf('Example: a view');
    await reader.follow(steps.slice(0, -1));
    await untilTotals({ ann: 1750 });
    await reader.follow(steps.slice(-1));
  });

  await t.test('the view follows changes and deletions, and passes over what is no order', async () => {
    const junk = [null, 7, { customer: 7, cents: 1 }, { customer: 'x'.repeat(5000), cents: 1 }, new Uint8Array(3)];
    await cairn.batch(junk.map((value, i) => ({ put: `order:junk${i}`, value })));
    await cairn.put(`order:${'x'.repeat(4090)}`, { customer: 'ann', cents: 1 });
    await cairn.put('order:1', { customer: 'bob', cents: 1000 });
    await cairn.put('order:3', { customer: 'bob', cents: 30 });
    await untilTotals({ ann: 500, bob: 1030 });
    await cairn.delete('order:2');
    await cairn.put('order:3', { customer: 'bob', cents: 40 });
    await untilTotals({ bob: 1040 });
  });

  await t.test('after a reset the view drops a deleted order, and counts no other twice', async () => {
    // This is what the view has after it has missed the deletion of an order.
    await cairn.batch([
      { put: 'counted:order:gone', value: { customer: 'eve', cents: 9 } },
      { put: 'total:eve', value: 9 },
    ]);
    await until('there is a checkpoint', async () => (await cairn.get('triggers/totals/orders')) !== null);
    await cairn.delete('triggers/totals/orders');
    await untilTotals({ bob: 1040 });
    // This change comes behind the repeated state.
    await cairn.put('order:4', { customer: 'cy', cents: 4 });
    await untilTotals({ bob: 1040, cy: 4 });
  });

  await t.test('the roles of the guide allow each user its own work, and no more', async () => {
    await reader.cairn(`init --user admin --data-dir ${join(folder, 'data')} --password-file -`, 'battery staple');
    const admin = String(
      (await reader.call('auth/login', { user: 'admin', password: 'battery staple' })).json['token'],
    );
    reader.environment['CAIRN_TOKEN'] = admin;
    for (const { command } of stepsOf('Rights')) await reader.type(command);
    const [tom, ada] = [await reader.cairn('token create --user tom'), await reader.cairn('token create --user ada')];
    await reader.cairn('auth enable');
    await reader.node.stop('SIGTERM');
    reader = await start(config.replace('# token-file: ./', `token-file: ${folder}/`), admin);

    const transfer = { from: 'account:ann', to: 'account:bob', amount: 1 };
    assert.deepEqual((await reader.call('plugins/bank/transfer', transfer, tom)).json, { balance: 69 });
    // Without its checkpoint the trigger reads the state too, and so needs all its rights.
    const operations = [
      { op: 'delete', key: 'triggers/totals/orders' },
      { op: 'put', key: 'order:5', value: { customer: 'dee', cents: 5 } },
    ];
    assert.equal((await reader.call('kv/txn', { success: operations }, admin)).status, 200);
    await until('the trigger works with its token', async () => {
      return (await reader.call('plugins/totals/customers/dee', undefined, ada)).json['cents'] === 5;
    });
    await until('it stores a checkpoint', async () => {
      return (await reader.call('kv/triggers%2Ftotals%2Forders', undefined, admin)).status === 200;
    });
    const refused = await Promise.all([
      reader.call('plugins/bank/transfer', transfer),
      reader.call('plugins/bank/transfer', transfer, ada),
      reader.call('plugins/totals/customers/dee', undefined, tom),
      reader.call('kv/total:dee', undefined, ada),
    ]);
    assert.deepEqual(
      refused.map(({ status }) => status),
      [401, 403, 403, 403],
    );
  });
});
