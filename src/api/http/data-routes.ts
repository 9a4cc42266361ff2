import type { Logins } from '../../access/logins.js';
import { BATCH_DELETE, BATCH_GET, BATCH_PUT } from './handlers/batch.js';
import { DELETE } from './handlers/delete.js';
import { GET } from './handlers/get.js';
import { loginRoute, LOGOUT } from './handlers/login.js';
import { PATCH } from './handlers/patch.js';
import { portsRoute, type HttpPortName, type OpenPorts } from './handlers/ports.js';
import { PUT } from './handlers/put.js';
import { RANGE_DELETE } from './handlers/range-delete.js';
import { RANGE_PATH, rangeOrKey } from './handlers/range.js';
import type { Routes } from './routes.js';
import { addSchemaRoutes, type SchemaCalls } from './handlers/schemas.js';
import { TXN } from './handlers/txn.js';
import { WATCH } from './handlers/watch.js';

export interface DataCalls {
  readonly schemas: SchemaCalls;
  /** Undefined: nobody can log in. */
  readonly logins?: Pick<Logins, 'login' | 'knows'> | undefined;
  /** Default: the node tells none. */
  readonly openPorts?: OpenPorts | undefined;
}

/** The calls for data. Both ports have them: the console may only call the port that it comes from. */
export function addDataRoutes(routes: Routes, port: HttpPortName, { schemas, logins, openPorts }: DataCalls): void {
  const key = '/api/v1/kv/*';
  routes.read(key, GET);
  routes.read(RANGE_PATH, rangeOrKey);
  routes.write('put', key, PUT);
  routes.write('patch', key, PATCH);
  routes.write('delete', key, DELETE);
  routes.write('post', '/api/v1/kv/batch', BATCH_PUT);
  routes.write('post', '/api/v1/kv/batch/get', BATCH_GET);
  routes.write('post', '/api/v1/kv/batch/delete', BATCH_DELETE);
  routes.write('post', `${RANGE_PATH}/delete`, RANGE_DELETE);
  routes.write('post', '/api/v1/kv/txn', TXN);
  routes.read('/api/v1/watch', WATCH);
  routes.read('/api/v1/ports', portsRoute(port, openPorts));
  addSchemaRoutes(routes, schemas);
  if (logins === undefined) return;
  routes.write('post', '/api/v1/auth/login', loginRoute(logins));
  routes.write('delete', '/api/v1/auth/login', LOGOUT);
}
