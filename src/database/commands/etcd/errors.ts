import { CairnError, type ErrorCode, type ErrorExtra } from '../../../base/errors.ts';

/** Clients of etcd recognize an error by its text, so all texts except the first three are fixed. */
const ERRORS = {
  not_enabled: ['invalid_request', 'the etcd keyspace of this cluster is not enabled; run `cairn etcd enable`'],
  importing: ['invalid_request', 'the etcd keyspace is closed until `cairn etcd import` ends with --finish or --abort'],
  import_replaced: [
    'precondition_failed',
    'this run of `cairn etcd import` cannot continue, ' +
      'because the import has ended or the run was replaced by a newer one; see `cairn etcd status`',
  ],
  empty_key: ['invalid_key', 'etcdserver: key is not provided'],
  key_not_found: ['invalid_request', 'etcdserver: key not found'],
  value_provided: ['invalid_request', 'etcdserver: value is provided'],
  lease_provided: ['invalid_request', 'etcdserver: lease is provided'],
  too_many_operations: ['too_large', 'etcdserver: too many operations in txn request'],
  duplicate_key: ['invalid_request', 'etcdserver: duplicate key given in txn request'],
  invalid_sort: ['invalid_request', 'etcdserver: invalid sort option'],
  request_too_large: ['too_large', 'etcdserver: request is too large'],
  compacted: ['history_gone', 'etcdserver: mvcc: required revision has been compacted'],
  future_revision: ['invalid_request', 'etcdserver: mvcc: required revision is a future revision'],
  session_expired: ['precondition_failed', 'mutex: session is expired'],
  not_elected: ['precondition_failed', 'election: not leader'],
  nobody_elected: ['key_not_found', 'election: no leader'],
  missing_leader_key: ['invalid_request', '"leader" field must be provided'],
  lease_not_found: ['key_not_found', 'etcdserver: requested lease not found'],
  lease_exists: ['precondition_failed', 'etcdserver: lease already exists'],
  ttl_too_large: ['invalid_request', 'etcdserver: too large lease TTL'],
  auth_not_enabled: ['precondition_failed', 'etcdserver: authentication is not enabled'],
  auth_failed: ['unauthenticated', 'etcdserver: authentication failed, invalid user ID or password'],
  invalid_auth_management: ['invalid_request', 'etcdserver: invalid auth management'],
  empty_user: ['invalid_request', 'etcdserver: user name is empty'],
  user_exists: ['precondition_failed', 'etcdserver: user name already exists'],
  user_not_found: ['precondition_failed', 'etcdserver: user name not found'],
  empty_role: ['invalid_request', 'etcdserver: role name is empty'],
  role_exists: ['precondition_failed', 'etcdserver: role name already exists'],
  role_not_found: ['precondition_failed', 'etcdserver: role name not found'],
  role_not_granted: ['precondition_failed', 'etcdserver: role is not granted to the user'],
  permission_not_given: ['invalid_request', 'etcdserver: permission not given'],
  permission_not_granted: ['precondition_failed', 'etcdserver: permission is not granted to the role'],
} as const satisfies Readonly<Record<string, readonly [ErrorCode, string]>>;

export type EtcdReason = keyof typeof ERRORS;

export function etcdError(reason: EtcdReason, extra?: ErrorExtra): CairnError {
  const [code, text] = ERRORS[reason];
  return new CairnError(code, text, { extra: { ...extra, etcd: reason } });
}

/** Returns null for an error that `etcdError` has not made. The reason survives forwarding. */
export function etcdReasonOf({ extra }: CairnError): EtcdReason | null {
  const reason = extra?.['etcd'];
  return typeof reason === 'string' && Object.hasOwn(ERRORS, reason) ? (reason as EtcdReason) : null;
}
