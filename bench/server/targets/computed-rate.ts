// The two targets in the set-up that users run: three nodes with TLS and users. The nodes and the client share the
// cores, so a measured rate says little. The rate is computed instead: at this rate, the busiest node would fill a core
// of its own.
import { seriesText } from '../../runner/report.ts';
import type { Figure } from '../../runner/row.ts';
import { plainFigure, sum } from '../../runner/statistics.ts';
import type { Operation } from './loads.ts';
import { OPERATIONS } from './report.ts';

/** Each round has the microseconds of CPU time that each node has used for a call. */
export function computedRate(name: string, operation: Operation, rounds: readonly (readonly number[])[]): Figure {
  const { title, target } = OPERATIONS[operation];
  const busiest = rounds.map((byNode) => Math.max(...byNode));
  const rates = busiest.map((microseconds) => 1e6 / microseconds);
  const costs = [
    { name: 'all nodes', unit: 'µs', rounds: rounds.map(sum) },
    { name: 'the busiest node', unit: 'µs', rounds: busiest },
  ];
  return {
    ...plainFigure(name, `${title}, computed for one core per node`, '/s', rates),
    bar: { reach: target, aim: target, better: 'higher' },
    against: costs.map((cost) => `${cost.name}: ${seriesText(cost)}`).join(', '),
    costs,
  };
}
