import { isJsonType } from '../../base/media-type.ts';
import { jsonProblem } from './json-scan.ts';

/**
 * JSON is stored without a content type. Clients may name it all the same, in any spelling. Bytes that are not JSON
 * keep a type such as `application/json; charset=utf-16`, because backups may hold such values.
 */
export function storedType(contentType: string | null | undefined, value: Uint8Array): string {
  if (!contentType || contentType === 'application/json') return '';
  return isJsonType(contentType) && jsonProblem(value, 0, value.length) === null ? '' : contentType;
}
