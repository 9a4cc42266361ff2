import { FEATURES, namesOf, type Feature, type Features } from './features.ts';

const COLUMN = Math.max(...FEATURES.map(({ length }) => length)) + 1;

/** Counts how often each combination of features has occurred in a campaign. */
export class Meetings {
  readonly #runs: Features[] = [];

  add(features: Features): void {
    this.#runs.push(features);
  }

  /** The number of runs that had at least these features. */
  count(...features: readonly Feature[]): number {
    return this.#runs.filter((run) => features.every((feature) => run[feature])).length;
  }

  /** The number of runs with exactly each set, which is named like `zones+feeds`. */
  sets(): Record<string, number> {
    const sets: Record<string, number> = {};
    for (const name of this.#runs.map(describeFeatures).sort()) sets[name] = (sets[name] ?? 0) + 1;
    return sets;
  }

  table(): string {
    const pairs = FEATURES.map((feature) => {
      const counts = FEATURES.map((other) => this.count(feature, other));
      return row(feature, counts);
    });
    const sets = `${Object.keys(this.sets()).length} of the ${2 ** FEATURES.length} sets of features have run`;
    return [row('seeds with', FEATURES), ...pairs, `${sets}; seeds with all features: ${this.count(...FEATURES)}`].join(
      '\n',
    );
  }
}

export function describeFeatures(features: Features): string {
  return namesOf(features).join('+') || 'plain';
}

function row(head: string, cells: readonly (string | number)[]): string {
  return head.padEnd(COLUMN) + cells.map((cell) => String(cell).padStart(COLUMN)).join('');
}
