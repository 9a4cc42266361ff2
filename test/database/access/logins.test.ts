import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Logins } from '../../../src/database/access/logins.ts';
import { CairnError } from '../../../src/base/errors.ts';
import { ADMIN_PASSWORD, peopledAccess, PLAIN_PASSWORDS } from './memory-access.ts';

function countedLogins(): { logins: Logins; checked: string[]; access: ReturnType<typeof peopledAccess> } {
  const access = peopledAccess();
  const checked: string[] = [];
  const verify = (hash: string, password: string): Promise<boolean> => {
    checked.push(password);
    return PLAIN_PASSWORDS.verify(hash, password);
  };
  return { logins: new Logins(access.access, { ...PLAIN_PASSWORDS, verify }, access.clock), checked, access };
}

async function codeOf(login: Promise<unknown>): Promise<string> {
  return login.then(
    () => 'ok',
    (error: unknown) => (error instanceof CairnError ? error.code : String(error)),
  );
}

test('after wrong passwords, guesses that come at the same time are not all checked', async () => {
  const { logins, checked, access } = countedLogins();
  for (let i = 0; i < 3; i++) assert.equal(await codeOf(logins.check('ann', `wrong ${i}`, 'a')), 'unauthenticated');
  checked.length = 0;
  const guesses = Array.from({ length: 10 }, (_, i) => codeOf(logins.check('ann', `guess ${i}`, `address ${i}`)));
  assert.deepEqual(await Promise.all(guesses), ['unauthenticated', ...Array.from({ length: 9 }, () => 'rate_limited')]);
  assert.deepEqual(checked, ['guess 0']);
  access.now += 1000;
  assert.equal(await codeOf(logins.check('ann', ADMIN_PASSWORD, 'b')), 'ok');
});

test('a name that no user can have is refused, and not remembered', async () => {
  const { logins, checked } = countedLogins();
  for (let i = 0; i < 10; i++) {
    assert.equal(await codeOf(logins.check('a'.repeat(302), 'wrong', `address ${i}`)), 'unauthenticated');
  }
  assert.deepEqual(checked, []);
});

test('a login counts, whatever random id it gets', async () => {
  const access = peopledAccess();
  const unlucky = { ...access.access, randomText: () => 't-0123456789abcd' };
  const { token } = await new Logins(unlucky, PLAIN_PASSWORDS, access.clock).login('ann', ADMIN_PASSWORD, 'a');
  assert.equal(access.known.identify(token).refusal(), null);
});

for (const [what, who] of Object.entries<(i: number) => [user: string, address: string]>({
  'of one user from one address': () => ['ann', 'a'],
  'of one user from many addresses': (i) => ['ann', `address ${i}`],
  'of many users from one address': (i) => [`user${i}`, 'a'],
})) {
  test(`of thirty wrong passwords at once ${what}, four are checked`, async () => {
    const { logins, checked } = countedLogins();
    const codes = await Promise.all(
      Array.from({ length: 30 }, (_, i) => codeOf(logins.check(who(i)[0], `wrong ${i}`, who(i)[1]))),
    );
    assert.equal(checked.length, 4);
    assert.deepEqual(new Set(codes.slice(4)), new Set(['rate_limited']));
  });
}

test('many right passwords at once all succeed, also behind wrong ones that cost no wait', async () => {
  const { logins } = countedLogins();
  const passwords = Array.from({ length: 200 }, (_, i) => (i < 3 ? 'wrong' : ADMIN_PASSWORD));
  const codes = await Promise.all(passwords.map((password) => codeOf(logins.check('ann', password, 'a'))));
  assert.deepEqual(new Set(codes.slice(3)), new Set(['ok']));
});

test('a burst of logins waits, and another address does not wait behind the burst', async () => {
  const { logins } = countedLogins();
  const burst = Array.from({ length: 300 }, () => codeOf(logins.check('ann', ADMIN_PASSWORD, 'a')));
  assert.equal(await codeOf(logins.check('root', ADMIN_PASSWORD, 'b')), 'ok');
  assert.ok(logins.queue.length > 290);
  assert.deepEqual(new Set(await Promise.all(burst)), new Set(['ok']));
});

test('Rule only-guesses-delay-logins: 1,000 logins at once hash their password once', async () => {
  const { logins, checked } = countedLogins();
  await Promise.all(Array.from({ length: 1000 }, (_, i) => logins.check('ann', ADMIN_PASSWORD, `address ${i % 7}`)));
  assert.equal(checked.length, 1);
});

test('Rule only-guesses-delay-logins: a program that repeats an outdated password delays only itself', async () => {
  for (const name of ['ann', 'retired']) {
    const { logins, checked } = countedLogins();
    for (let i = 0; i < 20; i++) {
      assert.equal(await codeOf(logins.check(name, 'outdated', 'a')), i < 4 ? 'unauthenticated' : 'rate_limited');
    }
    assert.equal(checked.length, 4);
    assert.equal(await codeOf(logins.check('ann', ADMIN_PASSWORD, 'a')), 'ok');
  }
});

test('a delayed guesser cannot tell a verified or a mistyped password from a new guess', async () => {
  const { logins } = countedLogins();
  await codeOf(logins.check('ann', 'mistyped', 'a'));
  await logins.check('ann', ADMIN_PASSWORD, 'a');
  for (let i = 0; i < 4; i++) await codeOf(logins.check('ann', `guess ${i}`, 'a'));
  for (const password of [ADMIN_PASSWORD, 'mistyped', 'a new guess']) {
    assert.equal(await codeOf(logins.check('ann', password, 'a')), 'rate_limited');
  }
});

test('a change of the password outdates both the verified and the rejected passwords', async () => {
  const { logins, access } = countedLogins();
  await logins.check('ann', ADMIN_PASSWORD, 'a');
  for (let i = 0; i < 5; i++) await codeOf(logins.check('ann', 'the next one', 'a'));
  access.apply({ what: 'user', name: 'ann', password: 'hash of the next one', roles: ['clerk'] });
  assert.equal(await codeOf(logins.check('ann', ADMIN_PASSWORD, 'a')), 'unauthenticated');
  assert.equal(await codeOf(logins.check('ann', 'the next one', 'a')), 'ok');
});
