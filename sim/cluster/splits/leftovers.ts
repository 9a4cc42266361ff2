import type { Host } from '../host.ts';
import { identityOn } from './split-watch.ts';

/** Describes what a split has left on a node that runs, or returns null. */
export function leftoverOf({ name, running }: Host): string | null {
  if (running === null) return null;
  const { engine, host } = running.node;
  if (identityOn(running.machine.disk)!.split !== undefined) return `${name} has a split in identity.json`;
  if (host.groups.some(({ keepsLogAbove }) => keepsLogAbove !== Infinity)) return `${name} keeps its log for a copy`;
  const unused = engine.splits.unusedReplicas();
  return unused.length === 0 ? null : `${name} has the unused replicas ${unused.join(', ')}`;
}
