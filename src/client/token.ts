import type { Clock } from '../ports/clock.js';
import { AuthError, UnavailableError } from './errors.js';
import { found } from './found.js';
import type { Token } from './options.js';

/** A token that is being asked for. */
export interface TokenRequest {
  /** Rejects with an AuthError, or an UnavailableError after `cancel`. */
  readonly token: Promise<string>;
  cancel(cause: Error): void;
}

/** The token for a new connection; '' for none. */
export function requestToken(given: Token | undefined, clock: Clock, timeoutMs: number): TokenRequest {
  if (typeof given !== 'function') return { token: Promise.resolve(given ?? ''), cancel: () => undefined };
  let cancel: TokenRequest['cancel'] = () => undefined;
  const token = new Promise<string>((resolve, reject) => {
    const timer = clock.setTimer(timeoutMs, () => reject(noToken(`a token within ${timeoutMs} ms, found none`)));
    cancel = (cause) => {
      timer.cancel();
      reject(new UnavailableError('unavailable', cause.message, 'not_executed', { cause }));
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
    const reason = cause instanceof Error ? cause.message : found(cause);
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
