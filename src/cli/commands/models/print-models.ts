// What `cairn model` prints. Names of tensors come from the file of a model, and so from other people.

import type { ModelJson, PredictionJson, TensorSpec } from '../../../plugins/models/model-json.js';
import { printable, write, writeRows, type OutputFormat, type Terminal } from '../../terminal/output.js';

type TensorJson = TensorSpec & { readonly paths?: readonly string[] };

const MODEL_HEADER = ['NAME', 'VERSION', 'CURRENT', 'BYTES', 'CREATED', 'INPUTS', 'OUTPUTS'];

/** Each version has a row. `answer` is what `-o json` prints. */
export function printModels(
  terminal: Terminal,
  output: OutputFormat,
  answer: object,
  models: readonly ModelJson[],
  raw?: string,
): Promise<void> {
  const rows = models.flatMap(({ name, current, versions }) =>
    versions.map(({ version, bytes, createdAt, inputs, outputs }) => [
      name,
      String(version),
      version === current ? 'yes' : 'no',
      String(bytes),
      createdAt,
      inputs.map(tensorText).join('; '),
      outputs.map(tensorText).join('; '),
    ]),
  );
  return writeRows(terminal, output, answer, MODEL_HEADER, rows, raw);
}

/** For example `x FP32[-1,2] = age,orders`. */
function tensorText({ name, datatype, shape, paths = [] }: TensorJson): string {
  const mapping = paths.length === 0 || (paths.length === 1 && paths[0] === name) ? '' : ` = ${paths.join(',')}`;
  return printable(`${name} ${datatype}[${shape.join(',')}]${mapping}`);
}

/** `-o raw` has a line for each key or value, with its outputs as JSON, or with `null`. */
export function printPredictions(terminal: Terminal, output: OutputFormat, answer: PredictionJson): Promise<void> {
  const { results } = answer;
  if (output === 'raw') {
    return write(terminal, results.map((result) => `${JSON.stringify(result.outputs ?? null)}\n`).join(''));
  }
  const names = Object.keys(results.find(({ outputs }) => outputs !== undefined)?.outputs ?? {});
  const hasErrors = results.some(({ error }) => error !== undefined);
  const hasKeys = results.some(({ key }) => key !== undefined);
  const header = [hasKeys ? 'KEY' : 'VALUE', ...names.map(printable), ...(hasErrors ? ['ERROR'] : [])];
  const rows = results.map(({ key, outputs, error }, i) => [
    key ?? String(i + 1),
    ...names.map((name) => (outputs === undefined ? '' : JSON.stringify(outputs[name]))),
    ...(hasErrors ? [error?.message ?? ''] : []),
  ]);
  return writeRows(terminal, output, answer, header, rows);
}
