// An operation has a route, a description, a metric label, a right, a cost, names for the audit log
// and a message of the binary protocol. If each of these had a list of its own, a new operation
// would be missing from some of them, and nothing would say so.
//
// So each operation defines all of that in one file, and this table is the only list. The routes of
// both HTTP ports, /openapi.json, the series of the metrics, the dispatch of the binary protocol
// and forwarding are derived from it. Its type demands an entry for each message of a Request in
// proto/client.proto, so a message without an operation does not compile. ../README.md has the
// steps for adding one.

import type { Body } from '../binary/requests.js';
import { BATCH, BATCH_DELETE } from './batch.js';
import { CLUSTER_MAP_OPERATION, HELLO, PING, RIGHTS } from './connection.js';
import { DELETE } from './delete.js';
import { ENABLE_ETCD } from './enable-etcd.js';
import { ETCD_WRITE } from './etcd-write.js';
import { DELETE_MANY, PATCH_MANY } from './filtered-write.js';
import { GET } from './get.js';
import { INDEXES_OPERATION } from './indexes.js';
import { LOGIN } from './login.js';
import { AUTH } from './management/auth.js';
import { BACKUP } from './management/backup.js';
import { CLUSTER } from './management/cluster.js';
import { VERIFY } from './management/verify.js';
import { COMPACT } from './management/compact.js';
import { CONSOLE } from './management/console.js';
import { DESCRIPTION } from './management/description.js';
import { DIAGNOSIS } from './management/diagnosis.js';
import { ETCD_LEASE_LISTS } from './management/etcd-leases.js';
import { ETCD_KEYSPACE } from './management/etcd.js';
import { FEEDS } from './management/feeds.js';
import { HEALTH } from './management/health.js';
import { HISTORY_WINDOW } from './management/history-window.js';
import { RECENT_HISTORY } from './management/history.js';
import { MIRROR_ROLE } from './management/mirror-role.js';
import { ROLES } from './management/roles.js';
import { SETTINGS } from './management/settings.js';
import { SIZES } from './management/sizes.js';
import { SPLIT } from './management/split.js';
import { TOKENS } from './management/tokens.js';
import { USERS } from './management/users.js';
import { MIRROR } from './mirror.js';
import { MULTI_GET } from './multi-get.js';
import type { HttpOperation, Operation } from './operation.js';
import { PATCH } from './patch.js';
import { PLUGIN_LIST, PLUGIN_ROUTES } from './plugins.js';
import { PORTS } from './ports.js';
import { PUT } from './put.js';
import { AGGREGATE, QUERY } from './query.js';
import { DELETE_UNCHANGED, RANGE_DELETE } from './range-delete.js';
import { RANGE, RANGE_MORE, RANGE_STOP } from './range.js';
import { SCHEMAS } from './schemas.js';
import { TXN } from './txn.js';
import { VERSIONS } from './versions.js';
import { WATCH } from './watch.js';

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
