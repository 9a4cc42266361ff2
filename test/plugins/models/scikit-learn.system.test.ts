import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { startPluginNode } from '../runtime/start-plugin-node.ts';
import { projectRoot } from '../../tidy/source-tree.ts';
import { ModelCalls } from './models-node.ts';

interface Export {
  readonly name: string;
  readonly zipmap: boolean;
  readonly onnx: string;
  readonly inputs: readonly string[];
  readonly labels: readonly unknown[];
  readonly probabilities: readonly (readonly number[])[];
}

const python = process.env['CAIRN_TEST_PYTHON'] ?? '';
const skip = python === '' && 'skl2onnx is missing; CAIRN_TEST_PYTHON names a Python that has it';

test('exports of scikit-learn give its own predictions', { skip }, async (t) => {
  const script = join(projectRoot(), 'test/plugins/models/scikit-learn-exports.py');
  const { stdout } = await promisify(execFile)(python, [script], { maxBuffer: 2 ** 26 });
  const { values, exports } = JSON.parse(stdout) as { values: unknown[]; exports: Export[] };
  const node = await startPluginNode({ plugins: { models: {} }, flags: ['--request-timeout', '100s'] });
  t.after(() => node.close());
  const models = new ModelCalls(node);
  assert.equal(exports.length, 6);
  for (const { name, zipmap, onnx, inputs, labels, probabilities } of exports) {
    await t.test(`${name} ${zipmap ? 'with' : 'without'} zipmap`, async () => {
      const { warnings } = await models.push(name, Buffer.from(onnx, 'base64'), ...inputs);
      const outputs = (await models.predict(name, { values })).results.map((result) => result.outputs!);
      assert.deepEqual(
        outputs.map((output) => output[zipmap ? 'output_label' : 'label']),
        labels,
      );
      assert.match(warnings.join(), zipmap ? /"output_probability" is not a tensor.*zipmap=False/ : /^$/);
      if (zipmap) return;
      const found = outputs.flatMap((output) => output['probabilities'] as number[]);
      probabilities.flat().forEach((expected, i) => assert.ok(Math.abs(found[i]! - expected) < 1e-5, `element ${i}`));
    });
  }
});
