// An operation has a route, a description, a metric label, a right, a cost, names for the audit log
// and a message of the binary protocol. If each of these had a list of its own, a new operation
// would be missing from some of them, and nothing would say so.
//
// So each operation defines all of that in one file, and this table is the only list. The routes of
// both HTTP ports, /openapi.json, the series of the metrics, the dispatch of the binary protocol
// and forwarding are derived from it. Its type demands an entry for each message of a Request in
// proto/client.proto, so a message without an operation does not compile. ../README.md has the
// steps for adding one.

import type { Body } from '../binary/requests.ts';
import { BATCH, BATCH_DELETE } from './batch.ts';
import { CLUSTER_MAP_OPERATION, HELLO, PING, RIGHTS } from './connection.ts';
import { DELETE } from './delete.ts';
import { ENABLE_ETCD } from './enable-etcd.ts';
import { ETCD_WRITE } from './etcd-write.ts';
import { DELETE_MANY, PATCH_MANY } from './filtered-write.ts';
import { GET } from './get.ts';
import { INDEXES_OPERATION } from './indexes.ts';
import { LOGIN } from './login.ts';
import { AUTH } from './management/auth.ts';
import { BACKUP } from './management/backup.ts';
import { CLUSTER } from './management/cluster.ts';
import { VERIFY } from './management/verify.ts';
import { COMPACT } from './management/compact.ts';
import { CONSOLE } from './management/console.ts';
import { DESCRIPTION } from './management/description.ts';
import { DIAGNOSIS } from './management/diagnosis.ts';
import { ETCD_LEASE_LISTS } from './management/etcd-leases.ts';
import { ETCD_KEYSPACE } from './management/etcd.ts';
import { FEEDS } from './management/feeds.ts';
import { HEALTH } from './management/health.ts';
import { HISTORY_WINDOW } from './management/history-window.ts';
import { RECENT_HISTORY } from './management/history.ts';
import { MIRROR_ROLE } from './management/mirror-role.ts';
import { ROLES } from './management/roles.ts';
import { SETTINGS } from './management/settings.ts';
import { SIZES } from './management/sizes.ts';
import { SPLIT } from './management/split.ts';
import { TOKENS } from './management/tokens.ts';
import { USERS } from './management/users.ts';
import { MIRROR } from './mirror.ts';
import { MULTI_GET } from './multi-get.ts';
import type { HttpOperation, Operation } from './operation.ts';
import { PATCH } from './patch.ts';
import { PLUGIN_LIST, PLUGIN_ROUTES } from './plugins.ts';
import { PORTS } from './ports.ts';
import { PUT } from './put.ts';
import { AGGREGATE, QUERY } from './query.ts';
import { DELETE_UNCHANGED, RANGE_DELETE } from './range-delete.ts';
import { RANGE, RANGE_MORE, RANGE_STOP } from './range.ts';
import { SCHEMAS } from './schemas.ts';
import { TXN } from './txn.ts';
import { UPDATE_ONE } from './update-one.ts';
import { VERSIONS } from './versions.ts';
import { WATCH } from './watch.ts';

/** The order is that of the paths in /openapi.json, and of the methods in the header `Allow`. */
const OPERATIONS = {
  get: GET,
  put: PUT,
  patch: PATCH,
  delete: DELETE,
  versions: VERSIONS,
  batch: BATCH,
  multiGet: MULTI_GET,
  batchDelete: BATCH_DELETE,
  txn: TXN,
  range: RANGE,
  rangeMore: RANGE_MORE,
  rangeStop: RANGE_STOP,
  rangeDelete: RANGE_DELETE,
  deleteUnchanged: DELETE_UNCHANGED,
  etcd: ETCD_WRITE,
  enableEtcd: ENABLE_ETCD,
  query: QUERY,
  aggregate: AGGREGATE,
  patchMany: PATCH_MANY,
  deleteMany: DELETE_MANY,
  updateOne: UPDATE_ONE,
  indexes: INDEXES_OPERATION,
  schemas: SCHEMAS,
  watch: WATCH,
  pluginList: PLUGIN_LIST,
  pluginRoutes: PLUGIN_ROUTES,
  mirror: MIRROR,
  hello: HELLO,
  ping: PING,
  clusterMap: CLUSTER_MAP_OPERATION,
  rights: RIGHTS,
  login: LOGIN,
  auth: AUTH,
  users: USERS,
  roles: ROLES,
  tokens: TOKENS,
  console: CONSOLE,
  backup: BACKUP,
  feeds: FEEDS,
  mirrorRole: MIRROR_ROLE,
  etcdKeyspace: ETCD_KEYSPACE,
  etcdLeases: ETCD_LEASE_LISTS,
  settings: SETTINGS,
  ports: PORTS,
  health: HEALTH,
  cluster: CLUSTER,
  split: SPLIT,
  compact: COMPACT,
  verify: VERIFY,
  history: RECENT_HISTORY,
  diagnosis: DIAGNOSIS,
  sizes: SIZES,
  historyWindow: HISTORY_WINDOW,
  description: DESCRIPTION,
} satisfies { readonly [B in Body]: Operation<B> } & Readonly<Record<string, HttpOperation>>;

export const ALL_OPERATIONS: readonly HttpOperation[] = Object.values(OPERATIONS);

export function operationOf(body: Body): Operation<Body> {
  return OPERATIONS[body];
}
