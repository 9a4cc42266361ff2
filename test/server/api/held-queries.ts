import type { CairnError } from '../../../src/base/errors.ts';
import type { Caller } from '../../../src/database/reads/scan.ts';
import type { Service } from '../../../src/database/service/service.ts';
import { until } from '../../integration/data-directory.ts';

interface HeldQuery {
  readonly prefix: string;
  readonly caller: Caller;
  resolve(json: string): void;
  reject(error: CairnError): void;
}

export interface HeldQueries {
  readonly count: number;
  /** Waits for a query that no earlier call has returned. */
  next(): Promise<HeldQuery>;
  /** Of the queries whose client still waits. */
  openPrefixes(): string[];
}

/** Makes the queries of a service run until the test answers them. */
export function heldQueries(service: Pick<Service, 'query'>): HeldQueries {
  const all: HeldQuery[] = [];
  let taken = 0;
  service.query = ({ prefix }, { caller }) =>
    new Promise((resolve, reject) => {
      all.push({ prefix, caller: caller!, resolve: (json) => resolve(Buffer.from(json)), reject });
    });
  return {
    get count() {
      return all.length;
    },
    async next() {
      await until('a query', () => all.length > taken);
      return all[taken++]!;
    },
    openPrefixes: () => all.filter(({ caller }) => caller.isOpen).map(({ prefix }) => prefix),
  };
}
