import type { Logins } from '../../access/logins.js';
import { BATCH_DELETE, BATCH_GET, BATCH_PUT } from '../operations/batch.js';
import { DELETE } from '../operations/delete.js';
import { GET } from '../operations/get.js';
import { loginRoute, LOGOUT } from '../operations/login.js';
import { PATCH } from '../operations/patch.js';
import { portsRoute, type HttpPortName, type OpenPorts } from '../operations/ports.js';
import { PUT } from '../operations/put.js';
import { RANGE_DELETE } from '../operations/range-delete.js';
import { RANGE_PATH, rangeOrKey } from '../operations/range.js';
import type { Routes } from './routes.js';
import { addSchemaRoutes, type SchemaCalls } from '../operations/schemas.js';
import { TXN } from '../operations/txn.js';
import { WATCH } from '../operations/watch.js';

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
