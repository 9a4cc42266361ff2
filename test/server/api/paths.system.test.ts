// One table of paths runs against every call that takes a path. Each path selects the same, or gets the same refusal.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { missingIndexes } from '../../../src/cli/commands/backup/restore-settings.ts';
import { CairnClient, type Filter } from '../../../src/client/index.ts';
import { FeatureReader } from '../../../src/plugins/models/predict/features.ts';
import { mappedInputs } from '../../../src/plugins/models/push.ts';
import { Definition } from '../../../src/plugins/runtime/triggers/definition.ts';
import { runCli } from '../../cli/run-cli.ts';
import { afterwards, SMALL, temporaryDirectory, until } from '../../integration/data-directory.ts';
import { startInProcess } from '../../integration/node-in-process.ts';
import { startReceiver } from './webhook-receiver.ts';

/** A path, a value that has `n` at this path, and its projection if that is not the value without `other`. */
type Valid = readonly [path: string, value: (n: number) => object, projected?: (n: number) => object];

const named = (name: string, path = name): Valid => [path, (n) => ({ [name]: n })];
const items = (n: number): object => ({ items: [{ sku: 0 }, { sku: n, count: 0 }, { sku: 0 }] });
const secondItem = (n: number): object => ({ items: [null, { sku: n }] });

const VALID: readonly Valid[] = [
  ...['First Name', 'Address 1', 'weight [kg]', 'ratio [-]', 'Weight (kg, net)', '2027'].map((name) => named(name)),
  ...['x-request-id', 'dc:title', 'user:1', 'desc'].map((name) => named(name)),
  ...['total desc', 'a,b', '-a', '*', 'a[0]'].map((name) => named(name, `/${name}`)),
  named('tags[]', '$["tags[]"]'),
  ['owner.$ref', (n) => ({ owner: { $ref: n } })],
  ['stars.5', (n) => ({ stars: { 4: 0, 5: n } }), (n) => ({ stars: { 5: n } })],
  ['grid.1.0', (n) => ({ grid: [[0], [n, 0]] }), (n) => ({ grid: [null, [n]] })],
  ['items.1.sku', items, secondItem],
  ['/items/1/sku', items, secondItem],
  ['$.items.1.sku', items, secondItem],
  ['$.items[1].sku', items, secondItem],
];

/** A path, and the remedy in its refusal. */
const REFUSED: readonly (readonly [string, string])[] = [
  ['tags[]', 'Write "tags",'],
  ['items$[].sku', 'Write "items.sku",'],
  ['items[0].sku', 'Write "items.0.sku"'],
  ...['items[].sku', 'items[*].sku', 'items.*.sku', 'items.$.sku', 'items.$[].sku', 'items.$[i].sku'].map(
    (path) => [path, 'Write "items.sku",'] as const,
  ),
  ...['items.-1', '$.items.-1', 'items[-1]', 'items[0:2]'].map((path) => [path, 'position from 0'] as const),
  ...['a,b', 'First Name, Last Name', '$.a,$.b'].map((path) => [path, 'each path separately'] as const),
  ...['total desc', 'total:-1', '{total:1}', '-total'].map((path) => [path, 'A sort descends with'] as const),
];

/** The keys `a`, `b` and `c` have these numbers at the path. Every filter selects `b`. */
const NUMBERS = { a: 2, b: 1, c: 3 };

type Use = readonly [name: string, run: () => Promise<unknown>, expected: unknown];

async function start(t: TestContext) {
  const receiver = await startReceiver();
  t.after(() => receiver.close());
  const node = await startInProcess(temporaryDirectory(t), [...SMALL, '--feed-allow', receiver.origin]);
  afterwards(t, () => node.stop());
  const endpoint = `127.0.0.1:${node.clientPort}`;
  const cairn = new CairnClient({ endpoints: [endpoint] });
  afterwards(t, () => cairn.close());
  const cli = async (...words: string[]): Promise<string> => {
    const address = words[0] === 'feed' ? `--management=127.0.0.1:${node.managementPort}` : `--endpoints=${endpoint}`;
    const { code, out, err } = await runCli([...words, address]);
    if (code !== 0) throw new Error(err);
    return out;
  };
  return { cairn, cli, receiver, http: `127.0.0.1:${node.httpPort}` };
}

/** The uses run in order, and the last ones change the values. */
async function usesOf(world: Awaited<ReturnType<typeof start>>, name: string, row: Valid): Promise<Use[]> {
  const { cairn, cli, receiver } = world;
  const [path, valueOf, projectedOf = valueOf] = row;
  const stored = (n: number): object => ({ ...valueOf(n), other: 0 });
  const prefix = `${name}:`;
  const [a, b, c, list] = [`${prefix}a`, `${prefix}b`, `${prefix}c`, `list:${name}`];
  for (const [key, n] of Object.entries(NUMBERS)) await cairn.put(prefix + key, stored(n));
  await cairn.put(list, { all: [stored(1), stored(2)] });
  const filter: Filter = { [path]: 1 };
  const fields = [path];
  const projected = projectedOf(1);

  const keys = async (options: object): Promise<string[]> =>
    (await cairn.queryPage({ prefix, ...options })).items.map(({ key }) => key);
  const valueAt = async (key: string): Promise<unknown> => (await cairn.get(key))!.value;
  const firstEvent = async (options: object): Promise<unknown> => {
    for await (const event of cairn.watch({ prefix, initial: true, ...options }))
      if (event.type === 'state') return [event.key, event.value];
    return null;
  };
  const holds = async (key: string): Promise<boolean> => (await cairn.txn({ compare: [{ key, filter }] })).succeeded;
  const feed = async (): Promise<unknown> => {
    const options = ['--prefix', prefix, '--filter', JSON.stringify(filter), '--to', receiver.origin, '--initial'];
    await cli('feed', 'create', name, ...options);
    const { changes } = (await receiver.deliveryOf(b)).data;
    await cli('feed', 'delete', name);
    return changes.filter(({ key }) => key?.startsWith(prefix)).map(({ key }) => key);
  };
  const index = async (): Promise<unknown> => {
    // A definition drops one `[]` from the end of a field, which asks for an index of the elements.
    await cairn.createIndex(name, { prefix, fields: [path.endsWith('[]') ? `${path}[]` : path] });
    await until('the index is ready', async () => (await cairn.listIndexes())[0]!.state === 'ready');
    return keys({ filter, index: name }).finally(() => cairn.deleteIndex(name));
  };
  const trigger = async (): Promise<boolean[]> => {
    const definition = new Definition('plugin', name, { prefix, filter });
    return Promise.all([a, b].map(async (key) => definition.matches((await cairn.getRaw(key))!)));
  };
  const model = async (): Promise<unknown> => {
    const inputs = mappedInputs([{ name: 'x', datatype: 'FP32', shape: [-1, 1] }], [`x=${path}`]);
    return new FeatureReader(inputs).read({ value: await valueAt(b) })[0]!.elements;
  };
  const groups = async (options: object) => (await cairn.aggregate({ prefix, ...options })).groups;

  const uses: Use[] = [
    ['query', () => keys({ filter }), [b]],
    ['sort', () => keys({ sort: [`-${path}`] }), [c, a, b]],
    ['aggregate', async () => (await groups({ filter }))[0]!.count, 1],
    ['groupBy', async () => (await groups({ groupBy: [path] })).map(({ by }) => by), [[1], [2], [3]]],
    ['compute', async () => (await groups({ compute: { sum: { $sum: path } } }))[0]!.values, { sum: 6 }],
    ['watch', () => firstEvent({ filter }), [b, stored(1)]],
    ['feed', feed, [b]],
    ['trigger', trigger, [false, true]],
    ['comparison', () => Promise.all([a, b].map(holds)), [false, true]],
    ['index', index, [b]],
    ['fields of a get', async () => (await cairn.get(b, { fields }))!.value, projected],
    ['fields of a batch', async () => (await cairn.getMany([b], { fields }))[0]!.value, projected],
    ['fields of a range', async () => (await cairn.rangePage({ prefix: b, fields })).items[0]!.value, projected],
    ['fields of a query', async () => (await cairn.queryPage({ prefix: b, fields })).items[0]!.value, projected],
    ['fields of a watch', () => firstEvent({ prefix: b, fields }), [b, projected]],
    ['model', model, [1]],
    ['$pull', () => cairn.update(list, { $pull: { all: filter } }).then(() => valueAt(list)), { all: [stored(2)] }],
    ['update', () => cairn.update(a, { $inc: { [path]: 10 } }).then(() => valueAt(a)), stored(12)],
    ['cairn incr', () => cli('incr', a, `--path=${path}`).then(() => valueAt(a)), stored(13)],
    ['increment', () => cairn.increment(c, { path }).then(() => valueAt(c)), stored(4)],
    [
      'change by a filter',
      () =>
        cairn.updateMany({ prefix, filter, update: { $set: { other: 1 } } }).then(() => keys({ filter: { other: 1 } })),
      [b],
    ],
    ['delete by a filter', () => cairn.deleteMany({ prefix, filter }).then(() => keys({})), [a, c]],
  ];
  // A model's `--input` is a list with commas. `increment` sends a JSON pointer, which cannot tell `[1]` from a name.
  const skipped = [path.includes(',') && 'model', path.includes('[1]') && 'increment'];
  return uses.filter(([use]) => !skipped.includes(use));
}

test('each valid path selects the same in every call', async (t) => {
  const world = await start(t);
  for (const [i, row] of VALID.entries()) {
    for (const [use, run, expected] of await usesOf(world, `valid${i}`, row))
      assert.deepEqual(await run(), expected, `${use} with ${row[0]}`);
  }
});

test('each spelling of another store gets the same refusal in every call, also where no value has an array', async (t) => {
  const world = await start(t);
  for (const [i, [path, remedy]] of REFUSED.entries()) {
    const isRefusal = ({ message }: Error): boolean =>
      message.includes(`${JSON.stringify(path)} is not a valid path`) && message.includes(remedy);
    for (const [use, run] of await usesOf(world, `refused${i}`, named(path))) {
      // Only an update knows selectors.
      if (use !== 'update' || (!path.includes('.$.') && !path.includes('.$[')))
        await assert.rejects(run, isRefusal, `${use} with ${path}`);
    }
  }
});

test('a restore creates an index with a refused spelling on the same member', async (t) => {
  const { cairn, http } = await start(t);
  await cairn.put('a', { 'total desc': 1, 'a,b': [2] });
  const [index] = await missingIndexes([{ name: 'old', prefix: '', fields: ['total desc', 'a,b[]'] }], {
    http,
    timeoutMs: 10_000,
  });
  assert.deepEqual(index!.fields, ['/total desc', '/a,b[]']);
  await cairn.createIndex('old', { prefix: '', fields: index!.fields });
});
