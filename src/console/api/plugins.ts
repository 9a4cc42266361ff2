import type { PluginsJson } from '../../base/plugin-json.js';
import { requestJson } from './request.js';

export const PLUGINS = '/api/v1/plugins';

export function readPlugins(signal: AbortSignal): Promise<PluginsJson> {
  return requestJson('GET', PLUGINS, { signal });
}
