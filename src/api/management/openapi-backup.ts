import { duration, integer, json, object, problem, string, type Schema } from '../operations/openapi-parts.js';

const tags = ['management'];
const status: Schema = object(
  {
    address: { type: ['string', 'null'], description: 'null: there is no backup' },
    endpoint: { ...string, description: 'for S3: the store that the node writes to' },
    keep: string,
    baseEverySeconds: integer,
    node: { type: ['string', 'null'], description: 'the node that keeps the backup now' },
    state: { enum: ['starting', 'copying', 'following', 'trouble'] },
    restorableUntil: { type: ['string', 'null'], format: 'date-time' },
    copiedKeys: { ...integer, description: 'of the base that is being copied' },
    trouble: { type: ['string', 'null'] },
  },
  ['address'],
);
const answers: Schema = {
  200: { description: 'the backup now', content: json(status) },
  400: problem('invalid_request, invalid_json'),
  409: problem('backup_refused: the place can not be used, or another cluster has its backup there'),
  503: problem('unavailable: the cluster map has no leader'),
};

export const BACKUP_PATHS: Record<string, Schema> = {
  '/api/v1/backup': {
    get: { tags, operationId: 'backup', responses: answers },
    put: {
      tags,
      operationId: 'startBackup',
      description: 'From now on the cluster copies all that is written to this place.',
      requestBody: {
        required: true,
        content: json(
          object(
            {
              address: {
                ...string,
                description: 's3://bucket/prefix, or a folder that all nodes mount',
                examples: ['/mnt/backup'],
              },
              keep: {
                ...string,
                description: 'every second of 7 days, then a state a week and a month',
                examples: ['7d,4w,12m'],
              },
              baseEvery: { ...duration, description: 'time between two whole copies', examples: ['1d'] },
              endpoint: {
                ...string,
                description: 'this and the next: for S3; without them the environment of the nodes counts',
              },
              region: string,
              addressing: { enum: ['path', 'virtual'], description: 'whether path or host name has the bucket' },
              accessKeyId: string,
              secretAccessKey: string,
              sessionToken: string,
            },
            ['address'],
          ),
        ),
      },
      responses: answers,
    },
    delete: {
      tags,
      operationId: 'stopBackup',
      description: 'The files stay.',
      responses: answers,
    },
  },
};
