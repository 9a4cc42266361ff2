// To be promoted, a standby asks its source to stop accepting writes, which *fences* the source. The standby does not
// know which of its endpoints belong to the source: they may belong to several clusters, and none of those may be a
// source any more. So it calls all endpoints in parallel, and an unreachable region cannot delay the response.

import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import type { MirrorFields, SourceLink } from '../link.ts';
import type { ListedStandby } from './standby-list.ts';

/** The numbers of `MirrorFenceOutcome` in proto/client.proto, which explains them. */
export const FENCE_OUTCOMES = { mirror: 0, ready: 1, fenced: 2, taken: 3, superseded: 4, unrelated: 5 } as const;

export type FenceOutcome = keyof typeof FENCE_OUTCOMES;

export interface FenceAnswer {
  readonly outcome: FenceOutcome;
  readonly endpoint: string;
  /** The standby for which the cluster is fenced, or ''. */
  readonly successor: string;
  readonly standbys: readonly ListedStandby[];
}

const OUTCOMES = Object.keys(FENCE_OUTCOMES) as FenceOutcome[];
/** Only the source of the caller's lineage responds with these outcomes. */
const OF_THE_SOURCE: ReadonlySet<FenceOutcome> = new Set(['ready', 'fenced', 'taken']);

/**
 * Resolves with the first response from the source of this lineage. Without such a response, it resolves with the
 * response or error of every endpoint.
 */
export function callFence(
  link: Pick<SourceLink, 'callEach'>,
  historyId: string,
  fence: NonNullable<MirrorFields['fence']>,
  timeoutMs: number,
): Promise<readonly (FenceAnswer | CairnError)[]> {
  return new Promise((resolve, reject) => {
    const calls = link.callEach({ historyId, fence }, timeoutMs).map(async ({ endpoint, answer }) => {
      const fenced = await answer.then((each) => each.fenced ?? {}, errorOrThrow);
      if (fenced instanceof CairnError) return fenced;
      const outcome = OUTCOMES[fenced.outcome ?? 0] ?? 'mirror';
      const standbys = (fenced.standbys ?? []).map(({ name, revision, heldFrom }) => ({
        name: name ?? '',
        revision: revision ?? 0,
        heldFrom: heldFrom ?? 0,
      }));
      const result = { outcome, endpoint, successor: fenced.successor ?? '', standbys };
      if (OF_THE_SOURCE.has(outcome)) resolve([result]);
      return result;
    });
    Promise.all(calls).then(resolve, reject);
  });
}

export function answerWith(
  answers: readonly (FenceAnswer | CairnError)[],
  ...wanted: FenceOutcome[]
): FenceAnswer | null {
  return (
    answers.find((each): each is FenceAnswer => !(each instanceof CairnError) && wanted.includes(each.outcome)) ?? null
  );
}

/** True if every endpoint has responded, and none belongs to a cluster with the caller's lineage. */
export function isLineageOver(answers: readonly (FenceAnswer | CairnError)[]): boolean {
  return answers.every((each) => answerWith([each], 'superseded', 'unrelated') !== null);
}

/** Describes, for an error message, why no endpoint has confirmed the fence. */
export function reasonsOf(answers: readonly (FenceAnswer | CairnError)[]): string {
  return [...new Set(answers.map((each) => (each instanceof CairnError ? each.message : reasonOf(each))))].join('; ');
}

function reasonOf({ outcome, endpoint, successor }: FenceAnswer): string {
  if (outcome === 'taken') return `the source is already demoted in favour of the standby ${JSON.stringify(successor)}`;
  if (outcome === 'superseded') return `${endpoint} reports that another cluster was promoted`;
  if (outcome === 'unrelated')
    return `${endpoint} shares no history with this cluster: it is another cluster, or was rebuilt`;
  return `${endpoint} is ${outcome === 'mirror' ? 'a mirror' : 'a source that has not been demoted'}`;
}
