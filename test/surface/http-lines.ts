/** The parts of OpenAPI 3.1 and JSON Schema that give something a name. */
interface Schema {
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly items?: Schema;
  readonly oneOf?: readonly Schema[];
  readonly anyOf?: readonly Schema[];
  readonly allOf?: readonly Schema[];
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
}

interface Message {
  readonly headers?: Readonly<Record<string, unknown>>;
  readonly content?: Readonly<Record<string, { readonly schema?: Schema }>>;
}

interface Parameter {
  readonly name: string;
  readonly in: string;
  readonly schema?: Schema;
}

interface Operation {
  readonly parameters?: readonly Parameter[];
  readonly requestBody?: Message;
  readonly responses: Readonly<Record<string, Message>>;
}

const METHODS = ['get', 'head', 'put', 'post', 'patch', 'delete', 'options'] as const;

type PathItem = Partial<Record<(typeof METHODS)[number], Operation>> & Pick<Operation, 'parameters'>;

export interface OpenApi {
  readonly paths: Readonly<Record<string, PathItem>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
}

/** Routes with their parameters, headers, statuses and JSON members. */
export function* httpLines({ paths, components }: OpenApi): Generator<string> {
  for (const [name, schema] of Object.entries(components.schemas)) yield* schemaLines(`schema ${name} $`, schema);
  for (const [path, item] of Object.entries(paths)) {
    for (const method of METHODS) {
      const operation = item[method];
      if (operation === undefined) continue;
      const parameters = [...(item.parameters ?? []), ...(operation.parameters ?? [])];
      yield* operationLines(`route ${path} ${method.toUpperCase()}`, { ...operation, parameters });
    }
  }
}

function* operationLines(route: string, { parameters = [], requestBody, responses }: Operation): Generator<string> {
  yield route;
  for (const parameter of parameters) {
    const line = `${route} ${parameter.in} ${parameter.name}`;
    yield* [line, ...schemaLines(line, parameter.schema)];
  }
  yield* messageLines(`${route} body`, requestBody ?? {});
  for (const [status, response] of Object.entries(responses)) {
    yield `${route} answer ${status}`;
    // The body of every error is the schema Problem.
    if (!/^[45]/.test(status)) yield* messageLines(`${route} answer ${status}`, response);
  }
}

function* messageLines(where: string, { headers = {}, content = {} }: Message): Generator<string> {
  for (const name of Object.keys(headers)) yield `${where} header ${name}`;
  for (const [type, { schema }] of Object.entries(content)) {
    yield `${where} ${type}`;
    yield* schemaLines(type === 'application/json' ? `${where} $` : `${where} ${type} $`, schema);
  }
}

/** Members as JSONPath writes them, and the values of enumerations. A shared schema has its own lines. */
function* schemaLines(path: string, schema: Schema = {}): Generator<string> {
  const { properties = {}, additionalProperties, items, oneOf = [], anyOf = [], allOf = [] } = schema;
  for (const value of schema.enum ?? ('const' in schema ? [schema.const] : [])) yield `${path} = ${String(value)}`;
  for (const [name, member] of Object.entries(properties)) {
    yield* [`${path}.${name}`, ...schemaLines(`${path}.${name}`, member)];
  }
  if (typeof additionalProperties === 'object') yield* schemaLines(`${path}.*`, additionalProperties);
  if (items !== undefined) yield* schemaLines(`${path}[]`, items);
  for (const alternative of [...oneOf, ...anyOf, ...allOf]) yield* schemaLines(path, alternative);
}
