import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { CairnClient } from '../../../src/client/index.ts';
import { ChaosViolation } from '../violation.ts';
import { ACCOUNT_PREFIX, ACCOUNTS, BANK, OPENING_BALANCE, TOTAL, type Account } from './ledger.ts';
import type { Region } from './region.ts';
import { waitFor } from '../wait-for.ts';

const PASSWORD = 'correct horse battery';
const INDEX = 'by-balance';
const SCHEMA = { type: 'object', required: ['balance'], properties: { balance: { type: 'integer', minimum: 0 } } };
const ROLES = {
  teller: [{ prefix: BANK, rights: ['read', 'write'] }],
  standby: [{ prefix: '', rights: ['read', 'write'] }, { cluster: ['standby'] }],
};

/** The first source signs all of these, and they must hold at every later one. */
export interface Tokens {
  readonly admin: string;
  readonly teller: string;
  readonly standby: string;
  readonly revoked: string;
}

/** Gives a new cluster its users, a schema, an index and the accounts, and turns authentication on. */
export async function setUp(source: Region, dataDirectory: string): Promise<Tokens> {
  const firstToken = readFileSync(join(dataDirectory, 'admin-token'), 'utf8').trim();
  await source.json(firstToken, 'POST /auth/init', { user: 'root', password: PASSWORD });
  const admin = await logIn(source, 'root');
  for (const [name, allow] of Object.entries(ROLES)) {
    await source.json(admin, `PUT /auth/roles/${name}`, { allow });
    await source.json(admin, `PUT /auth/users/${name}`, { roles: [name] });
  }
  const tokenOf = (user: string): Promise<{ id: string; token: string }> =>
    source.json(admin, 'POST /auth/tokens', { user });
  const [teller, standby, revoked] = [await tokenOf('teller'), await tokenOf('standby'), await tokenOf('teller')];
  await source.json(admin, `DELETE /auth/tokens/${revoked.id}`);
  await source.json(admin, 'PUT /auth', { enabled: true });
  await source.json(admin, `PUT /schemas/${ACCOUNT_PREFIX}`, SCHEMA);
  await source.json(admin, `PUT /indexes/${INDEX}`, { prefix: ACCOUNT_PREFIX, fields: ['balance'] });
  const success = ACCOUNTS.map((put) => ({ put, value: { balance: OPENING_BALANCE } }));
  await source.withClient(teller.token, (client) => client.txn({ success }));
  return { admin, teller: teller.token, standby: standby.token, revoked: revoked.token };
}

/** Makes a teller with a password, and returns the token of its login. Only a source can do that. */
export async function addUser(source: Region, tokens: Tokens, user: string): Promise<string> {
  await source.json(tokens.admin, `PUT /auth/users/${user}`, { roles: ['teller'], password: PASSWORD });
  return logIn(source, user);
}

/** Checks that a promoted cluster goes on with all settings. `logins` has the tokens from `addUser`. */
export async function checkSettings(
  source: Region,
  tokens: Tokens,
  logins: ReadonlyMap<string, string>,
): Promise<void> {
  const read = `GET /kv/${ACCOUNTS[0]}`;
  for (const [user, earlier] of logins) {
    for (const token of [earlier, await logIn(source, user)]) await source.json(token, read);
  }
  for (const token of ['', tokens.revoked]) await expectStatus(401, source, token, read);
  await expectStatus(403, source, tokens.teller, 'PUT /kv/outside', { value: 1 });
  await expectStatus(422, source, tokens.teller, `PUT /kv/${ACCOUNTS[0]}`, { value: { balance: -1 } });
  await waitFor(`the index is ready at ${source.name}`, async () => {
    const { state } = await source.json<{ state: string }>(tokens.admin, `GET /indexes/${INDEX}`);
    return state === 'ready' ? null : state;
  });
  await source.withClient(tokens.teller, (client) => checkIndex(client, source.name));
}

/** Checks that a mirror changes no setting of its own. */
export function checkReadOnly(mirror: Region, tokens: Tokens): Promise<void> {
  return expectStatus(409, mirror, tokens.admin, 'PUT /auth/users/nobody', { roles: [] });
}

/** Every transfer moves two rows of the index, so a row that is lost or left over changes the sum. */
async function checkIndex(client: CairnClient, where: string): Promise<void> {
  const balances: number[] = [];
  const query = { prefix: ACCOUNT_PREFIX, filter: { balance: { $gte: 0 } }, sort: ['balance'], index: INDEX };
  for await (const { value } of client.query<Account>(query)) balances.push(value.balance);
  const isSorted = balances.every((balance, i) => balance >= (balances[i - 1] ?? 0));
  if (isSorted && balances.reduce((sum, balance) => sum + balance, 0) === TOTAL) return;
  throw new ChaosViolation(`expected all balances in order from the index at ${where}, found ${balances.join(', ')}`);
}

async function logIn(region: Region, user: string): Promise<string> {
  return (await region.json<{ token: string }>('', 'POST /auth/login', { user, password: PASSWORD })).token;
}

async function expectStatus(expected: number, region: Region, ...call: Parameters<Region['send']>): Promise<void> {
  const { status, body } = await region.send(...call);
  if (status === expected) return;
  throw new ChaosViolation(`expected ${expected} for ${call[1]} at ${region.name}, found ${status} ${body}`);
}
