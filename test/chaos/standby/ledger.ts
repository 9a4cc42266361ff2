// A right total does not show that a transfer was lost, or that it ran twice. So each transfer also
// stores a receipt, and a snapshot is right only if its receipts explain every balance.

import type { CairnClient, RangeOptions } from '../../../src/client/index.ts';
import { ChaosViolation } from '../violation.ts';

export const BANK = 'bank/';
export const ACCOUNT_PREFIX = `${BANK}accounts/`;
export const RECEIPT_PREFIX = `${BANK}receipts/`;
export const ACCOUNTS = Array.from({ length: 16 }, (_, i) => `${ACCOUNT_PREFIX}${i}`);
/** No run is long enough to overdraw an account. */
export const OPENING_BALANCE = 1_000_000;
export const TOTAL = ACCOUNTS.length * OPENING_BALANCE;

export interface Account {
  readonly balance: number;
}

export interface Receipt {
  readonly from: string;
  readonly to: string;
  readonly amount: number;
}

/** The revisions of transfers, by the keys of their receipts. */
export type Transfers = ReadonlyMap<string, number>;

/** Reads the bank at one revision, and checks its total and each balance. Returns its transfers. */
export async function audit(client: CairnClient, where: string, options: RangeOptions = {}): Promise<Transfers> {
  const balances = new Map<string, number>();
  const explained = new Map(ACCOUNTS.map((account) => [account, OPENING_BALANCE]));
  const transfers = new Map<string, number>();
  for await (const { key, value, revision } of client.range<Account | Receipt>({ ...options, prefix: BANK })) {
    if ('balance' in value) {
      balances.set(key, value.balance);
      continue;
    }
    transfers.set(key, revision);
    explained.set(value.from, explained.get(value.from)! - value.amount);
    explained.set(value.to, explained.get(value.to)! + value.amount);
  }
  const total = [...balances.values()].reduce((sum, balance) => sum + balance, 0);
  if (total !== TOTAL) throw new ChaosViolation(`expected a total of ${TOTAL} at ${where}, found ${total}`);
  for (const [account, balance] of explained) {
    if (balances.get(account) === balance) continue;
    throw new ChaosViolation(
      `expected ${balance} in ${account} by the receipts at ${where}, found ${balances.get(account)}`,
    );
  }
  return transfers;
}

/** Throws unless `found` has each of the transfers, with the same revision. */
export function expectAll(expected: Transfers, found: Transfers, where: string): void {
  const missing = [...expected].filter(([key, revision]) => found.get(key) !== revision);
  if (missing.length === 0) return;
  const [key, revision] = missing[0]!;
  throw new ChaosViolation(
    `${missing.length} of ${expected.size} transfers are missing ${where}: ` +
      `expected ${key} with the revision ${revision}, found ${found.get(key) ?? 'none'}`,
  );
}
