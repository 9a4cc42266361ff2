import { elements, members } from '../json/text.js';
import { ApiError, query, request, requestJson } from './request.js';

export type SchemaMode = 'enforce' | 'warn';

export interface PrefixSchema {
  readonly prefix: string;
  readonly version: number;
  readonly mode: SchemaMode;
  /** JSON with every digit. */
  readonly text: string;
}

export interface Violation {
  /** A JSON Pointer into the value. */
  readonly path: string;
  readonly message: string;
}

export interface SchemaChange {
  /** Keywords that nothing checks. */
  readonly unchecked?: readonly string[];
  /** Partitions that do not know the change yet. */
  readonly pending?: readonly number[];
}

/** How the stored values fit a schema. */
export interface Trial {
  readonly checked: number;
  /** The number of values that do not fit. `items` has the first 100. */
  readonly count: number;
  readonly items: readonly {
    readonly key?: string;
    readonly keyBase64?: string;
    readonly violations: readonly Violation[];
  }[];
  readonly unchecked?: readonly string[];
}

export const SCHEMAS = '/api/v1/schemas';

export function schemaPath(prefix: string): string {
  return `${SCHEMAS}/${encodeURIComponent(prefix).replaceAll('%3A', ':')}`;
}

export async function readSchemas(signal?: AbortSignal): Promise<readonly PrefixSchema[]> {
  const response = await request('GET', SCHEMAS, signal === undefined ? {} : { signal });
  return elements(members(await response.text()).get('items')!).map((item) => {
    const { prefix, version, mode } = JSON.parse(item) as Omit<PrefixSchema, 'text'>;
    return { prefix, version, mode, text: members(item).get('schema')! };
  });
}

export function setSchema(prefix: string, text: string, mode: SchemaMode): Promise<SchemaChange> {
  return requestJson('PUT', schemaPath(prefix) + query({ mode }), { body: text });
}

export function trySchema(prefix: string, text: string, signal: AbortSignal): Promise<Trial> {
  return requestJson('PUT', schemaPath(prefix) + query({ dryRun: true }), { body: text, signal, isRead: true });
}

export function deleteSchema(prefix: string): Promise<SchemaChange> {
  return requestJson('DELETE', schemaPath(prefix));
}

const NONE: readonly Violation[] = [];

/**
 * Why a schema has refused a value. It is the same list for the same error, so effects can depend
 * on it.
 */
export function violationsOf(error: unknown): readonly Violation[] {
  const violations = error instanceof ApiError ? error.details['violations'] : undefined;
  return Array.isArray(violations) ? (violations as Violation[]) : NONE;
}

export function violationText({ path, message }: Violation): string {
  return `${path === '' ? 'the value' : path}: ${message}`;
}
