import { Option, type Command } from 'commander';
import type { Call } from '../../../client/management/calls.ts';
import type {
  InputSpec,
  ModelJson,
  ModelListJson,
  PredictionJson,
  PushJson,
  TensorSpec,
} from '../../../plugins/models/model-json.ts';
import { MissingRouteError } from '../../connect/call-http.ts';
import { addHttpOptions, callHttpPort, checkedName, type HttpPort } from '../../connect/call-management.ts';
import type { OutputOptions } from '../../connect/connection-options.ts';
import { EXIT_CODES, NotFoundError, ReportedError, UsageError } from '../../exit-code.ts';
import { checkJsonArgument, isTyped, readAll, readJson, sourceName } from '../../input/input.ts';
import { wholeNumber } from '../../input/numbers.ts';
import { repeated } from '../../input/repeated-flags.ts';
import {
  printable,
  say,
  warn,
  write,
  writeOutcome,
  writeRows,
  type OutputFormat,
  type Terminal,
} from '../../terminal/output.ts';

type Options = OutputOptions & HttpPort;
type PushOptions = Options & { readonly input?: readonly string[] };
type PredictOptions = Options & {
  readonly value?: readonly string[];
  readonly file?: string;
  readonly modelVersion?: number;
};

/** A node takes no larger body for a plugin. */
const MAX_MODEL_BYTES = 16 << 20;

const HELP = `
A model is an ONNX file that the cluster stores and runs. The node needs --plugin models.

Examples:
  cairn model push churn churn.onnx --input X=age,orders,plan.price
  cairn model predict churn user:1 user:2
  cairn model list
  cairn model use churn 1                    roll back
  cairn model del churn 2                    one version; without a number, the whole model`;

const PUSH_HELP = `
--input says which paths of a JSON value fill an input of the model, in order. An array gives all its
elements. An input without --input reads the path with its own name. Each version needs its own
--input. skl2onnx calls the input X. -o raw prints only the version.

Examples:
  cairn model push churn churn.onnx --input X=age,orders,plan.price
  cairn model push rank rank.onnx --input user=embedding --input price=offer.price`;

const PREDICT_HELP = `
The keys are read at one point in time. A key that is absent or does not fit the model gets an error, and
the others get their outputs. The exit code is then 3 if keys are only absent, and otherwise 1.

Examples:
  cairn model predict churn user:1 user:2 -o table
  cairn model predict churn user:1 --model-version 1
  cairn model predict churn --value '{"age":41,"orders":2,"plan":{"price":9}}'
  cairn model predict churn --file users.json`;

const BASE = '/api/v1/plugins/models/v2/models';

const MODEL_HEADER = ['NAME', 'VERSION', 'CURRENT', 'BYTES', 'CREATED', 'INPUTS', 'OUTPUTS'];

export function defineModel(model: Command, terminal: Terminal): void {
  model.addHelpText('after', HELP);
  const add = (usage: string, description: string, format: OutputFormat = 'table'): Command => {
    const json = new Option('--json', 'the same as -o json').implies({ output: 'json' });
    return addHttpOptions(model.command(usage).description(description), format).addOption(json);
  };
  add('push <name> <file>', 'store an ONNX file as the next version, and make it current; - is standard input')
    .option(
      '--input <input=paths>',
      'map an input of the model to paths in the JSON value, as in X=age,orders; repeat it for each input',
      repeated(String),
    )
    .addHelpText('after', PUSH_HELP)
    .action(push.bind(null, terminal));
  add('list [name]', 'list the versions of all models, or of one').action(list.bind(null, terminal));
  add('use <name>', 'choose the version of a model that predictions use by default, for example to roll back')
    .argument('<version>', 'a version number from `cairn model list`', wholeNumber(1))
    .action(use.bind(null, terminal));
  add('del <name>', 'delete a model or one version; exit code 3 if there is none')
    .argument(
      '[version]',
      'the version to delete, which must not be the current version (default: all versions)',
      wholeNumber(1),
    )
    .action(del.bind(null, terminal));
  add(
    'predict <name> [key...]',
    'run a model on the values of stored keys, or on JSON passed with --value or --file',
    'json',
  )
    .option('--value <json>', 'a JSON value to run the model on, instead of keys; may be repeated', repeated(String))
    .addOption(
      new Option(
        '--file <file>',
        'file with a JSON array of values to run the model on, instead of keys; - is standard input',
      ).conflicts('value'),
    )
    .option('--model-version <number>', 'run this version of the model instead of the current one', wholeNumber(1))
    .addHelpText('after', PREDICT_HELP)
    .action(predict.bind(null, terminal));
}

async function push(terminal: Terminal, name: string, file: string, options: PushOptions): Promise<void> {
  const query = (options.input ?? []).map((mapping) => `input=${encodeURIComponent(mapping)}`).join('&');
  const path = `${modelPath(name)}/versions${query === '' ? '' : `?${query}`}`;
  const pushed = await callModels<PushJson>(options, 'POST', path, await readModel(terminal, file));
  const warnings = [...pushed.warnings, ...inputWarnings(pushed.inputs, options.input ?? [])];
  for (const warning of warnings) warn(terminal, printable(warning));
  const models = [{ name, current: pushed.version, versions: [pushed] }];
  await printModels(terminal, options.output, pushed, models, `${pushed.version}\n`);
}

async function readModel(terminal: Terminal, file: string): Promise<Buffer> {
  if (isTyped(terminal, file)) throw new UsageError('no ONNX file is piped to standard input; pass the name of a file');
  const bytes = await readAll(file, terminal, MAX_MODEL_BYTES);
  if (bytes.length === 0) throw new UsageError(`${sourceName(file)} is empty; pass an ONNX file`);
  return bytes;
}

async function list(terminal: Terminal, name: string | undefined, options: Options): Promise<void> {
  const all = await callModels<ModelListJson>(options, 'GET', '');
  const items = all.items.filter((model) => name === undefined || model.name === name);
  if (name !== undefined && items.length === 0) throw new NotFoundError(`there is no model ${JSON.stringify(name)}`);
  await printModels(terminal, options.output, { ...all, items }, items);
}

async function use(terminal: Terminal, name: string, version: number, options: Options): Promise<void> {
  const answer = await callModels<object>(options, 'PUT', `${modelPath(name)}/current`, JSON.stringify({ version }));
  await writeOutcome(
    terminal,
    options.output,
    JSON.stringify(answer),
    printable(`version ${version} of the model ${name} is current`),
  );
}

async function del(terminal: Terminal, name: string, version: number | undefined, options: Options): Promise<void> {
  const answer = await callModels<object>(options, 'DELETE', modelPath(name, version));
  const what = version === undefined ? '' : `version ${version} of `;
  await writeOutcome(terminal, options.output, JSON.stringify(answer), printable(`deleted ${what}the model ${name}`));
}

async function predict(terminal: Terminal, name: string, keys: string[], options: PredictOptions): Promise<void> {
  const hasValues = options.value !== undefined || options.file !== undefined;
  if (hasValues === keys.length > 0) {
    throw new UsageError(
      `pass either keys, or values with --value or --file (${hasValues ? 'both' : 'neither'} given)`,
    );
  }
  const path = `${modelPath(name, options.modelVersion)}/predict`;
  const body = hasValues ? `{"values":${await valuesText(terminal, options)}}` : JSON.stringify({ keys });
  const answer = await callModels<PredictionJson>(options, 'POST', path, body);
  await printPredictions(terminal, options.output, answer);
  const failed = answer.results.filter(({ error }) => error !== undefined);
  if (failed.length === 0) return;
  const { key = '', error } = failed[0]!;
  const count = `no prediction for ${failed.length} of ${answer.results.length}`;
  say(terminal, printable(`${count}; ${JSON.stringify(key)}: ${error?.message}`));
  const areAbsent = failed.every((result) => result.error?.code === 'key_not_found');
  throw new ReportedError(areAbsent ? EXIT_CODES.notFound : EXIT_CODES.error);
}

/** Returns the text of a JSON array. */
async function valuesText(terminal: Terminal, { value: values = [], file }: PredictOptions): Promise<string> {
  if (file === undefined) {
    for (const value of values) checkJsonArgument(Buffer.from(value), '--value');
    return `[${values.join(',')}]`;
  }
  const text = (await readJson(file, terminal)).toString();
  if (/^\s*\[/.test(text)) return text;
  throw new UsageError(`${sourceName(file)}: expected a JSON array of values; put a single value between [ and ]`);
}

/** The path of a model, or of one of its versions. */
function modelPath(name: string, version?: number): string {
  checkedName(name, 'a model');
  return `/${encodeURIComponent(name)}${version === undefined ? '' : `/versions/${version}`}`;
}

/** `path` is '' for the list of models. A `body` is JSON text, or the bytes of a model. */
async function callModels<Json>(
  port: HttpPort,
  method: Call['method'],
  path: string,
  body?: string | Uint8Array,
): Promise<Json> {
  const headers = { 'Content-Type': typeof body === 'string' ? 'application/json' : 'application/octet-stream' };
  try {
    return await callHttpPort<Json>(port, { method, path: BASE + path }, body === undefined ? {} : { headers, body });
  } catch (error) {
    if (!(error instanceof MissingRouteError)) throw error;
    const remedy = 'start it with `cairn serve --plugin models`, or with CAIRN_PLUGINS=models';
    throw new Error(`${port.http}: this node does not run the models plugin; ${remedy}`, {
      cause: error,
    });
  }
}

/**
 * The node takes any number of paths for an input, because a path may name an array. A forgotten
 * column would show only in the first prediction, so `cairn model push` says what looks wrong.
 * Only a table of a fixed width has columns. One path that the user chose is taken for an array.
 */
function inputWarnings(inputs: readonly InputSpec[], mappings: readonly string[]): string[] {
  return inputs.flatMap(({ name, shape, paths }) => {
    const columns = shape.length === 2 ? shape[1]! : -1;
    if (columns < 1 || paths.length === columns) return [];
    const input = `the input ${JSON.stringify(name)} has ${columns} ${columns === 1 ? 'column' : 'columns'}`;
    if (!mappings.some((mapping) => mapping.startsWith(`${name}=`))) {
      const remedy = `To fill it from other members, push again with --input ${name}=PATH,PATH`;
      return [
        `${input} and no --input, so predict and score expect each JSON value to have an array with the same ` +
          `name as the input. ${remedy}`,
      ];
    }
    if (paths.length === 1) return [];
    const result =
      paths.length > columns ? 'fail' : 'fail unless some paths hold arrays that fill the remaining columns';
    return [`${input}, but --input names ${paths.length} paths, so predict and score ${result}`];
  });
}

type TensorJson = TensorSpec & { readonly paths?: readonly string[] };

/** Each version has a row. `answer` is what `-o json` prints. */
function printModels(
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

/** For example `x FP32[-1,2] = age,orders`. The name comes from the file of a model, so it is untrusted. */
function tensorText({ name, datatype, shape, paths = [] }: TensorJson): string {
  const mapping = paths.length === 0 || (paths.length === 1 && paths[0] === name) ? '' : ` = ${paths.join(',')}`;
  return printable(`${name} ${datatype}[${shape.join(',')}]${mapping}`);
}

/** `-o raw` has a line for each key or value, with its outputs as JSON, or with `null`. */
function printPredictions(terminal: Terminal, output: OutputFormat, answer: PredictionJson): Promise<void> {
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
