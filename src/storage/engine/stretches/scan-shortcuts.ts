import { copyBytes } from '../../../base/bytes.js';
import type { Revision } from '../../../base/times.js';
import type { AbsentRows, Shortcut } from '../../lsm/cursors/visible-cursor.js';
import type { ScanRange } from '../range-cursors.js';
import { farEnd, isBeyond } from './empty-stretches.js';
import { Survey, type SurveyContext } from './survey.js';

/**
 * Lets one scan skip runs of deleted and expired keys. The scan seeks over known stretches. In a long unknown run, it
 * waits for a `Survey` and then seeks to the survey's end, so the run is read only once.
 */
export class ScanShortcuts implements AbsentRows {
  readonly #context: SurveyContext;
  readonly #range: ScanRange;
  /** The key of the first stretch lookup in this run, where a survey would begin. */
  #origin: Uint8Array | null = null;
  /** The work since then, in absent keys. */
  #work = 0;
  /** Doubles after each useless survey, for example when a read at an old timestamp meets keys that were rewritten. */
  #surveyRows: number;
  #survey: Survey | null = null;

  constructor(context: SurveyContext, range: ScanRange) {
    this.#context = context;
    this.#range = range;
    this.#surveyRows = context.limits.surveyRows;
  }

  passed(key: Uint8Array, length: number, _since: Revision, count: number, isForward: boolean): Shortcut {
    if (count === 1) this.close();
    if (this.#survey !== null) return this.#follow(this.#survey, key, length, isForward);
    const { stretches, limits } = this.#context;
    if (count % limits.lookRows !== 0) return 'step';
    this.#origin ??= copyBytes(key, 0, length);
    this.#work += limits.lookRows;
    const known = stretches.find(this.#range, key, length, isForward);
    // A run of many short stretches is surveyed too, which joins them.
    if (known !== null && this.#work <= this.#surveyRows) {
      this.#work += limits.lookRows;
      return farEnd(known, isForward);
    }
    if (this.#work < this.#surveyRows) return 'step';
    this.#survey = Survey.begin(this.#context, this.#range, this.#origin, isForward);
    this.#origin = null;
    this.#work = 0;
    if (this.#survey !== null) return 'yield';
    return known === null ? 'step' : farEnd(known, isForward);
  }

  furthest(key: Uint8Array, isForward: boolean): Uint8Array {
    const reached = this.#survey?.checkpoint();
    return reached !== undefined && isBeyond(reached, key, key.length, isForward) ? reached : key;
  }

  /** Does one turn's work of the running survey. Null without one. */
  advance(): Promise<void> | null {
    return this.#survey?.end === null ? this.#survey.advance() : null;
  }

  /** Ends the current run. */
  close(): void {
    this.#survey?.close();
    this.#survey = null;
    this.#origin = null;
    this.#work = 0;
  }

  #follow({ end }: Survey, key: Uint8Array, length: number, isForward: boolean): Shortcut {
    if (end === null) return 'yield';
    this.#survey = null;
    if (isBeyond(end, key, length, isForward)) return end;
    this.#surveyRows *= 2;
    return 'step';
  }
}
