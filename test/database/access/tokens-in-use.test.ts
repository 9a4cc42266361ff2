import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SILENT_LOGGER } from '../../../src/base/logger.ts';
import { DAY_MS } from '../../../src/database/access/auth-config.ts';
import type { Identity } from '../../../src/database/access/identity.ts';
import { monitorTokens } from '../../../src/server/node/monitors.ts';
import { startApi } from '../../server/api/http/every-route.ts';
import { runCli } from '../../cli/run-cli.ts';
import { peopledAccess, type MemoryAccess } from './memory-access.ts';

function create(access: MemoryAccess, id: string, days: number, note = ''): Identity {
  const expiresAtMs = access.now + days * DAY_MS;
  access.apply({ what: 'token', token: { id, user: 'ann', note, createdAtMs: access.now, expiresAtMs } });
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

test('a token is reported until its revocation, although its user has newer tokens that do not replace it', () => {
  const access = peopledAccess();
  const old = create(access, 't-old', 10);
  old.refusal();
  create(access, 't-undeployed', 90);
  create(access, 't-other', 90, 'another program').refusal();
  pass(access, 9);
  assert.deepEqual(expiring(access), ['t-old']);
  access.apply({ what: 'no-token', id: 't-old', nowMs: access.now, expiresAtMs: access.now });
  assert.deepEqual(expiring(access), []);
  assert.match(old.refusal()!.message, /revoked/);
});

test('a short-lived token is reported only during the last sixth of its lifetime', () => {
  const access = peopledAccess();
  create(access, 't-1', 6).refusal();
  pass(access, 4.9);
  assert.deepEqual(expiring(access), []);
  pass(access, 0.2);
  assert.deepEqual(expiring(access), ['t-1']);
});

test('a token that is rotated in time is never reported, even without its revocation', () => {
  const access = peopledAccess();
  for (let day = 0; day < 10; day++) {
    const token = create(access, `t-${day}`, 1.25);
    for (let hour = 0; hour < 24; hour++) {
      token.refusal();
      assert.deepEqual(expiring(access), []);
      pass(access, 1 / 24);
    }
  }
});

test('the warning ends minutes after a new token has taken over, and returns if the old token is used again', () => {
  const access = peopledAccess();
  const old = create(access, 't-old', 90);
  pass(access, 80);
  old.refusal();
  create(access, 't-new', 90).refusal();
  assert.deepEqual(expiring(access), ['t-old']);
  pass(access, 6 / 1440);
  assert.deepEqual(expiring(access), []);
  assert.equal(access.known.tokensInUse.earliest()?.id, 't-new');
  old.refusal();
  assert.deepEqual(expiring(access), ['t-old']);
});

test('the token of a nightly job is reported between its runs, although another program uses a newer token', () => {
  const access = peopledAccess();
  const nightly = create(access, 't-nightly', 90);
  pass(access, 70);
  create(access, 't-other', 90).refusal();
  pass(access, 10);
  nightly.refusal();
  pass(access, 0.9);
  assert.deepEqual(expiring(access), ['t-nightly']);
});

test('the token of a monthly job is reported, although another program has begun to use a newer token', () => {
  const access = peopledAccess();
  const monthly = create(access, 't-monthly', 89);
  for (let run = 0; run < 3; run++) {
    if (run > 0) pass(access, 30);
    monthly.refusal();
  }
  pass(access, 1);
  create(access, 't-other', 90).refusal();
  pass(access, 27);
  assert.deepEqual(expiring(access), ['t-monthly']);
});

test('the log names an expiring token once a day', () => {
  const access = peopledAccess();
  create(access, 't-1', 30).refusal();
  pass(access, 26);
  const lines: object[] = [];
  let fire = (): void => undefined;
  const setTimer = (_: number, callback: () => void) => ((fire = callback), { cancel: () => undefined });
  const logger = { ...SILENT_LOGGER, warn: (fields: object) => void lines.push(fields) };
  monitorTokens(access.known.tokensInUse, { ...access.clock, setTimer }, logger);
  for (let i = 0; i < 4; i++) {
    fire();
    pass(access, 0.5);
  }
  const line = { tokenId: 't-1', user: 'ann', expiresAt: '2026-01-31T00:00:00.000Z' };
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
  create(access, 't-1', 1.1).refusal();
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
