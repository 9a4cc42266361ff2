// A write whose response is lost may have taken effect. Repeating it with the same idempotency key finds that out: the
// node executes the write once, and gives each attempt the same response.
import { ApiError, untilSilent } from './request.ts';

export interface Retries {
  readonly maxAttempts: number;
  /** No further attempt begins after this signal. */
  readonly signal?: AbortSignal;
}

/** The user waits for the result. */
const FEW_RETRIES: Retries = { maxAttempts: 3 };
const RETRY_MS = 1_000;
/** The node is busy or has no leader, and has not executed the request. */
const BUSY_STATUSES = new Set([429, 503]);

/** `send` must make the same request each time, with the given headers. */
export async function writeOnce<T>(
  send: (headers: Readonly<Record<string, string>>) => Promise<T>,
  { maxAttempts, signal }: Retries = FEW_RETRIES,
): Promise<T> {
  // `randomUUID` is missing on pages that are served without TLS.
  const headers = { 'Idempotency-Key': crypto.getRandomValues(new Uint32Array(4)).join('-') };
  let wasLost = false;
  for (let attempt = 1; ; attempt++) {
    if (wasLost && signal?.aborted === true) throw unknownOutcome();
    signal?.throwIfAborted();
    const ended = new AbortController();
    try {
      return await Promise.race([send(headers), untilSilent(ended.signal)]);
    } catch (error) {
      if (!(error instanceof ApiError) || !(isLost(error) || BUSY_STATUSES.has(error.status))) throw error;
      wasLost ||= isLost(error);
      if (attempt === maxAttempts) throw wasLost ? unknownOutcome() : error;
    } finally {
      ended.abort();
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}

export function isUnknownOutcome(error: unknown): boolean {
  return error instanceof ApiError && error.code === 'unknown_outcome';
}

/** A proxy responds with 502 if its connection to the node breaks. */
function isLost({ code, status }: ApiError): boolean {
  return code === 'no_answer' || status === 502 || status === 504;
}

function unknownOutcome(): ApiError {
  const text =
    'The node has not confirmed the write, which may have taken effect. Check the data when the node answers.';
  return new ApiError(0, 'unknown_outcome', text, { title: 'The outcome is unknown' });
}
