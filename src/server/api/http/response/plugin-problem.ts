import { CairnError } from '../../../../base/errors.js';
import type { PluginProblem } from '../../../../base/plugin-messages.js';
import { isErrorCode, problemObject, RETRY_AFTER_SECONDS, statusOf } from '../../problem.js';

const METHODS = /^[A-Z]+(?:, [A-Z]+)*$/;

/**
 * An error of the plugin's client has the status that its code has in the rest of the API. The
 * codes that only the client has say that the connection to the node has failed.
 */
export function statusOfProblem({ status, code, extra }: PluginProblem): number {
  if (status !== undefined) return status;
  if (extra?.['outcome'] === 'unknown') return 504;
  return isErrorCode(code) ? statusOf(code) : 503;
}

/** Clients of the Open Inference Protocol read only the member `error`. */
export function pluginProblemJson(problem: PluginProblem, requestId: string): string {
  const { code, message, extra } = problem;
  const words = code.replaceAll('_', ' ');
  const own = { type: `urn:cairn:problem:${code}`, title: words.charAt(0).toUpperCase() + words.slice(1) };
  const kind = isErrorCode(code) ? problemObject(new CairnError(code, message)) : own;
  const status = statusOfProblem(problem);
  return JSON.stringify({ error: message, ...extra, ...kind, status, detail: message, code, requestId });
}

/** The header that HTTP demands beside the status, with its line break. No text of a caller gets into it. */
export function pluginProblemHeaders(problem: PluginProblem): string {
  const { allow, retryAfter } = problem.extra ?? {};
  switch (statusOfProblem(problem)) {
    case 401:
      return '\r\nWWW-Authenticate: Bearer realm="cairn"';
    case 405:
      return `\r\nAllow: ${typeof allow === 'string' && METHODS.test(allow) ? allow : ''}`;
    case 429:
    case 503:
    case 507:
      return `\r\nRetry-After: ${Number.isSafeInteger(retryAfter) ? Math.max(0, Number(retryAfter)) : RETRY_AFTER_SECONDS}`;
    default:
      return '';
  }
}
