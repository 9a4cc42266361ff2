import { AuthError } from '../../client/index.ts';
import type { Plugin, RouteMethod, RouteRequest } from '../runtime/types.ts';
import { objectOf } from './body.ts';
import type { ModelListJson } from './model-json.ts';
import type { Models } from './models.ts';
import { predict } from './predict/predict.ts';
import { push } from './push.ts';
import { addRoute } from './refusal.ts';
import type { Runtime } from './runtime/runtime.ts';
import { deleteModel, deleteVersion, listModels, useVersion } from './store/catalog.ts';
import { checkedModelName, checkedVersion } from './store/keys.ts';
import { deleteOrphanParts } from './store/parts.ts';

const MODEL = '/v2/models/:name';
const VERSION = `${MODEL}/versions/:version`;

type ModelChange = (request: RouteRequest, name: string) => Promise<unknown>;

export function addModelRoutes(plugin: Plugin, models: Models, runtime: Runtime): void {
  /** A change can leave orphaned parts, whether it fails or not. A failure to remove them does not fail the call. */
  const addChange = (method: RouteMethod, path: string, change: ModelChange): void =>
    addRoute(plugin, method, path, async (request) => {
      const name = checkedModelName(request.params['name']);
      try {
        return await change(request, name);
      } finally {
        await deleteOrphanParts(request.cairn, name).catch((error: unknown) => {
          if (error instanceof AuthError) return;
          plugin.log.warn(
            { model: name, error: String(error) },
            'could not delete stored data that a model no longer uses; ' +
              "the cleanup is repeated at the model's next change",
          );
        });
      }
    });

  addRoute(plugin, 'GET', '/v2/models', async ({ cairn }): Promise<ModelListJson> => {
    return { items: await listModels(cairn) };
  });
  addChange('POST', `${MODEL}/versions`, (request) => push(runtime, request));
  addRoute(plugin, 'PUT', `${MODEL}/current`, async ({ params, body, cairn }) => {
    const name = checkedModelName(params['name']);
    const version = checkedVersion(objectOf(body, ['version'])['version']);
    await useVersion(cairn, name, version);
    return { name, version };
  });
  addChange('DELETE', MODEL, async ({ cairn }, name) => ({ name, deleted: await deleteModel(cairn, name) }));
  addChange('DELETE', VERSION, async ({ params, cairn }, name) => {
    const version = checkedVersion(params['version']);
    await deleteVersion(cairn, name, version);
    return { name, deleted: [version] };
  });
  for (const path of [MODEL, VERSION])
    addRoute(plugin, 'POST', `${path}/predict`, (request) => predict(models, request));
}
