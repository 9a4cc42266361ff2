import { signal } from '@preact/signals';
import type { Call } from '../../client/management/calls.ts';
import { settings } from '../state/settings.ts';

type Method = Call['method'] | 'PATCH';

const PROBE_EVERY_MS = 3_000;
/** A probe may wait for one of the browser's six connections, which other requests hold for up to `--request-timeout`. */
const PROBE_TIMEOUT_MS = 10_000;

export interface RequestOptions {
  readonly headers?: Readonly<Record<string, string>>;
  /** A text is sent as JSON, unless `headers` has another type. */
  readonly body?: string | Blob | undefined;
  readonly signal?: AbortSignal | undefined;
  /** A POST that changes nothing. */
  readonly isRead?: boolean;
  /** If the node requires a login, the request fails without showing the login form. */
  readonly isLoginOptional?: boolean;
}

/** Why the node, or the console itself, has rejected a request. */
export class ApiError extends Error {
  /** 0: there was no answer. */
  readonly status: number;
  /**
   * A code of the HTTP API, or the page's own, such as `no_answer`, `read_only` and
   * `changed_meanwhile`.
   */
  readonly code: string;
  /** The members of the answer. */
  readonly details: Readonly<Record<string, unknown>>;

  constructor(status: number, code: string, message: string, details: Readonly<Record<string, unknown>> = {}) {
    super(message);
    this.status = status;
    this.code = code;
    this.details = details;
  }
}

/** True while the node requires a login. */
export const isLoginNeeded = signal(false);

/** Rejects with an `ApiError`, or with an `AbortError` after `signal`. */
export async function request(method: Method, path: string, options: RequestOptions = {}): Promise<Response> {
  const { headers = {}, body, signal: aborted, isRead = method === 'GET' } = options;
  if (!isRead && settings.isReadOnly.peek()) {
    throw new ApiError(0, 'read_only', 'The console is in read-only mode, so nothing was changed.');
  }
  let response: Response;
  try {
    response = await fetch(path, {
      method,
      headers: typeof body === 'string' ? { 'Content-Type': 'application/json', ...headers } : headers,
      ...(body === undefined ? {} : { body }),
      ...(aborted === undefined ? {} : { signal: aborted }),
      credentials: 'same-origin',
      cache: 'no-store',
    });
  } catch (error) {
    if (aborted?.aborted === true) throw error;
    throw noAnswer();
  }
  if (response.ok) return response;
  const error = await errorOf(response);
  if (error.code === 'unauthenticated' && options.isLoginOptional !== true) isLoginNeeded.value = true;
  throw error;
}

/**
 * Rejects when the node stops answering, or after `ended`. A request can be slow for good reasons, so the time limit
 * applies to a liveness check and not to the request.
 */
export async function untilSilent(ended: AbortSignal): Promise<never> {
  for (;;) {
    await new Promise((resolve) => setTimeout(resolve, PROBE_EVERY_MS));
    ended.throwIfAborted();
    await fetch('/livez', { cache: 'no-store', signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) }).catch(() => {
      throw noAnswer();
    });
  }
}

function noAnswer(): ApiError {
  return new ApiError(0, 'no_answer', `The node at ${location.host} does not answer.`);
}

export function isMissingRight(error: unknown): boolean {
  return error instanceof ApiError && error.code === 'forbidden';
}

export async function requestJson<T>(method: Method, path: string, options: RequestOptions = {}): Promise<T> {
  const response = await request(method, path, options);
  return (await response.json().catch((error: unknown) => {
    // The connection has broken in the middle of the body.
    throw error instanceof TypeError ? noAnswer() : error;
  })) as T;
}

/** Sends a call of the management API. */
export function send<Json>({ method, path, body }: Call<Json>, options: RequestOptions = {}): Promise<Json> {
  return requestJson(method, path, { ...options, body });
}

async function errorOf(response: Response): Promise<ApiError> {
  const text = await response.text();
  let details: Record<string, unknown> = {};
  try {
    details = JSON.parse(text) as Record<string, unknown>;
  } catch {
    // A proxy in front of the node answers with a page of its own.
  }
  const code = typeof details['code'] === 'string' ? details['code'] : `http_${response.status}`;
  const detail = typeof details['detail'] === 'string' ? details['detail'] : `HTTP status ${response.status}`;
  return new ApiError(response.status, code, detail, details);
}
