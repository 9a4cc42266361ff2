/** JSON Schema, as far as types can show it. */
export type Json = null | boolean | number | string | readonly Json[] | { readonly [name: string]: Json };
type JsonObject = Readonly<Record<string, Json>>;

const TYPES: Readonly<Record<string, string>> = {
  string: 'string',
  number: 'number',
  integer: 'number',
  boolean: 'boolean',
  null: 'null',
};
const DEFINITION = /^#\/(?:\$defs|definitions)\/([^/]+)$/;
const IDENTIFIER = /^[A-Za-z_$][\w$]*$/;

/**
 * TypeScript types for the values that fit a schema. What types can't say, such as lengths and
 * patterns, is left out. `name` is that of the value's type.
 */
export function schemaTypes(schema: Json, name: string): string {
  return new TypeWriter(schema, name).all();
}

/** `user-profile:` becomes `UserProfile`. */
export function typeName(text: string): string {
  const words = text.split(/[^\p{L}\p{N}]+/u).filter((word) => word !== '');
  const joined = words.map((word) => word[0]!.toUpperCase() + word.slice(1)).join('');
  return /^\p{L}/u.test(joined) ? joined : `Value${joined}`;
}

class TypeWriter {
  readonly #root: Json;
  readonly #rootName: string;
  /** The names of the definitions' types, by the names of the definitions. */
  readonly #names = new Map<string, string>();
  readonly #definitions: readonly (readonly [string, Json])[];

  constructor(root: Json, rootName: string) {
    this.#root = root;
    this.#rootName = rootName;
    const lists = isObject(root) ? [root['$defs'], root['definitions']] : [];
    this.#definitions = lists.flatMap((list) => (isObject(list) ? Object.entries(list) : []));
    const taken = new Set([rootName, 'Record']);
    for (const [definition] of this.#definitions) {
      let name = typeName(definition);
      while (taken.has(name)) name += '2';
      taken.add(name);
      this.#names.set(definition, name);
    }
  }

  all(): string {
    const parts = this.#definitions.map(([definition, schema]) =>
      this.#declaration(this.#names.get(definition)!, schema),
    );
    return [this.#declaration(this.#rootName, this.#root), ...parts].join('\n');
  }

  #declaration(name: string, schema: Json): string {
    return `${comment(schema, '')}export type ${name} = ${this.#type(schema, '')};\n`;
  }

  #type(schema: Json | undefined, indent: string): string {
    if (schema === false) return 'never';
    if (!isObject(schema)) return 'unknown';
    const parts: string[] = [];
    const { $ref: reference, const: only, enum: listed } = schema;
    if (typeof reference === 'string') parts.push(this.#referred(reference));
    if (only !== undefined) parts.push(JSON.stringify(only));
    else if (isList(listed)) parts.push(union(listed.map((value) => JSON.stringify(value))));
    else {
      const own = this.#ofTypes(schema, indent);
      if (own !== null) parts.push(own);
    }
    for (const keyword of ['anyOf', 'oneOf']) {
      const alternatives = schema[keyword];
      if (isList(alternatives)) parts.push(union(alternatives.map((each) => this.#type(each, indent))));
    }
    const all = schema['allOf'];
    if (isList(all)) parts.push(...all.map((each) => this.#type(each, indent)));
    const known = [...new Set(parts)].filter((part) => part !== 'unknown');
    if (known.length < 2) return known[0] ?? 'unknown';
    return known.map((part) => (part.includes(' | ') ? `(${part})` : part)).join(' & ');
  }

  /** Null if the schema says nothing of types. */
  #ofTypes(schema: JsonObject, indent: string): string | null {
    const { type } = schema;
    const types = typeof type === 'string' ? [type] : isList(type) ? type.map(String) : guessed(schema);
    if (types.length === 0) return null;
    return union(
      types.map((each) =>
        each === 'object'
          ? this.#object(schema, indent)
          : each === 'array'
            ? this.#array(schema, indent)
            : TYPES[each]!,
      ),
    );
  }

  #object(schema: JsonObject, indent: string): string {
    const { properties, required, additionalProperties: others } = schema;
    const inner = `${indent}  `;
    const needed = new Set(isList(required) ? required : []);
    const named = isObject(properties) ? properties : {};
    const members = Object.entries(named).map(([name, each]) => {
      const label = IDENTIFIER.test(name) ? name : JSON.stringify(name);
      return `${comment(each, inner)}${inner}${label}${needed.has(name) ? '' : '?'}: ${this.#type(each, inner)};\n`;
    });
    for (const name of needed) {
      if (typeof name !== 'string' || Object.hasOwn(named, name)) continue;
      members.push(`${inner}${IDENTIFIER.test(name) ? name : JSON.stringify(name)}: unknown;\n`);
    }
    const patterns = isObject(schema['patternProperties']) ? Object.values(schema['patternProperties']) : [];
    const rest = [...patterns, ...(others === false ? [] : [others])];
    if (members.length === 0) {
      return `Record<string, ${union(rest.map((each) => this.#type(each, indent)))}>`;
    }
    // TypeScript wants the named members to be of this type too.
    if (patterns.length > 0 || isObject(others)) members.push(`${inner}[name: string]: unknown;\n`);
    return `{\n${members.join('')}${indent}}`;
  }

  #array(schema: JsonObject, indent: string): string {
    const { prefixItems: first, items } = schema;
    if (!isList(first)) {
      const item = this.#type(items, indent);
      return /[ |&]/.test(item) && !item.startsWith('{') ? `(${item})[]` : `${item}[]`;
    }
    const least = Number(schema['minItems'] ?? 0);
    const types = first.map((each, i) => `${this.#type(each, indent)}${i < least ? '' : '?'}`);
    if (items !== false) types.push(`...${this.#array({ items: items ?? true }, indent)}`);
    return `[${types.join(', ')}]`;
  }

  #referred(reference: string): string {
    if (reference === '#') return this.#rootName;
    const [, definition] = DEFINITION.exec(decodeURI(reference)) ?? [];
    const name = definition?.replaceAll('~1', '/').replaceAll('~0', '~');
    return (name === undefined ? undefined : this.#names.get(name)) ?? 'unknown';
  }
}

/** The type that a schema without `type` is about. */
function guessed(schema: JsonObject): string[] {
  if (['properties', 'required', 'additionalProperties'].some((keyword) => keyword in schema)) return ['object'];
  return ['items', 'prefixItems'].some((keyword) => keyword in schema) ? ['array'] : [];
}

function union(types: readonly string[]): string {
  return [...new Set(types)].join(' | ') || 'never';
}

function comment(schema: Json, indent: string): string {
  const text = isObject(schema) ? (schema['description'] ?? schema['title']) : undefined;
  if (typeof text !== 'string' || text === '') return '';
  return `${indent}/** ${text.replaceAll('*/', '* /').replaceAll(/\s+/g, ' ')} */\n`;
}

function isObject(value: Json | undefined): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function isList(value: Json | undefined): value is readonly Json[] {
  return Array.isArray(value);
}
