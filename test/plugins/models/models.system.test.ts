import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { gzipSync } from 'node:zlib';
import type { ModelListJson } from '../../../src/plugins/models/model-json.ts';
import type { Models } from '../../../src/plugins/models/models.ts';
import { Lane } from '../../../src/plugins/models/runtime/lane.ts';
import { Scorer } from '../../../src/plugins/models/score/scorer.ts';
import type { Change, Plugin } from '../../../src/plugins/runtime/types.ts';
import { until } from '../../integration/data-directory.ts';
import { startPluginNode } from '../runtime/start-plugin-node.ts';
import { assertProblem, ModelCalls } from './models-node.ts';
import { onnxModel, type Attribute, type ValueInfo } from './onnx-writer.ts';
import { endlessModel, identityModel, scaleModel, tableModel } from './sample-models.ts';
import { samples, trainBoostedTrees, trainLogisticRegression } from './trainers.ts';

const score = [
  { model: 'late', prefix: 'user:', into: 'score:' },
  { model: 'looping', prefix: 'job:', into: 'score:' },
];
const node = await startPluginNode({
  plugins: { models: { options: { score, timeoutMs: 700 } } },
  flags: ['--partitions', '4', '--request-timeout', '100s', '--shutdown-timeout', '100s'],
});
after(() => node.close());
let models = new ModelCalls(node);
const cairn = node.client();

const countOf = async (prefix: string): Promise<number> => (await cairn.count({ prefix })).count;
const floats = (shape: readonly number[]): Omit<ValueInfo, 'name'> => ({ datatype: 'FP32', shape });

function oneNode(
  op: string,
  x: Omit<ValueInfo, 'name'>,
  y: Omit<ValueInfo, 'name'>,
  attributes: Record<string, Attribute> = {},
): Uint8Array {
  const nodes = [{ op, inputs: ['x'], outputs: ['y'], attributes }];
  return onnxModel({ inputs: [{ name: 'x', ...x }], outputs: [{ name: 'y', ...y }], nodes });
}

for (const [name, train] of Object.entries({ regression: trainLogisticRegression, trees: trainBoostedTrees })) {
  test(`predict gives the answers of the trainer: ${name}`, async () => {
    const trained = train(samples(300, 1));
    await models.push(name, trained.onnx, 'x=age,plan.sizes');
    const { rows, labels } = samples(1000, 2);
    const keys = rows.map((_, i) => `${name}:${i}`);
    await cairn.batch(rows.map(([age, ...sizes], i) => ({ put: keys[i]!, value: { age, plan: { sizes } } })));
    const ys = (await models.predict(name, { keys })).results.map(({ outputs }) => (outputs!['y'] as number[])[0]!);
    rows.forEach((row, i) => assert.ok(Math.abs(ys[i]! - trained.predict(row)) < 1e-5, `row ${i}`));
    assert.ok(ys.filter((y, i) => Math.round(y) === labels[i]).length > 800);
  });
}

test('a key that is absent or does not fit gets an error, and the others their outputs', async () => {
  await models.push('keys', scaleModel(2));
  const { revision } = await cairn.put('k:good', { x: 2 });
  await Promise.all([cairn.put('k:other', { z: 1 }), cairn.put('k:raw', new Uint8Array(1))]);
  const { results } = await models.predict('keys', { keys: ['k:absent', 'k:other', 'k:raw', 'k:good'] });
  const errors = results.slice(0, 3).map(({ error }) => `${error?.code} ${error?.path}`);
  assert.deepEqual(errors, ['key_not_found undefined', 'invalid_input x', 'invalid_input ']);
  assert.deepEqual(results[3], { key: 'k:good', revision, outputs: { y: [4] } });
});

test('a wrong request to predict is refused with its cause', async () => {
  await models.push('strict', scaleModel(2, 2));
  const missing = await models.call('POST', '/strict/predict', { values: [{ x: [1, 2] }, {}] });
  assertProblem(missing, 422, 'invalid_input', /values\[1\]: x: .* found nothing/);
  assert.deepEqual([missing.json['path'], missing.json['index']], ['x', 1]);
  const cases: readonly (readonly [unknown, number, string])[] = [
    [{ values: [{ x: [1] }] }, 422, 'invalid_input'],
    [{ key: 'a' }, 400, 'invalid_request'],
    [{ keys: [], values: [] }, 400, 'invalid_request'],
    [{ keys: [1] }, 400, 'invalid_request'],
    [{ keys: Array.from({ length: 1001 }, () => 'a') }, 413, 'too_large'],
  ];
  for (const [body, status, code] of cases)
    assertProblem(await models.call('POST', '/strict/predict', body), status, code);
  assertProblem(await models.call('POST', '/unknown/predict', { keys: [] }), 404, 'model_not_found');
  assertProblem(await models.call('POST', '/a%2Fb/predict', { keys: [] }), 400, 'invalid_request');
});

test('each type of element passes through a model unchanged', async () => {
  const cases = {
    FP32: [0.83, 'NaN', '-Infinity'],
    FP64: [0.1 + 0.2, 'Infinity'],
    INT32: [-(2 ** 31)],
    INT64: [5, '-9007199254740993'],
    BOOL: [true, false],
    BYTES: ['', 'grüße 🙂'],
  } as const;
  for (const [datatype, xs] of Object.entries(cases)) {
    await models.push('types', identityModel(datatype as keyof typeof cases, [-1]));
    assert.deepEqual(await models.ys('types', ...xs), xs);
  }
});

test('a stored integer beyond 2^53 keeps its digits', async () => {
  await models.push('ids', identityModel('INT64', [-1]));
  await cairn.putRaw('id:1', Buffer.from('{"x":9007199254740993}'), { contentType: 'application/json' });
  assert.deepEqual((await models.predict('ids', { keys: ['id:1'] })).results[0]!.outputs, { y: '9007199254740993' });
});

test('each row gets what it would get alone, whatever the shapes of the model are', async () => {
  const overBatch = { axes: { ints: [0] }, keepdims: { int: 0 } };
  const cases: readonly (readonly [Uint8Array, unknown[]])[] = [
    [identityModel('FP32', [2, 1]), [[1], [2], [3]]],
    [identityModel('FP32', []), [1, 2]],
    [identityModel('FP32', [-1, -1]), [[1], [2, 3], [], [4]]],
    [
      identityModel('FP32', [-1, 2, 1]),
      [
        [[1], [2]],
        [[3], [4]],
      ],
    ],
    [oneNode('ReduceMax', floats([-1]), floats([]), overBatch), [1, 2]],
    [
      oneNode('ReduceMax', floats([-1, 2]), floats([2]), overBatch),
      [
        [1, 4],
        [3, 2],
      ],
    ],
  ];
  for (const [file, xs] of cases) {
    await models.push('shapes', file);
    assert.deepEqual(await models.ys('shapes', ...xs), xs);
  }
});

test('Rule rows-are-predicted-alone: an outlier does not change what a quantized model gives other rows', async () => {
  const nodes = [
    { op: 'DynamicQuantizeLinear', inputs: ['x'], outputs: ['q', 'scale', 'zero'] },
    { op: 'DequantizeLinear', inputs: ['q', 'scale', 'zero'], outputs: ['y'] },
  ];
  for (const spec of [floats([-1, 1]), floats([4, 1])]) {
    await models.push(
      'quantized',
      onnxModel({ inputs: [{ name: 'x', ...spec }], outputs: [{ name: 'y', ...spec }], nodes }),
    );
    assert.deepEqual(await models.ys('quantized', 255, 255_000), [[255], [255_000]]);
  }
});

test('a body of 5 million empty objects is refused with each content type, and the plugin goes on', async () => {
  const body = Buffer.from(`{"values":[${'{},'.repeat(5_000_000)}{}]}`);
  for (const contentType of ['application/json', 'application/octet-stream']) {
    const answer = await node.call('POST', '/models/v2/models/any/predict', body, { contentType });
    assertProblem(answer, 413, 'too_large', /more than 3072000 objects and arrays/);
  }
});

test('a model with its weights in another file is refused with a remedy', async () => {
  const file = onnxModel({
    inputs: [{ name: 'x', ...floats([1]) }],
    outputs: [{ name: 'y', ...floats([1]) }],
    constants: [{ name: 'w', datatype: 'FP32', shape: [1], data: [], file: 'model.onnx.data' }],
    nodes: [{ op: 'Add', inputs: ['x', 'w'], outputs: ['y'] }],
  });
  assertProblem(await models.call('POST', '/split/versions', file), 422, 'invalid_model', /external_data=False/);
});

test('a row that makes the model fail does not fail the other rows', async () => {
  await models.push('table', tableModel(10));
  const [a, failed, b] = await models.ys('table', 1, 99, 3);
  assert.deepEqual([a, b], [1, 3]);
  assert.match(JSON.stringify(failed), /model_failed.*out of data bounds/);
});

test('outputs beyond the limit, and a model that wants more memory than there is, fail only their call', async () => {
  const file = onnxModel({
    inputs: [{ name: 'x', datatype: 'INT64', shape: [1] }],
    outputs: [{ name: 'y', ...floats([-1]) }],
    nodes: [{ op: 'ConstantOfShape', inputs: ['x'], outputs: ['y'] }],
  });
  await models.push('zeros', file);
  assertProblem(await models.call('POST', '/zeros/predict', { values: [{ x: 2_000_001 }] }), 413, 'too_large');
  assert.match(JSON.stringify(await models.ys('zeros', 2 ** 31)), /model_failed/);
  assert.deepEqual(await models.ys('zeros', 2), [[0, 0]]);
});

test('a bad file or mapping is refused with its cause, and nothing is stored', async () => {
  const file = scaleModel(1);
  const files: readonly (readonly [unknown, RegExp])[] = [
    [undefined, /found no body/],
    [{ a: 1 }, /found JSON/],
    [file.subarray(0, 50), /protobuf parsing failed/],
    [gzipSync(file), /gzip/],
    [oneNode('NoSuchOperator', floats([1]), floats([1])), /NoSuchOperator/],
    [oneNode('SequenceConstruct', floats([1]), { ...floats([1]), isSequence: true }), /not a tensor.*zipmap=False/],
  ];
  for (const [body, detail] of files) {
    assertProblem(await models.call('POST', '/bad/versions', body), 422, 'invalid_model', detail);
  }
  for (const query of ['input=z=a', 'input=x=a,,b', 'input=x=a..b', 'input=x=a&input=x=b', 'inputs=x=a']) {
    assertProblem(await models.call('POST', `/bad/versions?${query}`, file), 400, 'invalid_request');
  }
  assert.equal(await countOf('models/bad/'), 0);
});

test('Rule models-are-whole: a call sees each push, roll-back and deletion that was answered before it', async () => {
  await cairn.put('models/foreign/current', 'not of the plugin');
  await models.push('life', scaleModel(1));
  await models.push('life', scaleModel(2));
  assert.deepEqual([await models.ys('life', 1), await models.ys('life/versions/1', 1)], [[[2]], [[1]]]);
  assertProblem(await models.call('DELETE', '/life/versions/2'), 409, 'model_in_use');
  assertProblem(await models.call('PUT', '/life/current', { version: 3 }), 404, 'model_not_found');
  await models.ok('PUT', '/life/current', { version: 1 });
  assert.deepEqual(await models.ys('life', 1), [[1]]);
  await models.ok('DELETE', '/life/versions/2');
  assertProblem(await models.call('POST', '/life/versions/2/predict', { keys: [] }), 404, 'model_not_found');
  await models.push('life', scaleModel(3));
  const { items } = await models.ok<ModelListJson>('GET', '');
  const listed = items.filter(({ name }) => name === 'life' || name === 'foreign');
  assert.deepEqual(
    listed.map(({ current, versions }) => [current, versions.map(({ version }) => version)]),
    [[3, [1, 3]]],
  );
  assert.deepEqual(await models.ok('DELETE', '/life'), { name: 'life', deleted: [1, 3] });
  assert.equal(await countOf('models/life/'), 0);
  assert.equal((await models.push('life', scaleModel(4))).version, 1);
  assert.deepEqual(await models.ys('life', 1), [[4]]);
});

test('Rule models-are-whole: concurrent pushes each get a version, and more than the cache holds all run', async () => {
  const pushed = await Promise.all(Array.from({ length: 10 }, (_, i) => models.push('many', scaleModel(i))));
  assert.equal(new Set(pushed.map(({ version }) => version)).size, 10);
  for (let round = 0; round < 2; round++) {
    const ys = await Promise.all(pushed.map(({ version }) => models.ys(`many/versions/${version}`, 1)));
    assert.deepEqual(
      ys,
      pushed.map((_, i) => [[i]]),
    );
  }
});

test('Rule models-are-whole: the parts of a dead push are no version, and go when its upload key has', async () => {
  await cairn.put('models/dead/uploads/u', { bytes: 1 });
  await cairn.put('models/dead/parts/u/0', new Uint8Array(1));
  assertProblem(await models.call('POST', '/dead/predict', { keys: [] }), 404, 'model_not_found');
  await models.push('dead', scaleModel(1));
  assert.equal(await countOf('models/dead/parts/'), 2);
  await cairn.delete('models/dead/uploads/u');
  assertProblem(await models.call('DELETE', '/dead/versions/9'), 404, 'model_not_found');
  assert.equal(await countOf('models/dead/parts/'), 1);
  assert.deepEqual(await models.ys('dead', 1), [[1]]);
});

test('the parts of a version stay while its description is damaged', async () => {
  await models.push('mended', scaleModel(3));
  const { value } = (await cairn.get('models/mended/versions/1'))!;
  await cairn.put('models/mended/versions/1', 'damaged');
  await models.call('DELETE', '/mended/versions/9');
  assert.equal(await countOf('models/mended/parts/'), 1);
  await cairn.put('models/mended/versions/1', value);
  assert.deepEqual(await models.ys('mended', 1), [[3]]);
});

test('Rule models-are-whole: a version with a changed or missing part does not run', async () => {
  await models.push('parts', tableModel(300_000));
  const { upload } = (await cairn.get<{ upload: string }>('models/parts/versions/1'))!.value;
  const key = `models/parts/parts/${upload}/2`;
  const { bytes } = (await cairn.getRaw(key))!;
  await cairn.put(key, bytes.with(9, bytes[9]! ^ 1));
  assertProblem(await models.call('POST', '/parts/predict', { keys: [] }), 409, 'model_damaged', /SHA-256/);
  await cairn.delete(key);
  assertProblem(await models.call('POST', '/parts/predict', { keys: [] }), 409, 'model_damaged', /lacks its part/);
  await cairn.put(key, bytes);
  assert.deepEqual(await models.ys('parts', 299_999), [299_999]);
});

interface Score {
  readonly version: number;
  readonly sourceRevision: number;
  readonly outputs?: unknown;
  readonly error?: { readonly code: string };
}

async function scored(key: string, revision: number): Promise<Score> {
  const read = async (): Promise<Score | undefined> => (await cairn.get<Score>(`score:${key}`))?.value;
  await until(`${key} is scored`, async () => (await read())?.sourceRevision === revision);
  return (await read())!;
}

test('score waits for its model, and then follows changes, deletions, expiry and a reset', async () => {
  const { revision } = await cairn.put('user:1', { x: 1 });
  const trigger = async (): Promise<{ name: string; error?: string }> => (await node.plugins())[0]!.triggers[0]!;
  await until('the trigger names its error', async () => /no model "late"/.test((await trigger()).error ?? ''));
  await models.push('late', scaleModel(2));
  assert.deepEqual(await scored('user:1', revision), { version: 1, sourceRevision: revision, outputs: { y: [2] } });
  assert.equal((await scored('user:1', (await cairn.put('user:1', {})).revision)).error?.code, 'invalid_input');
  await cairn.put('user:2', { x: 1 }, { ttlSeconds: 0.2 });
  await cairn.delete('user:1');
  await scored('user:3', (await cairn.put('user:3', { x: 1 })).revision);
  await until('only one score is left', async () => (await countOf('score:user:')) === 1);

  await models.push('late', scaleModel(3));
  await cairn.put('score:user:missed', { version: 1, sourceRevision: 1, outputs: {} });
  const checkpoint = `triggers/models/${(await trigger()).name}`;
  await until('the checkpoint is deleted', async () => (await cairn.delete(checkpoint)).deleted);
  await until('all is scored again', async () => (await cairn.get<Score>('score:user:3'))?.value.version === 2);
  assert.equal(await cairn.get('score:user:missed'), null);
});

test('Rule scores-never-go-back: a handler that is late neither replaces nor deletes a newer score', async () => {
  // It stands for a node that has lost the lock of the trigger. Its model returns its input.
  const spec = { datatype: 'FP32', shape: [-1] };
  const model = {
    version: 9,
    inputs: [{ name: 'x', paths: ['x'], ...spec }],
    outputs: [{ name: 'x', ...spec }],
    run: (inputs: unknown) => Promise.resolve(inputs),
  };
  const opener = { open: () => Promise.resolve(model) } as unknown as Models;
  const late = new Scorer({ cairn } as Plugin, opener, { model: 'm', prefix: 'old:', into: 'score:' });
  const change = async (x: number): Promise<Change> => {
    const { revision } = await cairn.put('old:1', { x });
    return { type: 'put', key: 'old:1', keyBytes: Buffer.from('old:1'), revision, value: { x } };
  };
  const [first, second] = [await change(1), await change(2)];
  for (const each of [second, first, { ...first, type: 'delete' } as const]) await late.handle([each]);
  const expected = { version: 9, sourceRevision: second.revision, outputs: { x: 2 } };
  assert.deepEqual((await cairn.get('score:old:1'))?.value, expected);
  await cairn.batch([{ delete: 'old:1' }, { delete: 'score:old:1' }]);
  await late.handle([second]);
  await late.handle([{ ...second, expiresAt: new Date(Date.now() - 60_000) }]);
  assert.equal(await cairn.get('score:old:1'), null);
});

test('an endless model gets an error in a call and in a score, and other models go on', async () => {
  await Promise.all([models.push('looping', endlessModel()), models.push('quick', scaleModel(2))]);
  const endless = models.call('POST', '/looping/predict', { values: [{ x: 1 }] });
  const call = { hasEnded: false };
  void endless.finally(() => (call.hasEnded = true));
  await until('the endless call ends', async () => {
    assert.deepEqual(await models.ys('quick', 1), [[2]]);
    return call.hasEnded;
  });
  assertProblem(await endless, 422, 'model_too_slow', /"looping": .* 700 ms/);
  const jobs = [1, -1].map((x) => ({ put: `job:${x}`, value: { x } }));
  const { revision } = await cairn.txn({ success: jobs });
  assert.deepEqual(await models.ys('quick', 1), [[2]]);
  assert.equal((await scored('job:1', revision)).error?.code, 'model_too_slow');
  assert.deepEqual((await scored('job:-1', revision)).outputs, { y: [-1] });
  assert.equal((await node.plugins())[0]!.restarts, 0);
});

test('a lane that is behind does not run the jobs of callers who have gone', async (t) => {
  const lane = new Lane({ limitMs: 100_000, onOverrun: () => assert.fail('no job is slow') });
  t.after(() => lane.stop(null));
  const file = { id: 'm', bytes: scaleModel(1) };
  const madeAtMs = performance.now() - 10_000;
  const add = (signal: AbortSignal): Promise<unknown> =>
    new Promise((resolve, reject) => lane.add({ file, run: null, caller: { signal }, madeAtMs, resolve, reject }));
  const [gone, wanted] = [add(AbortSignal.abort()), add(new AbortController().signal)];
  await Promise.all([assert.rejects(gone, { name: 'AbortError' }), wanted]);
});

// It turns authentication on, so only the stop of the node comes after it.
test('a cached model runs only for a caller who may read all its keys, and the keys that it scores', async () => {
  await models.push('secret', scaleModel(2));
  const root = { user: 'root', password: 'a long enough password' };
  let token = readFileSync(join(node.directory, 'data', 'admin-token'), 'utf8').trim();
  const admin = async (method: string, path: string, body: object): Promise<string> => {
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
    const url = `http://127.0.0.1:${node.managementPort}/api/v1/auth${path}`;
    const answer = await fetch(url, { method, headers, body: JSON.stringify(body) });
    const text = await answer.text();
    assert.equal(answer.status, 200, text);
    return (JSON.parse(text) as { token: string }).token;
  };
  const allow = (user: string, ...prefixes: readonly string[]): Promise<string> => {
    const rules = prefixes.map((prefix) => ({ prefix, rights: ['read'] }));
    return admin('PUT', `/roles/${user}`, { allow: [{ prefix: 'plugins/', rights: ['read', 'write'] }, ...rules] });
  };
  const addUser = async (user: string, ...prefixes: readonly string[]): Promise<ModelCalls> => {
    await allow(user, ...prefixes);
    await admin('PUT', `/users/${user}`, { roles: [user] });
    return new ModelCalls(node, await admin('POST', '/tokens', { user }));
  };
  await admin('POST', '/init', root);
  token = (await node.http<{ token: string }>('POST', '/api/v1/auth/login', root)).json.token;
  await admin('PUT', '', { enabled: true });
  models = new ModelCalls(node, token);
  const ann = await addUser('ann', 'models/secret/');
  const others = [await addUser('bob'), await addUser('eve', 'models/secret/current', 'models/secret/versions/')];

  const body = { values: [{ x: 1 }] };
  assert.deepEqual(await ann.ys('secret', 1), [[2]]);
  for (const other of others) assertProblem(await other.call('POST', '/secret/predict', body), 403, 'forbidden');
  assertProblem(await ann.call('POST', '/secret/predict', { keys: ['k:good'] }), 403, 'forbidden');
  assertProblem(await ann.call('POST', '/secret/versions', scaleModel(3)), 403, 'forbidden');
  // The runtime would refuse this file with 422, so it has not seen it.
  assertProblem(await ann.call('POST', '/secret/versions', Uint8Array.of(1, 2, 3)), 403, 'forbidden');
  assertProblem(await ann.call('DELETE', '/secret'), 403, 'forbidden');
  await allow('ann');
  await until('the right is gone', async () => (await ann.call('POST', '/secret/predict', body)).status === 403);
});

test('a run that is under way when the node stops gets its own answer', async () => {
  await models.push('last', endlessModel());
  const answer = models.call('POST', '/last/predict', { values: [{ x: 1 }] });
  await until('the model runs', () => node.lines.some((line) => /last\/1\/.*a model is slow/.test(line)));
  assert.equal(await node.stop('SIGTERM'), 0);
  assertProblem(await answer, 422, 'model_too_slow');
});
