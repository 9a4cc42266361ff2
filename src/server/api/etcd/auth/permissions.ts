// etcd's permissions as the rules of a role. A permission is identified by the keys that it covers. A rule that covers
// other keys than etcd's is never changed.

import { compareBytes } from '../../../../base/bytes.ts';
import { CairnError } from '../../../../base/errors.ts';
import { ETCD_KEYS } from '../../../../base/etcd-keys.ts';
import { immediateSuccessor, withinPrefix, without, type KeyRange } from '../../../../base/key-ranges.ts';
import { KEY_RIGHTS, rulesOf, type KeyRight, type Role, type Rule } from '../../../../base/roles.ts';
import { rangeOfRule, ruleOfRange } from '../../../../database/access/rule-ranges.ts';
import { etcdError } from '../../../../database/commands/etcd/errors.ts';
import { etcdKeyOf, isOneKey, NO_VALUE, userRangeOf } from '../../../../database/commands/etcd/layout.ts';
import type { Permission } from '../../../../encoding/codec/etcd-auth-messages.ts';
import type { KeySpan } from '../../../../encoding/codec/etcd-messages.ts';
import { MAX_ACCESS_BODY_BYTES } from '../../operations/management/access-policy.ts';

/** The name of etcd's privileged user and role. */
export const ROOT = 'root';
export const ROOT_ROLE: Role = {
  name: ROOT,
  allow: [{ prefix: '{etcd}', rights: KEY_RIGHTS }, { cluster: ['admin'] }],
};

const RIGHTS_BY_TYPE: readonly (readonly KeyRight[])[] = [['read'], ['write'], KEY_RIGHTS];
/** As `key`, this is the smallest key. As `range_end`, it means that the range has no end. */
const ZERO = Uint8Array.of(0);

/** What the role allows within the keyspace, sorted by key. */
export function permissionsOf({ allow }: Role): Permission[] {
  const permissions = allow.flatMap((rule) => {
    if ('cluster' in rule) return [];
    const span = spanOf(rangeOfRule(rule));
    const permType = RIGHTS_BY_TYPE.findIndex((rights) => rule.rights.every((right) => rights.includes(right)));
    return span === null ? [] : [{ ...span, permType }];
  });
  return permissions.sort((a, b) => compareBytes(a.key, b.key));
}

/** Replaces an earlier permission for the same keys. */
export function withPermission(role: Role, permission: Permission): Role {
  const range = rangeOf(permission);
  const rights = RIGHTS_BY_TYPE[permission.permType];
  if (rights === undefined || spanOf(range) === null) throw etcdError('invalid_auth_management');
  if (isBuiltIn(role, range)) return role;
  const rule = ruleOfRange(range.startKey, range.endKey!, rights);
  // A restore sets the role through the management API, so the role must stay within the limits of that API.
  const next = { ...role, allow: rulesOf([...otherRules(role, range), rule]) };
  const bytes = Buffer.byteLength(JSON.stringify(next));
  if (bytes <= MAX_ACCESS_BODY_BYTES) return next;
  throw new CairnError(
    'too_large',
    `this permission would make the role too large: expected at most ${MAX_ACCESS_BODY_BYTES} bytes of JSON, ` +
      `found ${bytes}; grant the permission to another role`,
  );
}

export function withoutPermission(role: Role, span: KeySpan): Role {
  const range = rangeOf(span);
  if (isBuiltIn(role, range)) throw etcdError('invalid_auth_management');
  const next = { ...role, allow: otherRules(role, range) };
  if (permissionsOf(next).some((each) => isSameRange(rangeOf(each), range))) throw reachesOutside(role, 'set');
  if (next.allow.length === role.allow.length) throw etcdError('permission_not_granted');
  return next;
}

/** Throws if the role has a rule that etcd's API could not have made. */
export function mustBeDeletable(role: Role): void {
  const isOfEtcd = (rule: Rule): boolean =>
    'cluster' in rule
      ? role.name === ROOT && rule.cluster.includes('admin')
      : without(rangeOfRule(rule), [ETCD_KEYS]).length === 0;
  if (!role.allow.every(isOfEtcd)) throw reachesOutside(role, 'delete');
}

function reachesOutside({ name }: Role, command: string): CairnError {
  const problem = `the role "${name}" would lose rights outside the etcd keyspace`;
  return new CairnError('access_refused', `${problem}; run \`cairn role ${command} ${name}\``);
}

/** As in etcd, the role `root` keeps its rights to all keys. */
function isBuiltIn(role: Role, range: KeyRange): boolean {
  return role.name === ROOT && isSameRange(range, ETCD_KEYS) && otherRules(role, range).length < role.allow.length;
}

function otherRules({ allow }: Role, range: KeyRange): Rule[] {
  return allow.filter((rule) => 'cluster' in rule || !isSameRange(rangeOfRule(rule), range));
}

function isSameRange(a: KeyRange, b: KeyRange): boolean {
  return without(a, [b]).length === 0 && without(b, [a]).length === 0;
}

/** A range from the smallest key on includes the bare prefix, because Compact requires a right on the whole prefix. */
function rangeOf(span: KeySpan): KeyRange {
  const isFromSmallest = !isOneKey(span) && compareBytes(span.key, ZERO) === 0;
  return userRangeOf(isFromSmallest ? { key: NO_VALUE, rangeEnd: span.rangeEnd } : span);
}

/** The etcd keys of a range of user keys, or null if the range has none. */
function spanOf({ startKey, endKey }: KeyRange): KeySpan | null {
  const [start, end] = withinPrefix(ETCD_KEYS.startKey, startKey, endKey);
  if (compareBytes(start, end!) >= 0) return null;
  const key = start.length === ETCD_KEYS.startKey.length ? ZERO : etcdKeyOf(start);
  if (compareBytes(end!, ETCD_KEYS.endKey!) === 0) return { key, rangeEnd: ZERO };
  const rangeEnd = etcdKeyOf(end!);
  if (compareBytes(key, rangeEnd) >= 0) return null;
  return { key, rangeEnd: compareBytes(immediateSuccessor(start), end!) === 0 ? NO_VALUE : rangeEnd };
}
