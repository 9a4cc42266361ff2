// The routes of the Open Inference Protocol (KServe v2) over REST, with tensors as JSON. Its clients
// take the address of the plugin as that of a server. The protocol writes versions as strings.

import { createRequire } from 'node:module';
import { packageFile } from '../../base/package-file.ts';
import type { Plugin, RouteRequest } from '../runtime/types.ts';
import { readInferenceRequest } from './inference-request.ts';
import type { Models } from './models.ts';
import { addRoute } from './refusal.ts';
import { elementsOf, type TensorSpec } from './tensor.ts';

const PLATFORM = 'onnx_onnxv1';

export function addInferenceRoutes(plugin: Plugin, models: Models): void {
  const { version } = createRequire(packageFile('.'))('./package.json') as { version: string };
  // The protocol's OpenAPI description has the slash, and its text and its clients have none.
  for (const path of ['/v2', '/v2/']) addRoute(plugin, 'GET', path, () => ({ name: 'cairn', version, extensions: [] }));
  addRoute(plugin, 'GET', '/v2/health/live', () => ({ live: true }));
  // Models are loaded by their first call, so the plugin is ready whenever it answers. The text of
  // the protocol names the member `live`, and the client of KServe reads `ready`.
  addRoute(plugin, 'GET', '/v2/health/ready', () => ({ live: true, ready: true }));
  for (const model of ['/v2/models/:name', '/v2/models/:name/versions/:version']) {
    addRoute(plugin, 'GET', model, (request) => metadata(models, request));
    addRoute(plugin, 'GET', `${model}/ready`, (request) => ready(models, request));
    addRoute(plugin, 'POST', `${model}/infer`, (request) => infer(models, request));
  }
}

async function metadata(models: Models, request: RouteRequest): Promise<object> {
  const { name = '', version } = request.params;
  const [model, versions] = await Promise.all([
    models.describe(request, name, version),
    models.versionsOf(request, name),
  ]);
  return {
    name,
    versions: versions.map(String),
    platform: PLATFORM,
    inputs: model.inputs.map(tensorMetadata),
    outputs: model.outputs.map(tensorMetadata),
    properties: { version: String(model.version) },
  };
}

function tensorMetadata({ name, datatype, shape }: TensorSpec): TensorSpec {
  return { name, datatype, shape };
}

/** Clients take any status but 200 for "not ready". */
async function ready(models: Models, request: RouteRequest): Promise<object> {
  const { name = '', version } = request.params;
  await models.open(request, name, version);
  return { name, ready: true };
}

async function infer(models: Models, request: RouteRequest): Promise<object> {
  const { name = '', version } = request.params;
  const { id, inputs, outputNames } = readInferenceRequest(request.body);
  const model = await models.open(request, name, version);
  const tensors = await model.run(inputs, outputNames);
  const outputs = (outputNames ?? [...tensors.keys()]).map((outputName) => {
    const tensor = tensors.get(outputName)!;
    return { name: outputName, datatype: tensor.datatype, shape: tensor.shape, data: elementsOf(tensor) };
  });
  return { model_name: name, model_version: String(model.version), id, outputs };
}
