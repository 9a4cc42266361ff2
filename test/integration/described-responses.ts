// A response is declared twice: as a type, and as a schema in /openapi.json. A validator would not notice a member that
// only the type has, because the schemas allow further members for later releases. This check treats them as closed.

type Json = Readonly<Record<string, unknown>>;

interface Schema {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly oneOf?: readonly Schema[];
  readonly anyOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: Schema | boolean;
}

interface Operation {
  readonly operationId: string;
  readonly responses: Readonly<Record<string, { readonly content?: Readonly<Record<string, { schema?: Schema }>> }>>;
}

export interface OpenApi {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
}

export interface Route extends Operation {
  readonly method: string;
  readonly path: string;
}

/** The members whose content is the user's own JSON. */
const FREE_FORM = /\.(?:value|filter|schema)$/;
/** RFC 9457 lets each kind of error add its own members, and the schema says so. */
const PROBLEM = '#/components/schemas/Problem';

/** Returns the routes that respond with JSON, by their operation ids. */
export function jsonRoutes({ paths }: OpenApi): Map<string, Route> {
  const routes = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods)
      .filter(([method]) => method !== 'parameters')
      .map(([method, operation]) => ({ ...operation, method: method.toUpperCase(), path })),
  );
  const hasJson = ({ responses }: Route): boolean =>
    Object.values(responses).some(({ content }) => content?.['application/json'] !== undefined);
  return new Map(routes.filter(hasJson).map((route) => [route.operationId, route]));
}

/** Returns a line for each place where the value is undescribed, or contradicts its schema. */
export function differences(document: OpenApi, schema: Schema, value: unknown, place: string): string[] {
  if (schema.$ref !== undefined) {
    const target = document.components.schemas[schema.$ref.split('/').at(-1)!]!;
    const isOpen = schema.$ref === PROBLEM && typeOf(value) === 'object';
    const known = (): Json =>
      Object.fromEntries(Object.entries(value as Json).filter(([name]) => name in target.properties!));
    return differences(document, target, isOpen ? known() : value, place);
  }
  const alternatives = schema.oneOf ?? schema.anyOf;
  if (alternatives !== undefined) {
    const results = alternatives.map((alternative) => differences(document, alternative, value, place));
    return results.toSorted((a, b) => a.length - b.length)[0]!;
  }
  if (!hasDescribedType(schema, value)) return [`${place} cannot be ${JSON.stringify(value)}`];
  if (typeof value !== 'object' || value === null || FREE_FORM.test(place)) return [];
  if (Array.isArray(value))
    return value.flatMap((item) => differences(document, schema.items ?? {}, item, `${place}[]`));
  const { properties = {}, required = [], additionalProperties } = schema;
  const absent = required.filter((name) => !(name in value)).map((name) => `${place}.${name} is required, but absent`);
  const found = Object.entries(value).flatMap(([name, member]) => {
    const described = properties[name] ?? additionalProperties;
    if (typeof described !== 'object') return [`${place}.${name} is not described`];
    return differences(document, described, member, `${place}.${name}`);
  });
  return [...absent, ...found];
}

function hasDescribedType(schema: Schema, value: unknown): boolean {
  if ('const' in schema) return value === schema.const;
  if (schema.enum !== undefined) return schema.enum.includes(value);
  if (schema.type === undefined) return true;
  const types = [schema.type].flat();
  return types.includes(typeOf(value)) || (types.includes('integer') && Number.isInteger(value));
}

function typeOf(value: unknown): string {
  if (value === null) return 'null';
  return Array.isArray(value) ? 'array' : typeof value;
}
