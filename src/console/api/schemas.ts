import type { Violation } from '../../base/errors.ts';
import type { SchemaEntry } from '../../client/management/bodies.ts';
import * as calls from '../../client/management/calls.ts';
import { elements, members } from '../json/text.ts';
import { ApiError, request } from './request.ts';

export interface PrefixSchema extends Omit<SchemaEntry, 'schema'> {
  /** JSON with every digit. */
  readonly text: string;
}

export async function readSchemas(signal?: AbortSignal): Promise<readonly PrefixSchema[]> {
  const response = await request('GET', calls.listSchemas.path, { signal });
  return elements(members(await response.text()).get('items')!).map((item) => {
    const { prefix, version, mode, schemaVersion, warning } = JSON.parse(item) as SchemaEntry;
    return { prefix, version, mode, schemaVersion, warning, text: members(item).get('schema')! };
  });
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
