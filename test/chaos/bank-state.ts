import { keyOfEachPartition } from '../integration/partition-keys.ts';

/** All keys of the bank begin with it. */
export const BANK_PREFIX = 'bank/';
/** Each account is in another partition. The value is its balance. */
export const ACCOUNTS: readonly string[] = keyOfEachPartition(`${BANK_PREFIX}account:`).filter((_, i) => i % 8 === 0);
/** Each client that moves money has one. Its transfers write it together with the accounts. */
export const LEDGERS: readonly string[] = [1, 2, 3, 4].map((client) => `${BANK_PREFIX}ledger:${client}`);
const FIRST_BALANCE = 100;

/** All transfers of one client in short. */
export interface Ledger {
  /** The number of the last one. A client numbers its transfers 1, 2, 3 ... */
  readonly last: number;
  /** What they have added to each account in all, in the order of ACCOUNTS. */
  readonly added: readonly number[];
}

/** The values at the beginning, by key. */
export function firstValues(): Map<string, number | Ledger> {
  const ledger: Ledger = { last: 0, added: ACCOUNTS.map(() => 0) };
  return new Map<string, number | Ledger>([
    ...ACCOUNTS.map((key) => [key, FIRST_BALANCE] as const),
    ...LEDGERS.map((key) => [key, ledger] as const),
  ]);
}

/** What a client was told of its own transfers. */
export class KnownTransfers {
  /** The last one that certainly took place. */
  last = 0;
  /** Later ones whose outcome is unknown. */
  readonly #open = new Set<number>();

  tookPlace(number: number): void {
    this.last = number;
    // The ledger has changed, so earlier transfers can't take place any more.
    for (const open of this.#open) if (open <= number) this.#open.delete(open);
  }

  isUnknown(number: number): void {
    this.#open.add(number);
  }

  /** Takes the last transfer in the client's ledger. Returns what is wrong with it, or null. */
  problemOf(found: number): string | null {
    if (found !== this.last && !this.#open.has(found)) {
      const open = this.#open.size === 0 ? '' : `, or one of the unknown ${[...this.#open].join(', ')}`;
      return `ends with transfer ${found}, expected ${this.last}${open}`;
    }
    this.tookPlace(found);
    return null;
  }
}

/**
 * What is wrong with the values of all keys at one instant, or null. `answered` has the last
 * transfer of each client that certainly took place before they were read.
 */
export function problemOf(values: ReadonlyMap<string, unknown>, answered: readonly number[]): string | null {
  const missing = [...ACCOUNTS, ...LEDGERS].find((key) => !values.has(key));
  if (missing !== undefined) return `${missing} is missing`;
  const balances = ACCOUNTS.map((key) => values.get(key) as number);
  const ledgers = LEDGERS.map((key) => values.get(key) as Ledger);
  const [sum, expected] = [sumOf(balances), ACCOUNTS.length * FIRST_BALANCE];
  if (sum !== expected) return `the sum of all accounts is ${sum}, expected ${expected}`;
  for (const [i, balance] of balances.entries()) {
    const due = FIRST_BALANCE + sumOf(ledgers.map(({ added }) => added[i]!));
    if (balance !== due) return `${ACCOUNTS[i]} has ${balance}, expected ${due} after the transfers in the ledgers`;
    if (balance < 0) return `${ACCOUNTS[i]} has ${balance}, although no transfer takes more than there is`;
  }
  const behind = ledgers.findIndex(({ last }, i) => last < answered[i]!);
  if (behind < 0) return null;
  const { last } = ledgers[behind]!;
  return `${LEDGERS[behind]} ends with transfer ${last}, but transfer ${answered[behind]} had taken place before`;
}

function sumOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0);
}
