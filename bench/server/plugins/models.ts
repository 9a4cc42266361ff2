import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import { isInstalled } from '../../../src/platform/process/optional-package.ts';
import type { CairnNode } from '../../runner/cairn-node.ts';
import { root, runTool } from '../../runner/child.ts';
import { post, preload } from '../../runner/data-set.ts';
import { httpLoadTool } from '../../runner/http-load.ts';
import { Unavailable, type Bar, type Bench, type Figure, type Row } from '../../runner/row.ts';
import { plainFigure } from '../../runner/statistics.ts';
import { comparison, CONNECTIONS, measure, startPeer, startWithPlugin, type Server } from './calls.ts';

const BAR: Bar = { reach: 1 / 3, aim: 2 / 3, better: 'higher' };
const TRAINER = path.join(root, 'test/bench/trained-models.ts');
const BATCH = 100;
const BATCH_CONNECTIONS = 8;

/** The models are ONNX files in base64. Each takes rows of three numbers as its input `x`. */
export interface TrainedModels {
  readonly rows: readonly (readonly number[])[];
  readonly regression: string;
  readonly trees: string;
}

async function train(): Promise<TrainedModels> {
  return JSON.parse(await runTool(process.execPath, [TRAINER])) as TrainedModels;
}

async function startWithModels(folder: string): Promise<CairnNode & Server> {
  if (!isInstalled('onnxruntime-web')) throw new Unavailable('onnxruntime-web is not installed');
  return await startWithPlugin(folder, 'models');
}

/** Resolves with the address of the model. */
async function push({ url }: Server, name: string, onnx: Uint8Array): Promise<string> {
  const headers = { 'content-type': 'application/octet-stream', connection: 'close' };
  const answer = await fetch(`${url}/v2/models/${name}/versions?input=x=a,b,c`, {
    method: 'POST',
    headers,
    body: onnx,
  });
  assert.equal(answer.status, 200, await answer.text());
  return `${url}/v2/models/${name}`;
}

async function runInfer(bench: Bench): Promise<readonly Figure[]> {
  const node = await startWithModels(bench.folder);
  const trained = await train();
  const cases = [
    { name: 'regression', what: 'a regression, 1 row', onnx: Buffer.from(trained.regression, 'base64'), rows: 1 },
    { name: 'trees', what: `boosted trees, ${BATCH} rows`, onnx: Buffer.from(trained.trees, 'base64'), rows: BATCH },
  ];
  const figures: Figure[] = [];
  for (const { name, what, onnx, rows } of cases) {
    const file = path.join(bench.folder, `${name}.onnx`);
    fs.writeFileSync(file, onnx);
    const url = `${await push(node, name, onnx)}/infer`;
    const peer = await startPeer('dist/bench/peers/infer-server.js', { MODEL: file, MODEL_NAME: name });
    const body = {
      inputs: [{ name: 'x', datatype: 'FP32', shape: [rows, 3], data: trained.rows.slice(0, rows).flat() }],
    };
    assert.deepEqual(inFloat32(await post(url, body)), inFloat32(await post(peer.url, body)));
    const [ours, bare] = await measure(bench, [
      { ...node, name: `Cairn, ${what}`, url, body },
      { ...peer, name: `bare node:http, ${what}`, body },
    ]);
    await peer.child.stop();
    const title = `infer of ${what}, ${CONNECTIONS} connections (${httpLoadTool()})`;
    figures.push(...comparison(`infer-${name}`, title, BAR, ours!, bare!));
  }
  await node.child.stop();
  return figures;
}

/** Two servers may write the same 32-bit number with different digits. */
function inFloat32(text: string): unknown {
  return JSON.parse(text, (_, value: unknown) => (typeof value === 'number' ? Math.fround(value) : value));
}

async function runPredict(bench: Bench): Promise<readonly Figure[]> {
  const node = await startWithModels(bench.folder);
  const trained = await train();
  const keys = trained.rows.map((_, i) => `user:${i}`);
  await preload(
    node,
    keys.length,
    (i) => keys[i]!,
    (i) => {
      const [a, b, c] = trained.rows[i]!;
      return { name: `John${i}`, a, b, c };
    },
  );
  const url = `${await push(node, 'trees', Buffer.from(trained.trees, 'base64'))}/predict`;
  const batch = { keys: keys.slice(0, BATCH) };
  // A key without a prediction has status 200 too.
  assert.doesNotMatch(await post(url, batch), /"error"/);
  const [single, many] = await measure(bench, [
    { ...node, name: 'predict of 1 key', url, body: { keys: keys.slice(0, 1) } },
    { ...node, name: `predict of ${BATCH} keys`, url, body: batch, connections: BATCH_CONNECTIONS },
  ]);
  await node.child.stop();
  return [
    plainFigure('predict-1', `predict of 1 key, ${CONNECTIONS} connections`, '/s', single!.rates),
    plainFigure(`predict-${BATCH}`, `predict of ${BATCH} keys, ${BATCH_CONNECTIONS} connections`, '/s', many!.rates),
  ];
}

export const infer: Row = { name: 'infer', title: 'a model against its runtime behind bare node:http', run: runInfer };

export const predict: Row = { name: 'predict', title: 'a model on 1 and on 100 stored values', run: runPredict };
