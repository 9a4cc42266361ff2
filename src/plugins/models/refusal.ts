import { ClientError } from '../../client/index.ts';
import { shortened } from '../../encoding/json/pointer.ts';
import type { Plugin, RouteHandler, RouteMethod } from '../runtime/types.ts';
import type { ErrorJson } from './model-json.ts';

const STATUSES = {
  invalid_request: 400,
  key_not_found: 404,
  model_not_found: 404,
  model_damaged: 409,
  model_in_use: 409,
  push_expired: 409,
  too_many_versions: 409,
  too_large: 413,
  invalid_input: 422,
  invalid_model: 422,
  model_failed: 422,
  model_too_slow: 422,
  model_busy: 429,
} as const;

export type RefusalCode = keyof typeof STATUSES;

/** An error that the caller can correct. A route responds with the error, and a score stores it. */
export class Refusal extends Error {
  override readonly name = 'Refusal';
  readonly code: RefusalCode;
  readonly extra: Readonly<Record<string, string | number>>;

  constructor(code: RefusalCode, message: string, extra: Readonly<Record<string, string | number>> = {}) {
    super(message);
    this.code = code;
    this.extra = extra;
  }

  toJSON(): ErrorJson {
    return { code: this.code, message: this.message, ...this.extra };
  }
}

export function badRequest(message: string): Refusal {
  return new Refusal('invalid_request', message);
}

export function invalidInput(path: string, message: string): Refusal {
  return new Refusal('invalid_input', path === '' ? message : `${shortened(path)}: ${message}`, { path });
}

export function isRefusalWith(error: unknown, code: RefusalCode): error is Refusal {
  return error instanceof Refusal && error.code === code;
}

/** Names a value in a message, in a few words however large it is. */
export function foundText(value: unknown): string {
  if (value === undefined) return 'nothing';
  if (typeof value === 'string') return JSON.stringify(shortened(value));
  if (typeof value === 'number' || typeof value === 'boolean' || value === null) return String(value);
  if (typeof value === 'bigint') return shortened(String(value));
  if (value instanceof Uint8Array) return `${value.length} bytes that are not JSON`;
  return Array.isArray(value) ? `an array of length ${value.length}` : 'an object';
}

export function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof Uint8Array);
}

/** Adds a route whose problems have the member `error`, the only one that clients of the Open Inference Protocol read. */
export function addRoute(plugin: Plugin, method: RouteMethod, path: string, handler: RouteHandler): void {
  plugin.route(method, path, async (request) => {
    try {
      return await handler(request);
    } catch (error) {
      if (error instanceof Refusal) {
        throw plugin.error(STATUSES[error.code], error.code, error.message, { ...error.extra, error: error.message });
      }
      if (!(error instanceof ClientError)) throw error;
      const extra = { ...error.extra, error: error.message };
      throw new ClientError(error.code, error.message, error.outcome, { extra });
    }
  });
}
