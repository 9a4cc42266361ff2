import { boolean, integer, json, object, string, type Schema } from '../operations/openapi-parts.js';

export const PORTS_PATHS: Schema = {
  '/api/v1/ports': {
    get: {
      tags: ['data'],
      operationId: 'ports',
      summary: 'the ports on which this node listens; needs no token',
      responses: {
        200: {
          description: '`port` is the one that answers. A starting node lists those that are open',
          content: json(
            object({
              nodeId: string,
              ready: boolean,
              port: { enum: ['http', 'management'] },
              clusterId: string,
              ports: object({ http: integer, management: integer, client: integer }, []),
            }),
          ),
        },
      },
    },
  },
};
