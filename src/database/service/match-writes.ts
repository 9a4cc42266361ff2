// Writes the keys that a patch or a delete by a filter has selected, while other clients write to the same keys.
//
// A key gets at most two writes. The first is a compare-and-swap on the revision that matched. If the key has changed
// meanwhile, the second write carries the filter to the leader, so a busy key cannot starve (rule
// filtered-writes-match).
//
// A request that may be repeated gives both writes of each key a session slot. The leader records their outcomes,
// rejections too, and the first outcome alone decides whether the second write is sent. So all attempts send the same
// writes, and an attempt that arrives late finds a record for each of them (rule returned-call-changes-nothing).

import { CairnError, errorOrThrow, isVerdict, type ErrorCode } from '../../base/errors.ts';
import type { KeyFailure } from '../../base/filtered-write-json.ts';
import type { Revision } from '../../base/times.ts';
import { parsePatch } from '../../encoding/json/parse-patch.ts';
import { sleep } from '../../ports/backoff.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Delete, Outcome, Patch, SessionCall } from '../commands/command.ts';
import { hashKey } from '../commands/key.ts';
import type { Caller } from '../reads/scan.ts';
import type { Match } from './match-page.ts';
import type { Service } from './service.ts';

export interface MatchChange {
  /** The query's filter as JSON text. */
  readonly filterText: string;
  readonly change: Pick<Delete, 'kind'> | Pick<Patch, 'kind' | 'format' | 'patch' | 'expiry'>;
  /** Keys written above this revision are skipped. */
  readonly unchangedSince: Revision | null;
}

export interface WriteContext {
  readonly service: Pick<Service, 'write' | 'partitionCount'>;
  readonly clock: Clock;
  readonly caller: Caller;
}

/** Returns the session slot of a key's first write. Its second write takes the next slot. */
export type SlotOf = (match: Match) => Pick<SessionCall, 'client' | 'slot' | 'sequence'>;

/** These writes share their commits. Their number and the bytes of a page bound the delay of other clients' writes. */
const CONCURRENT_WRITES = 256;
/** No further key is begun after this time. */
const STEP_MS = 3000;
/** Applies to the rejections of one write by a busy node. */
const MAX_ATTEMPTS = 8;
const FIRST_RETRY_MS = 10;
/** An edge forwards each write separately, so a step can exceed the rate limit of the source. */
const RATE_LIMITED_RETRY_MS = 1000;
/** A result lists at most this many failed keys, and counts the others. */
const MAX_LISTED_FAILURES = 10;
/** A write with one of these errors was not executed, and may succeed soon. */
const BUSY: ReadonlySet<ErrorCode> = new Set(['overloaded', 'key_locked', 'rate_limited']);
/** A write with one of these errors may have been executed. */
const UNCERTAIN: ReadonlySet<ErrorCode> = new Set(['deadline_exceeded', 'disk_error', 'internal']);

export class MatchWrites {
  readonly counts = { matched: 0, changed: 0, skipped: 0, failed: 0 };
  readonly failures: KeyFailure[] = [];
  /** Errors that are not caused by a key's value. The first one ends the step. */
  readonly errors: CairnError[] = [];
  /** The keys whose writes these errors have interrupted. They are not counted. */
  readonly interrupted: Match[] = [];
  lastRevision: Revision = 0;
  /** True if a write that carries the filter has an unknown outcome. Such a write could still replace a later value. */
  hasLostFilter = false;
  readonly #context: WriteContext;
  readonly #request: MatchChange;
  readonly #command: MatchChange['change'] & Pick<Patch, 'parsed'>;
  readonly #slotOf: SlotOf | null;

  constructor(context: WriteContext, request: MatchChange, slotOf: SlotOf | null) {
    this.#context = context;
    this.#request = request;
    const { change } = request;
    this.#command = change.kind === 'patch' ? { ...change, parsed: parsePatch(change.format, change.patch) } : change;
    this.#slotOf = slotOf;
  }

  /** The error of a write that may have been executed. */
  get uncertainError(): CairnError | undefined {
    return this.errors.find(isUncertain);
  }

  /** Returns true if the key needs a write. Otherwise it counts a matching key as skipped or failed. */
  admit(match: Match): boolean {
    if (match.isSpared) return false;
    if (match.revision > (this.#request.unchangedSince ?? Infinity)) this.#count(match, 'skipped');
    else if (match.patchFailure === undefined) return true;
    else this.#count(match, new CairnError('patch_failed', match.patchFailure));
    return false;
  }

  /** Begins the keys in order, and returns how many it began. It always begins the first CONCURRENT_WRITES keys. */
  async writeAll(matches: readonly Match[]): Promise<number> {
    const { clock, caller } = this.#context;
    const endMs = clock.monotonicMs() + STEP_MS;
    let begun = 0;
    const writeNextKeys = async (): Promise<void> => {
      while (begun < matches.length) {
        const match = matches[begun++]!;
        if (this.admit(match)) this.#count(match, await this.#change(match).catch(errorOrThrow));
        if (this.errors.length > 0 || !caller.isOpen || clock.monotonicMs() >= endMs) return;
      }
    };
    await Promise.all(Array.from({ length: CONCURRENT_WRITES }, writeNextKeys));
    return begun;
  }

  #count(match: Match, result: 'changed' | 'skipped' | CairnError): void {
    if (result instanceof CairnError && !isVerdict(result.code)) {
      this.errors.push(result);
      this.interrupted.push(match);
      return;
    }
    this.counts.matched++;
    if (!(result instanceof CairnError)) this.counts[result]++;
    else if (++this.counts.failed <= MAX_LISTED_FAILURES) {
      this.failures.push({ key: match.key.toString('utf8'), code: result.code, message: result.message });
    }
  }

  async #change(match: Match): Promise<'changed' | 'skipped'> {
    const { filterText, unchangedSince } = this.#request;
    const change = this.#command;
    const key = hashKey(match.key, this.#context.service.partitionCount);
    const revisions = [match.revision];
    const first = this.#slotOf?.(match);
    const sessionOf = (offset: number): { retry?: SessionCall } =>
      first === undefined ? {} : { retry: { ...first, by: 'session', slot: first.slot + offset, isRepeated: true } };
    let outcome = await this.#write({ ...change, key, condition: { revisions }, ...sessionOf(0) });
    // A filter can be long, and few keys need it.
    if (isConflict(outcome) && unchangedSince === null) {
      outcome = await this.#write({ ...change, key, condition: { revisions, orFilter: filterText }, ...sessionOf(1) });
      if (outcome instanceof CairnError && isUncertain(outcome)) this.hasLostFilter = true;
    }
    if (isConflict(outcome)) return 'skipped';
    if (outcome instanceof CairnError) throw outcome;
    this.lastRevision = Math.max(this.lastRevision, outcome.revision);
    return 'changed';
  }

  async #write(command: Delete | Patch): Promise<Outcome> {
    const { service, clock, caller } = this.#context;
    for (let attempt = 1; ; attempt++) {
      const outcome = await new Promise<Outcome>((resolve) => service.write({ caller, ...command }, resolve));
      if (!(outcome instanceof CairnError) || !BUSY.has(outcome.code) || attempt === MAX_ATTEMPTS) return outcome;
      await sleep(clock, outcome.code === 'rate_limited' ? RATE_LIMITED_RETRY_MS : FIRST_RETRY_MS * 2 ** (attempt - 1));
    }
  }
}

function isConflict(outcome: Outcome): boolean {
  return outcome instanceof CairnError && outcome.code === 'precondition_failed';
}

function isUncertain({ code, extra }: CairnError): boolean {
  return UNCERTAIN.has(code) || extra?.['outcome'] === 'unknown';
}
