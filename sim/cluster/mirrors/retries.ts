// A client loses the response to a write, and repeats the write later at any site (rule retries-cross-a-switch).

import { CairnError } from '../../../src/base/errors.ts';
import { REVISIONS_PER_MS } from '../../../src/base/times.ts';
import type { Answer } from '../../../src/database/commands/command.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import type { Prng } from '../../prng.ts';
import { keyed, named, write, type WriteTarget } from '../../writing.ts';
import type { MirrorWorld } from './mirror-world.ts';
import type { Site } from './site.ts';
import { commandOf, type KeyWrite, type WriteForm } from './writers.ts';

const RULE = 'retries-cross-a-switch';
/** Records expire after a day, which passes at once if a standby's clocks are that far ahead. */
const RETENTION = 23 * 3_600_000 * REVISIONS_PER_MS;
const CLIENT = new Uint8Array(16).fill(7);

interface Request {
  readonly form: WriteForm;
  readonly writes: readonly KeyWrite[];
  readonly name: (target: WriteTarget, isRepeated: boolean) => WriteTarget;
  readonly revisions: readonly (number | null)[];
  /** The number of promotions before the first attempt. */
  readonly promotions: number;
}

export class Retries {
  readonly #world: MirrorWorld;
  readonly #prng: Prng;
  readonly #answered: Request[] = [];
  #count = 0;

  constructor(world: MirrorWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
  }

  /** Sends puts with an idempotency key or in a session. Each request has a slot of its own. */
  async send(site: Site, form: WriteForm, writes: readonly KeyWrite[]): Promise<void> {
    const slot = this.#count++;
    const sequence = this.#prng.pick([0, 1, 2]);
    const name: Request['name'] = (target, repeated) =>
      sequence === 0 ? keyed(target, `request-${slot}`) : named(target, { client: CLIENT, slot, sequence, repeated });
    const { promotions } = this.#world;
    const answer = await this.#world.writers.write(site, form, writes, (target) => name(target, false));
    if (answer !== null) this.#answered.push({ form, writes, name, revisions: revisionsOf(form, answer), promotions });
  }

  /** Repeats any answered request. Each write that succeeded must report its first revision again. */
  async repeat(site: Site): Promise<void> {
    const world = this.#world;
    if (this.#answered.length === 0 || world.mayLoseWrites) return;
    const { form, writes, name, revisions, promotions } = this.#prng.pick(this.#answered);
    const answer = await world.clients.ask(site, async ({ service }) => {
      const outcome = await write(name(service, true), commandOf(form, writes, service.partitionCount));
      if (outcome instanceof CairnError) throw outcome;
      return outcome;
    });
    if (answer === null || world.mayLoseWrites) return;
    for (const [i, again] of revisionsOf(form, answer).entries()) {
      const first = revisions[i]!;
      if (first === null || again === null || first === again || again - first > RETENTION) continue;
      throw new InvariantViolation(RULE, `${writes[i]!.key} was written @${first}, and by its retry @${again}`);
    }
    if (world.promotions > promotions) world.reached.count('retries after a planned promotion');
  }
}

/** Null stands for an operation of a batch that has failed. */
function revisionsOf(form: WriteForm, answer: Answer): (number | null)[] {
  if (form !== 'batch') return [answer.revision];
  return answer.results!.map((result) => (result instanceof CairnError ? null : result.revision));
}
