import { isError } from '../../base/error-message.ts';
import type { Clock } from '../../ports/clock.ts';
import { unavailable, AuthError } from '../errors.ts';
import { found } from '../found.ts';
import type { Token } from '../options.ts';

/** The time limit of a token function is counted in checks, so a stall of this process counts as one check at most. */
const CHECKS_PER_TIMEOUT = 10;

/** A token that is being asked for. */
export interface TokenRequest {
  /** Rejects with an AuthError, or an UnavailableError after `cancel`. */
  readonly token: Promise<string>;
  cancel(cause: Error): void;
}

/** The token for a new connection; '' for none. */
export function requestToken(given: Token | undefined, clock: Clock, timeoutMs: number): TokenRequest {
  if (typeof given !== 'function') return { token: Promise.resolve(given?.trim() ?? ''), cancel: () => undefined };
  let cancel: TokenRequest['cancel'] = () => undefined;
  const token = new Promise<string>((resolve, reject) => {
    let checks = 0;
    const check = (): void => {
      if (++checks < CHECKS_PER_TIMEOUT) timer = clock.setTimer(timeoutMs / CHECKS_PER_TIMEOUT, check);
      else reject(noToken(`a token within ${timeoutMs} ms, found none`));
    };
    let timer = clock.setTimer(timeoutMs / CHECKS_PER_TIMEOUT, check);
    cancel = (cause) => {
      timer.cancel();
      reject(unavailable(cause.message, cause));
    };
    void called(given)
      .then(resolve, reject)
      .finally(() => timer.cancel());
  });
  return { token, cancel };
}

async function called(given: () => unknown): Promise<string> {
  let text: unknown;
  try {
    text = await given();
  } catch (cause) {
    const reason = isError(cause) ? cause.message : found(cause);
    throw noToken(`a token, found an error: ${reason}`, cause);
  }
  // A token that was read from a file usually ends with a newline.
  if (typeof text === 'string') return text.trim();
  throw noToken(`a string, found ${found(text)}`);
}

function noToken(problem: string, cause?: unknown): AuthError {
  const message = `options.token: expected the function to return ${problem}`;
  return new AuthError('unauthenticated', message, 'refused', cause === undefined ? {} : { cause });
}
