import { parseJsonText } from '../../base/parse-json.ts';
import type { PluginProblem } from '../../base/plugin-messages.ts';
import { found, typeTagOf } from '../../client/found.ts';
import { answerJson } from './answer-json.ts';

const CODE = /^[a-z][a-z0-9_]{0,63}$/;
/** The node writes these members of a problem itself. */
const OWN_MEMBERS = ['type', 'title', 'status', 'detail', 'code'];

/** An expected failure of a call. The caller gets all of it as a problem. */
export class RouteError extends Error implements PluginProblem {
  override readonly name = 'RouteError';
  readonly status: number;
  readonly code: string;
  readonly extra: Readonly<Record<string, unknown>>;

  constructor(status: number, code: string, message: string, extra: Readonly<Record<string, unknown>> = {}) {
    super(message);
    this.status = status;
    this.code = code;
    this.extra = extra;
  }
}

/** This is `plugin.error`. It throws a TypeError for a wrong argument, whose stack names the caller's line. */
export function checkedRouteError(status: unknown, code: unknown, message: unknown, extra: unknown = {}): RouteError {
  if (typeof status !== 'number' || !Number.isInteger(status) || status < 400 || status > 499) {
    throw wrong('a status from 400 to 499', found(status));
  }
  if (typeof code !== 'string' || !CODE.test(code)) {
    throw wrong('a code of up to 64 lowercase letters, digits and _, such as "out_of_stock"', found(code));
  }
  if (typeof message !== 'string') throw wrong('a message', found(message));
  if (typeof extra !== 'object' || extra === null || typeTagOf(extra) !== 'Object') {
    throw wrong('an object with extra members for the error response', found(extra));
  }
  const taken = OWN_MEMBERS.find((name) => Object.hasOwn(extra, name));
  if (taken !== undefined) throw wrong(`extra members other than ${OWN_MEMBERS.join(', ')}`, found(taken));
  // The copy holds only JSON, so it can always be sent.
  const text = answerJson({ ...extra }, 'plugin.error');
  const members = parseJsonText(text) as Record<string, unknown>;
  if (JSON.stringify(members) !== text) throw wrong('a string for an integer beyond 2^53', 'a BigInt');
  return new RouteError(status, code, message, members);
}

function wrong(expected: string, what: string): TypeError {
  return new TypeError(`plugin.error: expected ${expected}, found ${what}`);
}
