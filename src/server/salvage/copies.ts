// A staging copy has the cluster id and the node ids of its original, and often higher terms. If their directories were
// salvaged together, the copy's writes would replace the original's. Each directory's runs.json shows whether it has
// run apart from another directory (rule copies-never-mix).
import { CairnError } from '../../base/errors.ts';
import { includesAddress } from '../../replication/cluster/members/copies/relocation.ts';
import type { NodeRun } from '../../replication/peers/lineage.ts';
import type { StoppedDirectory } from './stopped-directory.ts';

/** Throws `configuration` if two directories have diverged. `logEnds` has the position at which each log ends. */
export function refuseCopies(directories: readonly StoppedDirectory[], logEnds: readonly number[]): void {
  for (const [i, original] of directories.entries()) {
    for (const copy of directories.filter((other) => other !== original)) {
      const reason =
        relocation(original, copy) ?? laterWrites(original, logEnds[i]!, copy) ?? rivalRuns(original, copy);
      if (reason === null) continue;
      const problem = `${original.path} and ${copy.path} belong to different copies of a cluster: ${reason}`;
      const remedy = "Pass only the original's directories, because the writes of a copy could replace its data";
      throw new CairnError('configuration', `${problem}. ${remedy}`);
    }
  }
}

function relocation({ identity, history }: StoppedDirectory, copy: StoppedDirectory): string | null {
  const { isCopy, incumbents, formerAddresses } = copy.history;
  // A survivor that was started on another machine, and found no peer there, has not diverged.
  if (!isCopy && incumbents.length === 0) return null;
  const { nodeId, contacts = [] } = identity;
  const members = history.location ? [{ nodeId, ...history.location.address }, ...history.incumbents] : contacts;
  // The former addresses lack the copy's own node, so two directories of that node are compared by their peers.
  const compared = nodeId === copy.identity.nodeId ? members : members.filter((member) => member.nodeId === nodeId);
  const hasMet = incumbents.some(({ run }) => history.runs.some(({ id }) => id === run?.id));
  const hasStayed = compared.some((member) => includesAddress(formerAddresses, member));
  // Without its runs.json, a directory that has moved as well cannot be told from the original.
  return hasStayed && !hasMet ? `only ${copy.path} has run at new addresses` : null;
}

function laterWrites(original: StoppedDirectory, logEnd: number, copy: StoppedDirectory): string | null {
  const { runs } = copy.history;
  const shared = runs.findIndex(({ id }) => id === original.history.runs.at(-1)?.id);
  const next = shared === -1 ? undefined : runs[shared + 1];
  if (next === undefined || next.logStart >= logEnd) return null;
  return `${copy.path} was started without the latest writes of ${original.path}`;
}

function rivalRuns({ identity, history }: StoppedDirectory, copy: StoppedDirectory): string | null {
  const isRival = (run: NodeRun): boolean =>
    history.runs.some(({ number, id }) => number === run.number && id !== run.id);
  return knownRuns(copy, identity.incarnation).some(isRival)
    ? `node "${identity.nodeId}" was started separately in each copy`
    : null;
}

function knownRuns({ identity, history }: StoppedDirectory, incarnation: string): readonly NodeRun[] {
  if (identity.incarnation === incarnation) return history.runs;
  return history.incumbents.flatMap((peer) => (peer.incarnation === incarnation && peer.run ? [peer.run] : []));
}
