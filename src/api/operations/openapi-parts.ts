/** Building blocks of the OpenAPI description. */

export type Schema = Readonly<Record<string, unknown>>;

export const string: Schema = { type: 'string' };
export const boolean: Schema = { type: 'boolean' };
export const integer: Schema = { type: 'integer', minimum: 0 };
export const revision: Schema = { $ref: '#/components/schemas/Revision' };

/** A number of seconds, or a string with a unit. */
export const duration: Schema = { type: ['number', 'string'], pattern: '^\\d+(\\.\\d+)?(ms|s|m|h|d)?$' };

export function object(properties: Record<string, Schema>, required: string[] = Object.keys(properties)): Schema {
  return { type: 'object', properties, required };
}

export function array(items: Schema): Schema {
  return { type: 'array', items };
}

export function json(schema: Schema): Schema {
  return { 'application/json': { schema } };
}

export const problem = (description: string): Schema => ({
  description,
  content: { 'application/problem+json': { schema: { $ref: '#/components/schemas/Problem' } } },
});

export function parameter(name: string, description: string, schema: Schema): Schema {
  return { name, in: 'query', required: false, description, schema };
}

export function header(name: string, description: string): Schema {
  return { name, in: 'header', required: false, description, schema: string };
}
