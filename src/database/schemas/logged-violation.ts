import type { Violation } from '../../base/errors.js';

/**
 * A violation without anything of the value, which may be personal data. Names of members are data
 * too where an object is a map, so the path keeps only names that stand in the schema, and has `*`
 * for the others.
 */
export function loggedViolation({ path, message }: Violation, schema: string): Violation {
  return {
    path: path.replace(/[^/]+/g, (step) => (schema.includes(JSON.stringify(step)) ? step : '*')),
    message: message.split(', found ')[0]!,
  };
}
