import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SILENT_LOGGER } from '../../../src/base/logger.js';
import { DAY_MS } from '../../../src/database/access/auth-config.js';
import type { Identity } from '../../../src/database/access/identity.js';
import { monitorTokens } from '../../../src/server/node/monitors.js';
import { startApi } from '../../server/api/http/every-route.js';
import { runCli } from '../../cli/run-cli.js';
import { peopledAccess, type MemoryAccess } from './memory-access.js';

function create(access: MemoryAccess, id: string, days: number): Identity {
  const expiresAtMs = access.now + days * DAY_MS;
  access.apply({ what: 'token', token: { id, user: 'ann', note: '', createdAtMs: access.now, expiresAtMs } });
  return access.known.identify(access.known.tokenFor('ann', id, expiresAtMs));
}

function pass(access: MemoryAccess, days: number): void {
  access.now += days * DAY_MS;
  access.known.tick();
}

function expiring({ known }: MemoryAccess): string[] {
  return known.tokensInUse.expiring().map(({ id }) => id);
}

test('a token in use is reported during its last 14 days, but neither an abandoned token nor a login is', () => {
  const access = peopledAccess();
  const [monthly, abandoned] = [create(access, 't-monthly', 90), create(access, 't-abandoned', 90)];
  create(access, 't-unused', 90);
  abandoned.refusal();
  monthly.refusal();
  pass(access, 60);
  monthly.refusal();
  assert.deepEqual(expiring(access), []);
  pass(access, 17);
  access.known.identify(access.tokenOf('ann')).refusal();
  assert.deepEqual(expiring(access), ['t-monthly']);
  pass(access, 13);
  assert.deepEqual(expiring(access), []);
});

test('a token is reported until its revocation, although its user has a newer token', () => {
  const access = peopledAccess();
  const old = create(access, 't-old', 10);
  old.refusal();
  create(access, 't-new', 90).refusal();
  pass(access, 1 / 24);
  assert.deepEqual(expiring(access), ['t-old']);
  access.apply({ what: 'no-token', id: 't-old', nowMs: access.now, expiresAtMs: access.now });
  assert.deepEqual(expiring(access), []);
  assert.match(old.refusal()!.message, /revoked/);
});

test('the log names an expiring token once a day', () => {
  const access = peopledAccess();
  create(access, 't-1', 10).refusal();
  const lines: object[] = [];
  let fire = (): void => undefined;
  const setTimer = (_: number, callback: () => void) => ((fire = callback), { cancel: () => undefined });
  const logger = { ...SILENT_LOGGER, warn: (fields: object) => void lines.push(fields) };
  monitorTokens(access.known.tokensInUse, { ...access.clock, setTimer }, logger);
  for (let i = 0; i < 4; i++) {
    fire();
    pass(access, 0.5);
  }
  const line = { tokenId: 't-1', user: 'ann', expiresAt: '2026-01-11T00:00:00.000Z' };
  assert.deepEqual(lines, [line, line]);
});

test('an expired token is reported as expired after it has left the list', () => {
  const access = peopledAccess();
  const old = create(access, 't-old', 1);
  pass(access, 1);
  create(access, 't-new', 1);
  assert.match(old.refusal()!.message, /has expired/);
});

test('`token list` marks expired tokens, and those whose signing key was replaced', async (t) => {
  const access = peopledAccess();
  create(access, 't-1', 10).refusal();
  access.apply({ what: 'key', key: access.access.newKey(), isOnly: true });
  create(access, 't-2', 1);
  create(access, 't-3', 10);
  access.apply({ what: 'key', key: access.access.newKey(), isOnly: false });
  pass(access, 1);
  assert.deepEqual(expiring(access), []);
  const { managementPort } = await startApi(t, { accessCalls: access });
  const words = ['token', 'list', '--management', `127.0.0.1:${managementPort}`];
  const { out } = await runCli(words, '', { CAIRN_TOKEN: access.tokenOf('ann') });
  assert.match(out, /STATE\nt-1 .* revoked\nt-2 .* expired\nt-3 .* valid\n/);
});

test('a full document still allows replacing the keys, which marks each token', () => {
  const access = peopledAccess();
  const token = create(access, 't-1', 10);
  const fill = (length: number): unknown =>
    access.apply({ what: 'role', role: { name: 'large', allow: [{ key: 'k'.repeat(length), rights: ['read'] }] } });
  const free = (1 << 20) - JSON.stringify(fill(0)).length;
  assert.throws(() => fill(free + 1), { code: 'too_large' });
  fill(free);
  access.apply({ what: 'key', key: access.access.newKey(), isOnly: true });
  assert.match(token.refusal()!.message, /revoked/);
  assert.ok(JSON.stringify(fill(free - 1)).length > 1 << 20, 'a change that adds nothing is still accepted');
});
