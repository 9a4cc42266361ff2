import { CairnError } from '../../src/base/errors.ts';
import { prefixRange } from '../../src/base/key-ranges.ts';
import type { Txn } from '../../src/database/commands/command.ts';
import { rangeCompareOf } from '../../src/database/commands/range-compare.ts';
import { collectItems } from '../../src/database/reads/scan-items.ts';
import type { Service } from '../../src/database/service/service.ts';
import { withRetry } from '../../src/database/writes/idempotency/idempotency-keys.ts';
import { InvariantViolation } from '../checkers/invariant-violation.ts';
import { deletionOf, putOperation, write } from '../writing.ts';
import { OperatorCalls, type OperatorOptions } from './operator-calls.ts';

const RIVALS = 16;
const SEATS = 3;
const SEAT_RANGE = prefixRange('rival-seat:');
/** A rival loses at most once for each seat. The other rounds are for calls that time out on slow links. */
const MAX_ROUNDS = 3 * SEATS + 1;
const MAX_ATTEMPTS_PER_COMMIT = 2;
const TIMEOUT_MS = 10_000;
const MAX_PAGE_BYTES = 1 << 20;

/**
 * Rivals that each read all seats, and take a seat if one is free. They check rule rivals-take-turns in a cluster
 * without faults, after the checkers that know all keys.
 */
export class RangeRivals {
  readonly #cluster: OperatorOptions['cluster'];
  readonly #calls: OperatorCalls;
  #commits = 0;

  constructor(options: Omit<OperatorOptions, 'timeoutMs'>) {
    this.#cluster = options.cluster;
    this.#calls = new OperatorCalls({ ...options, timeoutMs: TIMEOUT_MS });
  }

  async check(): Promise<void> {
    const attemptsBefore = this.#attempts;
    await Promise.all(Array.from({ length: RIVALS }, (_, rival) => this.#book(rival)));
    const attempts = this.#attempts - attemptsBefore;
    const { seats } = await this.#calls.insist(({ service }) => readSeats(service));
    if (seats.length !== SEATS) throw violation(`${seats.length} of ${SEATS} seats are taken`);
    if (attempts > MAX_ATTEMPTS_PER_COMMIT * this.#commits)
      throw violation(`${this.#commits} commits have taken ${attempts} attempts`);
    await this.#calls.insist(async ({ service }) => {
      const success = seats.map((seat) => deletionOf(service.partitionCount, seat));
      const outcome = await write(service, { kind: 'txn', compares: [], success, failure: [] });
      return outcome instanceof CairnError ? null : outcome;
    });
    this.#cluster.reached.count('rivals for a range that took turns');
  }

  get #attempts(): number {
    return this.#cluster.hosts.reduce(
      (sum, { running }) => sum + (running?.node.transactions.coordinator.attempts ?? 0),
      0,
    );
  }

  async #book(rival: number): Promise<void> {
    const seat = `rival-seat:${rival}`;
    let maxRounds = MAX_ROUNDS;
    for (let round = 0; round < maxRounds; round++) {
      const { seats, revision } = await this.#calls.insist(({ service }) => readSeats(service));
      if (seats.length >= SEATS || seats.includes(seat)) return;
      this.#commits++;
      const outcome = await this.#calls.ask(({ service }) => {
        const compares = [rangeCompareOf(SEAT_RANGE, revision, service.partitionCount)];
        const txn: Txn = {
          kind: 'txn',
          compares,
          success: [putOperation(service.partitionCount, seat, '1')],
          failure: [],
        };
        return write(service, rival % 4 === 0 ? withRetry(txn, `${seat}-${round}`) : txn);
      });
      // A commit can take longer than a short history window. The rival has not lost such a round.
      const lacksHistory = outcome instanceof CairnError && outcome.code === 'history_gone';
      if (lacksHistory && this.#cluster.historyWindowMs < TIMEOUT_MS) maxRounds++;
    }
    throw violation(`rival ${rival} has neither a seat nor a refusal after ${maxRounds} commits`);
  }
}

async function readSeats(service: Service): Promise<{ readonly seats: string[]; readonly revision: number }> {
  const scan = await service.openScan({ ...SEAT_RANGE, at: 0, reverse: false, keysOnly: true });
  const seats: string[] = [];
  try {
    while (!scan.done) {
      for (const { key } of await collectItems(scan, RIVALS, MAX_PAGE_BYTES)) seats.push(Buffer.from(key).toString());
    }
  } finally {
    scan.close();
  }
  return { seats, revision: scan.revision };
}

function violation(problem: string): InvariantViolation {
  return new InvariantViolation('rivals-take-turns', problem);
}
