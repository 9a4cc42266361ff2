// Checks a file and the paths of its inputs before the file is stored, so that a version that
// becomes current also loads.

import { parsePath } from '../../encoding/json/filter/path.ts';
import { spellingRemedyOf } from '../../encoding/text/path-spelling.ts';
import { pointerTo } from '../../encoding/json/pointer.ts';
import type { RouteRequest } from '../runtime/types.ts';
import type { InputSpec, PushJson, VersionJson } from './model-json.ts';
import { namesText } from './model.ts';
import { foundText, isRefusalWith, Refusal, badRequest } from './refusal.ts';
import type { Signature } from './runtime/messages.ts';
import type { Runtime } from './runtime/runtime.ts';
import { checkedModelName, MAX_MODEL_BYTES, versionJson } from './store/keys.ts';
import { writeModelVersion } from './store/write-version.ts';
import type { TensorSpec } from './tensor.ts';

const ZIPMAP = 'For a classifier of scikit-learn, export with the option zipmap=False';
const EXTERNAL_WEIGHTS =
  'the model must be a single file, but its weights are in another file. In PyTorch, ' +
  'export with external_data=False. Or merge the files in Python: onnx.save(onnx.load("model.onnx"), ' +
  '"merged.onnx")';

/** Files that people push by mistake, by their first bytes. */
const OTHER_FORMATS: readonly (readonly [start: string, what: string])[] = [
  ['version https://git-lfs', 'a pointer of Git LFS; run "git lfs pull"'],
  ['PK\x03\x04', 'a ZIP archive, such as PyTorch and Keras save; export the model to ONNX'],
  ['\x1f\x8b', 'a file that is compressed with gzip'],
  ['\x89HDF', 'an HDF5 file; export the model to ONNX'],
  ['\x80\x04', 'a pickle of Python; convert the model with skl2onnx'],
  ['\x80\x05', 'a pickle of Python; convert the model with skl2onnx'],
  ['--', 'a form; send the file itself as the body'],
];

export async function push(runtime: Runtime, request: RouteRequest): Promise<PushJson> {
  const { params, query, body, cairn, signal } = request;
  const name = checkedModelName(params['name']);
  const unknown = Object.keys(query).find((parameter) => parameter !== 'input');
  if (unknown !== undefined) throw badRequest(`expected only the parameter "input", found ${foundText(unknown)}`);
  const file = fileOf(body);
  let warnings: string[] = [];
  const signatureOf = async (): Promise<Pick<VersionJson, 'inputs' | 'outputs'>> => {
    const { inputs, outputs, unfitOutputs } = await inspect(runtime, request, name, file);
    warnings = unfitOutputs.map((problem) => `the output ${withRemedy(`${problem}, so it is left out`)}`);
    return { inputs: mappedInputs(inputs, [query['input'] ?? []].flat()), outputs };
  };
  const stored = await writeModelVersion(cairn, name, file, signatureOf, signal);
  return { name, ...versionJson(stored), warnings };
}

function fileOf(body: unknown): Uint8Array {
  if (!(body instanceof Uint8Array) || body.length === 0) {
    const what = body === undefined || body instanceof Uint8Array ? 'no body' : 'JSON';
    throw new Refusal('invalid_model', `expected an ONNX file as application/octet-stream, found ${what}`);
  }
  if (body.length > MAX_MODEL_BYTES) {
    throw new Refusal('too_large', `expected a file of at most ${MAX_MODEL_BYTES} bytes, found ${body.length}`);
  }
  const start = Buffer.from(body.subarray(0, 32)).toString('latin1');
  const other = OTHER_FORMATS.find(([bytes]) => start.startsWith(bytes));
  if (other !== undefined) throw new Refusal('invalid_model', `expected an ONNX file, found ${other[1]}`);
  return body;
}

async function inspect(runtime: Runtime, request: RouteRequest, id: string, bytes: Uint8Array): Promise<Signature> {
  const signature = await runtime.inspect({ id, bytes }, request).catch((error: unknown) => {
    if (!isRefusalWith(error, 'invalid_model')) throw error;
    if (/external data/i.test(error.message)) throw new Refusal('invalid_model', EXTERNAL_WEIGHTS);
    throw new Refusal('invalid_model', `the ONNX runtime cannot load this file: ${error.message}`);
  });
  const { outputs, unfitInputs, unfitOutputs } = signature;
  const expected = 'tensors of integers, FP16, FP32, FP64, booleans or strings';
  if (unfitInputs.length > 0) {
    throw new Refusal('invalid_model', `the model's inputs must be ${expected}, but ${unfitInputs[0]}`);
  }
  if (outputs.length === 0) {
    const problem = withRemedy(unfitOutputs[0] ?? 'there is none');
    throw new Refusal('invalid_model', `the model's outputs must be ${expected}, but ${problem}`);
  }
  return signature;
}

function withRemedy(problem: string): string {
  return problem.includes('is not a tensor') ? `${problem}. ${ZIPMAP}` : problem;
}

/** Each mapping is `NAME=PATH,PATH`. An input without one reads the member with its own name. */
export function mappedInputs(inputs: readonly TensorSpec[], mappings: readonly string[]): InputSpec[] {
  const paths = new Map<string, string[]>();
  for (const mapping of mappings) {
    const name = inputs.find((input) => mapping.startsWith(`${input.name}=`))?.name;
    if (name === undefined) {
      throw badRequest(
        `input: expected NAME=PATH,PATH for an input (${namesText(inputs)}), found ${foundText(mapping)}`,
      );
    }
    if (paths.has(name)) throw badRequest(`input: ${foundText(name)} is given twice; put all its paths into one list`);
    paths.set(name, pathsOf(mapping.slice(name.length + 1)));
  }
  return inputs.map((input) => ({ ...input, paths: paths.get(input.name) ?? [ownPath(input.name)] }));
}

/** An empty list is the one path of the whole value. */
function pathsOf(list: string): string[] {
  const paths = list.split(',').map((path) => path.trim());
  if (paths.length > 1 && paths.includes('')) {
    throw badRequest(`input: expected a path before and after each comma, found ${foundText(list)}`);
  }
  try {
    for (const path of paths) parsePath(path, '');
  } catch (error) {
    throw badRequest(`input: ${(error as Error).message}`);
  }
  return paths;
}

/** Exporters choose names such as `input.1`, which stand for one member and not for two steps. */
function ownPath(name: string): string {
  return /^[/$]|\./.test(name) || spellingRemedyOf(name) !== null ? pointerTo([name]) : name;
}
