// A forced promotion leaves a source behind that may still take writes. The promoted cluster stores that,
// shows it to operators, and sends a fence until one arrives. It goes on also after it has handed its
// role to another cluster, as nobody else knows of that source.

import { CairnError, errorOrThrow } from '../../../base/errors.js';
import type { ClusterContext } from '../../../replication/cluster/context.js';
import type { SourceLink } from '../link.js';
import type { Role } from '../role.js';
import { answerWith, callFence, isHistoryOver, reasonsOf } from './fence-calls.js';
import type { FormerSource } from './stages.js';

export interface FormerSourcesOptions extends Pick<ClusterContext, 'logger' | 'requestTimeoutMs'> {
  readonly role: Role;
  readonly link: SourceLink | null;
}

export class FormerSources {
  readonly #options: FormerSourcesOptions;

  constructor(options: FormerSourcesOptions) {
    this.#options = options;
  }

  /** Runs on the leader of the meta group. Rejects while one of them may still take writes. */
  async fence(all: readonly FormerSource[]): Promise<void> {
    const failures = await Promise.all(all.map((each) => this.#fence(each).catch(errorOrThrow)));
    const failure = failures.find((each) => each instanceof CairnError);
    if (failure === undefined) return;
    const text = `the former source is not fenced, so both clusters may take writes: ${failure.message}`;
    throw new CairnError('unavailable', text);
  }

  /** An operator says that they are gone for good. Rejects with `name_not_found` if there is none. */
  async forget(): Promise<void> {
    const { role } = this.#options;
    const { unfenced = [] } = await role.latest();
    if (unfenced.length === 0)
      throw new CairnError('name_not_found', 'this cluster has no former source left to fence');
    for (const each of unfenced) await this.#drop(each);
  }

  async #fence(former: FormerSource): Promise<void> {
    const { link, requestTimeoutMs, logger } = this.#options;
    if (link === null) throw new CairnError('unavailable', 'this node was started without --mirror-from');
    const fence = { successorId: former.successorId, isForced: true };
    const answers = await callFence(link, former.historyId, fence, requestTimeoutMs);
    const confirmed = answerWith(answers, 'fenced', 'taken');
    if (confirmed === null && !isHistoryOver(answers)) throw new CairnError('unavailable', reasonsOf(answers));
    await this.#drop(former);
    if (confirmed?.outcome === 'fenced') logger.info({ endpoint: confirmed.endpoint }, 'the former source is fenced');
    else
      logger.warn({ reason: reasonsOf(answers) }, 'the former source is gone, and another cluster may take writes too');
  }

  #drop({ successorId }: FormerSource): Promise<void> {
    return this.#options.role.setting.update((state) => {
      const { unfenced = [] } = state!;
      const others = unfenced.filter((each) => each.successorId !== successorId);
      if (others.length === unfenced.length) return null;
      return { ...state!, unfenced: others.length > 0 ? others : undefined };
    });
  }
}
