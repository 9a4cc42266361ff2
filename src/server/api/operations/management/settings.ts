import { described, inPath, integer, object, problem } from '../openapi-parts.ts';
import { jsonRoute, managementOperation, decodedName } from './json-route.ts';

const MAX_BODY_BYTES = 1 << 20;

/** Puts back a cluster setting that a backup has as a whole. `cairn restore` calls it. */
export const SETTINGS = managementOperation(
  jsonRoute({
    right: 'admin',
    method: 'put',
    path: '/api/v1/settings/{name}',
    parameters: [inPath('name')],
    argument: decodedName,
    operationId: 'restoreSetting',
    summary: 'Restore a cluster setting from a backup',
    description:
      'Replaces one cluster setting with the JSON document that a backup contains for it. ' +
      'To restore schemas and users, use the calls for schemas and users instead.',
    body: { schema: object({ document: { type: 'object' } }), maxBytes: MAX_BODY_BYTES },
    responses: {
      200: described('the setting is stored', object({ epoch: integer })),
      400: problem('invalid_request: the document is not valid for this setting'),
      404: problem('name_not_found: this call cannot restore a setting of this name'),
      409: problem('read_only: this cluster is a mirror; send the request to its source cluster'),
    },
    answer: async ({ argument, members }, { settings }) => ({
      epoch: await settings.restore(argument, members.value('document')),
    }),
  }),
);
