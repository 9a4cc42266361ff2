import type { PluginsJson } from '../../base/plugin-json.js';
import type { ModelListJson } from '../../plugins/models/model-json.js';
import { requestJson } from './request.js';

export const PLUGINS = '/api/v1/plugins';

export function readPlugins(signal: AbortSignal): Promise<PluginsJson> {
  return requestJson('GET', PLUGINS, { signal });
}

export function readModels(signal: AbortSignal): Promise<ModelListJson> {
  return requestJson('GET', `${PLUGINS}/models/v2/models`, { signal });
}
