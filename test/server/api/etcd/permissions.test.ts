import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ETCD_KEYS } from '../../../../src/base/etcd-keys.ts';
import { ADMIN_ROLE, rulesOf, type Role } from '../../../../src/base/roles.ts';
import { Grants } from '../../../../src/database/access/grants.ts';
import type { Permission } from '../../../../src/encoding/codec/etcd-auth-messages.ts';
import {
  mustBeDeletable,
  permissionsOf,
  ROOT_ROLE,
  withoutPermission,
  withPermission,
} from '../../../../src/server/api/etcd/auth/permissions.ts';

const EMPTY: Role = { name: 'app', allow: [] };
const KEYS = ['\0', '\0\0', '%41', 'A', 'a', 'a\0', 'a\xff', 'b', '\xc3\xa4', '\xef\xbb\xbf', '\xff', '\xff\xff'];

function read(key: string, rangeEnd = ''): Permission {
  return { permType: 0, key: Buffer.from(key, 'latin1'), rangeEnd: Buffer.from(rangeEnd, 'latin1') };
}

test('a stored permission allows exactly its keys, and can be revoked as it is listed', () => {
  for (const start of KEYS) {
    for (const end of ['', '\0', ...KEYS.filter((key) => key > start)]) {
      const role = JSON.parse(JSON.stringify(withPermission(EMPTY, read(start, end)))) as Role;
      const allows = (key: string): boolean =>
        new Grants([role]).allowsKey('read', Buffer.from(key, 'latin1'), 0, key.length);
      assert.deepEqual(
        KEYS.filter((key) => allows(`{etcd}${key}`)),
        KEYS.filter((key) => (end === '' ? key === start : key >= start && (end === '\0' || key < end))),
      );
      assert.ok(!['{etcd~', '{etcd|', 'a', '\xff'].some(allows));
      assert.deepEqual(withoutPermission(role, permissionsOf(role)[0]!), EMPTY);
    }
  }
});

test('a permission for all keys covers the whole keyspace', () => {
  assert.ok(new Grants([withPermission(EMPTY, read('\0', '\0'))]).allowsRange('read', ETCD_KEYS));
});

test('a permission without keys or with an unknown type is rejected', () => {
  for (const permission of [read(''), read('b', 'a'), read('a', 'a'), { ...read('a'), permType: 3 }]) {
    assert.throws(() => withPermission(EMPTY, permission), /invalid auth management/);
  }
});

test('rules outside the keyspace and the rate limit survive', () => {
  const role = { ...ADMIN_ROLE, rateLimit: '5/s' };
  assert.deepEqual(withoutPermission(withPermission(role, read('a')), read('a')), role);
  assert.throws(() => withoutPermission(role, read('\0', '\0')), /cairn role set admin/);
  assert.throws(() => mustBeDeletable(role), /cairn role delete admin/);
  assert.deepEqual(permissionsOf({ ...EMPTY, allow: [{ prefix: 'orders/', rights: ['read'] }] }), []);
});

test('the role root keeps its rights', () => {
  assert.deepEqual(withPermission(ROOT_ROLE, read('\0', '\0')), ROOT_ROLE);
  assert.throws(() => withoutPermission(ROOT_ROLE, read('\0', '\0')), /invalid auth management/);
});

test('a role stays small enough to be restored', () => {
  const fill = (suffix: string): Role =>
    Array.from({ length: 101 }, (_, i) => read(`${i}${suffix}`)).reduce(withPermission, EMPTY);
  assert.throws(() => fill(''), /at most 100 rules/);
  assert.throws(() => fill('x'.repeat(4000)), { code: 'too_large' });
});

test('a range rule with a malformed bound is rejected', () => {
  for (const end of ['100%', '%f', null, 7]) {
    assert.throws(() => rulesOf([{ start: '', end, rights: ['read'] }]), /allow\[0\]\.end/);
  }
});

test('a range rule must end after its start, in the order of bytes', () => {
  const parse = (start: string, end: string): unknown => rulesOf([{ start, end, rights: ['read'] }]);
  for (const end of ['', 'a', 'b', '%62']) assert.throws(() => parse('b', end), /allow\[0\]\.end: .* sorts after "b"/);
  for (const end of ['b%00', '%FF']) assert.doesNotThrow(() => parse('b', end));
  assert.doesNotThrow(() => parse('\uffff', '\u{10000}'));
});
