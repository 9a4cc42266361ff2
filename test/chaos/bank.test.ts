import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Prng } from '../../sim/prng.ts';
import { CairnClient } from '../../src/client/index.ts';
import { startServer } from '../server/api/binary/harness.ts';
import { ACCOUNTS, firstValues, KnownTransfers, LEDGERS, problemOf, type Ledger } from './bank-state.ts';
import { Bank } from './bank.ts';

const NOTHING_ANSWERED = LEDGERS.map(() => 0);

/** The first client has moved 30 from the first account to the second. */
function afterTransfer(): Map<string, number | Ledger> {
  const added = ACCOUNTS.map((_, i) => (i === 0 ? -30 : i === 1 ? 30 : 0));
  return new Map([...firstValues(), [ACCOUNTS[0]!, 70], [ACCOUNTS[1]!, 130], [LEDGERS[0]!, { last: 1, added }]]);
}

test('a whole transfer is right, and each part of it that is lost is found', () => {
  const whole = afterTransfer();
  assert.equal(problemOf(whole, [1, 0, 0, 0]), null);
  const without = (key: string): string | null => {
    return problemOf(new Map([...whole, [key, firstValues().get(key)!]]), NOTHING_ANSWERED);
  };
  assert.match(without(ACCOUNTS[0]!)!, /the sum of all accounts is 830, expected 800/);
  assert.match(without(ACCOUNTS[1]!)!, /the sum of all accounts is 770, expected 800/);
  assert.match(without(LEDGERS[0]!)!, /has 70, expected 100 after the transfers in the ledgers/);
});

test('a transfer that is lost after its answer is found, and so is a missing account', () => {
  assert.match(problemOf(firstValues(), [1, 0, 0, 0])!, /ends with transfer 0, but transfer 1 had taken place before/);
  const values = firstValues();
  values.delete(ACCOUNTS[3]!);
  assert.equal(problemOf(values, NOTHING_ANSWERED), `${ACCOUNTS[3]} is missing`);
});

test('an unknown transfer took place once or never, and a failed one never', () => {
  const known = new KnownTransfers();
  known.tookPlace(1);
  known.isUnknown(2);
  assert.equal(known.problemOf(1), null);
  assert.equal(known.problemOf(2), null);
  assert.equal(known.problemOf(1), 'ends with transfer 1, expected 2');
  // 3 has failed.
  known.isUnknown(4);
  assert.equal(known.problemOf(3), 'ends with transfer 3, expected 2, or one of the unknown 4');
  known.tookPlace(5);
  assert.equal(known.problemOf(4), 'ends with transfer 4, expected 5');
});

async function startBank(t: TestContext): Promise<{ bank: Bank; client: CairnClient }> {
  const { server } = await startServer(t);
  const place = { host: '127.0.0.1', clientPort: server.port };
  const bank = new Bank(new Map([['n1', place]]), new Prng(1), assert.fail);
  const client = new CairnClient({ endpoints: [`${place.host}:${place.clientPort}`] });
  t.after(() => Promise.all([bank.close(), client.close()]));
  await bank.open();
  return { bank, client };
}

test('clients that move money find nothing wrong at a node that is right', async (t) => {
  const { bank } = await startBank(t);
  const running = bank.run();
  await bank.allWritten();
  bank.stop();
  await running;
  await bank.readThrough('n1');
  assert.ok(bank.transfers > 0 && bank.reads > 0, bank.summary);
});

test('clients that move money find half a transfer', async (t) => {
  const { bank, client } = await startBank(t);
  const found = assert.rejects(bank.run(), /the sum of all accounts is 799, expected 800/);
  await client.txn({ success: [{ increment: ACCOUNTS[2]!, by: -1 }] });
  await found;
});
