// The Open Inference Protocol on a real node.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { after, before, test } from 'node:test';
import { DATATYPES, type Datatype } from '../../../src/plugins/models/tensor.ts';
import { lacksPublicData } from '../../encoding/json/public-data.ts';
import { startPluginNode, type PluginAnswer, type PluginNode } from '../runtime/start-plugin-node.ts';
import { projectRoot } from '../../tidy/source-tree.ts';
import { FOLDER, InferenceSchemas } from './inference-schemas.ts';
import { onnxModel } from './onnx-writer.ts';
import { identityModel, scaleModel } from './sample-models.ts';
import { samples, trainBoostedTrees } from './trainers.ts';

/** The ends of the range of each datatype. */
const ELEMENTS: Readonly<Record<Datatype, readonly unknown[]>> = {
  BOOL: [true, false],
  UINT8: [0, 255],
  UINT16: [0, 65_535],
  UINT32: [0, 4_294_967_295],
  UINT64: [0, Number.MAX_SAFE_INTEGER, '18446744073709551615'],
  INT8: [-128, 127],
  INT16: [-32_768, 32_767],
  INT32: [-2_147_483_648, 2_147_483_647],
  INT64: ['-9223372036854775808', -1, '9223372036854775807'],
  FP16: [-65_504, 0.5, 2 ** -24, 'NaN', 'Infinity'],
  FP32: [-1.5, 16_777_216, 'NaN', '-Infinity'],
  FP64: [Number.MIN_VALUE, 0.1, Number.MAX_VALUE, 'NaN'],
  BYTES: ['', 'Zoë 😀', '<b>"\n'],
};

const X = { name: 'x', datatype: 'FP32', shape: [2, 2], data: [1, 2, 3, 4] };
const PAIR = { inputs: [X, { ...X, name: 'z', data: [10, 20, 30, 40] }] };

/** Requests to the model `scale`, with the status and the text of their refusal. */
const REFUSED: readonly (readonly [string, unknown, number, RegExp])[] = [
  ['no body', undefined, 400, /the body: expected an object with "inputs"/],
  ['the body of the older protocol', { instances: [[1, 2]] }, 400, /inputs: expected an array/],
  ['an id that is a number', { id: 7, inputs: [X] }, 400, /id: expected a string/],
  ['an input that is null', { inputs: [null] }, 400, /inputs\[0\]: expected an object/],
  ['an input without a name', { inputs: [{ ...X, name: undefined }] }, 400, /inputs\[0\]\.name/],
  ['the same input twice', { inputs: [X, X] }, 400, /inputs\[1\]\.name: expected each name once/],
  ['an unknown datatype', { inputs: [{ ...X, datatype: 'float' }] }, 400, /datatype: expected one of .*FP32/],
  ['the -1 of metadata in a shape', { inputs: [{ ...X, shape: [-1, 2] }] }, 400, /shape: .*found \[-1,2\]/],
  ['33 dimensions', { inputs: [{ ...X, shape: Array(33).fill(1), data: [1] }] }, 400, /up to 32/],
  ['an input without data', { inputs: [{ ...X, data: undefined }] }, 400, /data: expected an array/],
  ['outputs as plain names', { inputs: [X], outputs: ['y'] }, 400, /outputs\[0\]: expected an object with a name/],
  [
    'the classification extension',
    { inputs: [X], outputs: [{ name: 'y', parameters: { classification: 3 } }] },
    400,
    /classification: this extension is not supported/,
  ],
  ['binary tensor data', Buffer.from('{"inputs":[]}\0\0\x80?', 'latin1'), 400, /binary_data=False/],
  ['too few elements', { inputs: [{ ...X, data: [1, 2, 3] }] }, 422, /inputs\[0\]\.data.* 4 .* 3/],
  ['a huge shape with little data', { inputs: [{ ...X, shape: [2 ** 40, 2] }] }, 422, /inputs\[0\]\.data/],
  ['rows of unequal lengths', { inputs: [{ ...X, data: [[1, 2, 3], [4]] }] }, 422, /data\[0\]: .*length 2.* 3/],
  ['a number in place of a row', { inputs: [{ ...X, data: [[1, 2], 3] }] }, 422, /data\[1\]: expected an array/],
  ['null for a number', { inputs: [{ ...X, data: [1, null, 3, 4] }] }, 422, /null/],
  ['another datatype than that of the model', { inputs: [{ ...X, datatype: 'FP64' }] }, 422, /FP32.*FP64/],
  ['another shape than that of the model', { inputs: [{ ...X, shape: [1, 4] }] }, 422, /\[1, ?4\]/],
  ['a missing input', { inputs: [] }, 422, /\bx\b/],
  ['an unknown input', { inputs: [X, { ...X, name: '__proto__' }] }, 422, /__proto__/],
  ['an unknown output', { inputs: [X], outputs: [{ name: 'score' }] }, 422, /score/],
];

let node: PluginNode;

before(async () => {
  node = await startPluginNode({ plugins: { models: {} } });
  await push('scale', scaleModel(2, 2));
  await push('scale', scaleModel(3, 2));
  const tensor = (name: string) => ({ name, datatype: 'FP32' as const, shape: [-1, 2] });
  const nodes = [
    { op: 'Add', inputs: ['x', 'z'], outputs: ['sum'] },
    { op: 'Mul', inputs: ['x', 'z'], outputs: ['product'] },
  ];
  await push('pair', onnxModel({ inputs: ['x', 'z'].map(tensor), outputs: ['sum', 'product'].map(tensor), nodes }));
});

after(() => node.close());

async function push(name: string, onnx: Uint8Array): Promise<void> {
  const { status, text } = await node.call('POST', `/models/v2/models/${name}/versions`, onnx);
  assert.equal(status, 200, text);
}

function infer(model: string, body: unknown): Promise<PluginAnswer> {
  return node.call('POST', `/models/v2/models/${model}/infer`, body);
}

async function outputsOf(model: string, body: unknown): Promise<{ name: string; data: unknown[] }[]> {
  const { status, text, json } = await infer(model, body);
  assert.equal(status, 200, text);
  return json['outputs'] as never;
}

async function get(path: string): Promise<unknown> {
  const { status, text, json } = await node.call('GET', `/models/v2${path}`);
  assert.equal(status, 200, text);
  return json;
}

test('the server tells its name and release, and that it is live and ready', async () => {
  const { version } = JSON.parse(fs.readFileSync(`${projectRoot()}/package.json`, 'utf8')) as { version: string };
  for (const path of ['', '/']) assert.deepEqual(await get(path), { name: 'cairn', version, extensions: [] });
  assert.deepEqual(await get('/health/live'), { live: true });
  assert.deepEqual(await get('/health/ready'), { live: true, ready: true });
});

test('the metadata of a model has its versions and tensors', async () => {
  const metadata = {
    name: 'scale',
    versions: ['1', '2'],
    platform: 'onnx_onnxv1',
    inputs: [{ name: 'x', datatype: 'FP32', shape: [-1, 2] }],
    outputs: [{ name: 'y', datatype: 'FP32', shape: [-1, 2] }],
  };
  assert.deepEqual(await get('/models/scale'), { ...metadata, properties: { version: '2' } });
  assert.deepEqual(await get('/models/scale/versions/1'), { ...metadata, properties: { version: '1' } });
});

test('a stored model is ready, and an unknown model or version is 404 on each route', async () => {
  assert.deepEqual(await get('/models/scale/ready'), { name: 'scale', ready: true });
  assert.deepEqual(await get('/models/scale/versions/1/ready'), { name: 'scale', ready: true });
  for (const model of ['absent', 'scale/versions/3']) {
    const path = `/models/v2/models/${model}`;
    const answers = [node.call('GET', path), node.call('GET', `${path}/ready`), infer(model, { inputs: [X] })];
    for (const { status, json } of await Promise.all(answers)) {
      assert.deepEqual([status, json['code'], json['error']], [404, 'model_not_found', json['detail']]);
    }
  }
});

test('infer runs the current version or the named one, and returns the id', async () => {
  const y = { name: 'y', datatype: 'FP32', shape: [2, 2] };
  assert.deepEqual((await infer('scale', { id: 'a"1', inputs: [X] })).json, {
    model_name: 'scale',
    model_version: '2',
    id: 'a"1',
    outputs: [{ ...y, data: [3, 6, 9, 12] }],
  });
  assert.deepEqual((await infer('scale/versions/1', { inputs: [X] })).json, {
    model_name: 'scale',
    model_version: '1',
    outputs: [{ ...y, data: [2, 4, 6, 8] }],
  });
});

test('nested data counts in row-major order', async () => {
  await push('cube', identityModel('INT32', [-1, 2, 3]));
  const data = [0, 6].map((first) => [0, 3].map((row) => [1, 2, 3].map((i) => first + row + i)));
  const [y] = await outputsOf('cube', { inputs: [{ name: 'x', datatype: 'INT32', shape: [2, 2, 3], data }] });
  assert.deepEqual(y?.data, [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]);
});

test('a scalar and a batch without rows pass', async () => {
  await push('scalar', identityModel('FP32', []));
  const scalar = { ...X, shape: [], data: [7] };
  assert.deepEqual(await outputsOf('scalar', { inputs: [scalar] }), [{ ...scalar, name: 'y' }]);
  const empty = { ...X, shape: [0, 2], data: [] };
  assert.deepEqual(await outputsOf('scale', { inputs: [empty] }), [{ ...empty, name: 'y' }]);
});

test('each datatype passes through a model unchanged', async () => {
  for (const datatype of DATATYPES) {
    const name = `same-${datatype.toLowerCase()}`;
    await push(name, identityModel(datatype, [-1]));
    const tensor = { datatype, shape: [ELEMENTS[datatype].length], data: ELEMENTS[datatype] };
    assert.deepEqual(await outputsOf(name, { inputs: [{ name: 'x', ...tensor }] }), [{ name: 'y', ...tensor }]);
  }
});

test('the answer has the requested outputs in their order, or else all', async () => {
  const names = async (outputs: unknown): Promise<string[]> =>
    (await outputsOf('pair', { ...PAIR, outputs })).map(({ name }) => name);
  for (const all of [undefined, null, []]) assert.deepEqual(await names(all), ['sum', 'product']);
  assert.deepEqual(await names([{ name: 'product' }, { name: 'sum' }]), ['product', 'sum']);
  assert.deepEqual(await outputsOf('pair', { ...PAIR, outputs: [{ name: 'product' }] }), [
    { ...X, name: 'product', data: [10, 40, 90, 160] },
  ]);
});

test('hints, nulls and other content types of clients do no harm', async () => {
  const request = {
    id: null,
    parameters: { binary_data_output: true },
    inputs: [{ ...X, parameters: null }],
    outputs: [{ name: 'y', parameters: { binary_data: true } }],
  };
  for (const body of [request, Buffer.from(JSON.stringify(request))]) {
    assert.deepEqual((await outputsOf('scale', body))[0]?.data, [3, 6, 9, 12]);
  }
});

test('calls at the same time each get the answer of the trainer for their own row', async () => {
  const training = samples(200, 5);
  const trained = trainBoostedTrees(training);
  await push('trees', trained.onnx);
  await Promise.all(
    training.rows.slice(0, 50).map(async (row) => {
      const [y] = await outputsOf('trees', { inputs: [{ ...X, shape: [1, 3], data: [row] }] });
      assert.ok(Math.abs(Number(y?.data[0]) - trained.predict(row)) < 1e-5);
    }),
  );
});

for (const [what, body, status, text] of REFUSED) {
  test(`infer refuses ${what}`, async () => {
    const { status: found, json } = await infer('scale', body);
    assert.match(String(json['error']), text);
    assert.deepEqual([found, json['code']], [status, status === 400 ? 'invalid_request' : 'invalid_input']);
  });
}

test(
  'each operation of the published description answers by its schema',
  { skip: lacksPublicData(FOLDER) },
  async () => {
    const schemas = new InferenceSchemas();
    const operations = schemas.operations();
    assert.equal(operations.length, 6);
    const nested = { ...X, data: [X.data.slice(0, 2), X.data.slice(2)] };
    const request = { id: '42', parameters: {}, inputs: [nested, PAIR.inputs[1]], outputs: [{ name: 'sum' }] };
    for (const operation of operations) {
      // The text of the protocol makes the version optional.
      for (const version of ['/versions/1', '']) {
        const path = operation.path
          .replace(/\$\{MODEL_NAME\}/, 'pair')
          .replace(/\/versions\/\$\{MODEL_VERSION\}/, version);
        if (operation.request !== undefined) schemas.assertFits(operation.request, JSON.stringify(request));
        const { status, text, headers } = await node.call(
          operation.method,
          `/models${path}`,
          operation.request && request,
        );
        assert.equal(status, 200, `${path}: ${text}`);
        assert.match(headers['content-type']!, /^application\/json\b/);
        if (operation.answer !== undefined) schemas.assertFits(operation.answer, text);
      }
    }
    assert.notDeepEqual(schemas.violations('inference_response', '{"model_name":"m","outputs":[{"data":[null]}]}'), []);
  },
);

test('all datatypes and all refusals fit the published schemas', { skip: lacksPublicData(FOLDER) }, async () => {
  const schemas = new InferenceSchemas();
  for (const datatype of DATATYPES) {
    const name = `public-${datatype.toLowerCase()}`;
    await push(name, identityModel(datatype, [-1]));
    const request = { inputs: [{ name: 'x', datatype, shape: [ELEMENTS[datatype].length], data: ELEMENTS[datatype] }] };
    schemas.assertFits('inference_request', JSON.stringify(request));
    schemas.assertFits('inference_response', (await infer(name, request)).text);
    schemas.assertFits('metadata_model_response', JSON.stringify(await get(`/models/${name}`)));
  }
  for (const [, body] of REFUSED) schemas.assertFits('inference_error_response', (await infer('scale', body)).text);
  schemas.assertFits('metadata_model_error_response', (await node.call('GET', '/models/v2/models/absent')).text);
});
