// A copy of a data directory has the same node id and incarnation as the original. To tell the two apart, each start
// of a directory is a *run* with a random id, and the hello lists the directory's latest runs. The lists of a copy and
// its original differ from the copy's first start on. cluster/members/copies/ decides which process is the member.

import type { HelloFields } from '../../encoding/codec/peer-protocol.ts';

export interface NodeRun {
  /** Rises with each start of the data directory. */
  readonly number: number;
  /** Random, and never 0. */
  readonly id: number;
  /** The position at which the write-ahead log ended when the run began. */
  readonly logStart: number;
}

export interface Lineage {
  /** Consecutive runs. The last run is the sender's process. */
  readonly runs: readonly NodeRun[];
  /** The run that the sender last accepted for each other data directory. */
  readonly accepted: readonly (NodeRun & { readonly incarnation: string })[];
  /** Where the members were before the sender's whole cluster moved. */
  readonly formerAddresses: readonly { readonly nodeId: string; readonly host: string; readonly port: number }[];
}

/** Returns undefined if the sender could not store its run. */
export function lineageOf({ runs, acceptedRuns, formerAddresses }: HelloFields): Lineage | undefined {
  if (!runs?.length) return undefined;
  const decode = ({ number, id, logStart }: (typeof runs)[number]): NodeRun => ({
    number: number ?? 0,
    id: id ?? 0,
    logStart: logStart ?? 0,
  });
  return {
    runs: runs.map(decode),
    accepted: (acceptedRuns ?? []).map((run) => ({ ...decode(run), incarnation: run.incarnation ?? '' })),
    formerAddresses: (formerAddresses ?? []).map(({ nodeId, host, port }) => ({
      nodeId: nodeId ?? '',
      host: host ?? '',
      port: port ?? 0,
    })),
  };
}

export function currentRun(lineage: Lineage | undefined): NodeRun | undefined {
  return lineage?.runs.at(-1);
}

/** Whether the lineage proves that its directory never had this run. Missing knowledge proves nothing. */
export function lacksRun(lineage: Lineage | undefined, run: NodeRun | undefined): boolean {
  if (lineage === undefined || run === undefined || run.number < lineage.runs[0]!.number) return false;
  return !lineage.runs.some(({ id }) => id === run.id);
}
