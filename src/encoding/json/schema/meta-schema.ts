/**
 * The meta-schema, as JSON Schema 2020-12 defines it, in its parts. Titles and default values
 * are left out.
 */
export const DIALECT = 'https://json-schema.org/draft/2020-12/schema';

const SCHEMA = { $dynamicRef: '#meta' };
const TEXT = { type: 'string' };
const FLAG = { type: 'boolean' };
const NUMBER = { type: 'number' };
const NAMED_SCHEMAS = { type: 'object', additionalProperties: SCHEMA };
const SCHEMAS = { $ref: '#/$defs/schemaArray' };
const COUNT = { $ref: '#/$defs/nonNegativeInteger' };
const TEXTS = { $ref: '#/$defs/stringArray' };

/** Several keywords with the same kind of argument. */
function argumentsOf(schema: object, ...keywords: readonly string[]): Readonly<Record<string, unknown>> {
  return Object.fromEntries(keywords.map((keyword) => [keyword, schema]));
}

interface Part {
  readonly properties: Readonly<Record<string, unknown>>;
  readonly $defs?: Readonly<Record<string, unknown>>;
}

const PARTS: Readonly<Record<string, Part>> = {
  core: {
    properties: {
      $id: { $ref: '#/$defs/uriReferenceString', pattern: '^[^#]*#?$' },
      $schema: { $ref: '#/$defs/uriString' },
      $ref: { $ref: '#/$defs/uriReferenceString' },
      $anchor: { $ref: '#/$defs/anchorString' },
      $dynamicRef: { $ref: '#/$defs/uriReferenceString' },
      $dynamicAnchor: { $ref: '#/$defs/anchorString' },
      $vocabulary: { type: 'object', propertyNames: { $ref: '#/$defs/uriString' }, additionalProperties: FLAG },
      $comment: TEXT,
      $defs: NAMED_SCHEMAS,
    },
    $defs: {
      anchorString: { type: 'string', pattern: '^[A-Za-z_][-A-Za-z0-9._]*$' },
      uriString: { type: 'string', format: 'uri' },
      uriReferenceString: { type: 'string', format: 'uri-reference' },
    },
  },
  applicator: {
    properties: {
      ...argumentsOf(SCHEMAS, 'prefixItems', 'allOf', 'anyOf', 'oneOf'),
      ...argumentsOf(SCHEMA, 'items', 'contains', 'additionalProperties', 'propertyNames', 'if', 'then', 'else', 'not'),
      ...argumentsOf(NAMED_SCHEMAS, 'properties', 'patternProperties', 'dependentSchemas'),
    },
    $defs: { schemaArray: { type: 'array', minItems: 1, items: SCHEMA } },
  },
  unevaluated: { properties: { unevaluatedItems: SCHEMA, unevaluatedProperties: SCHEMA } },
  validation: {
    properties: {
      type: {
        anyOf: [
          { $ref: '#/$defs/simpleTypes' },
          { type: 'array', items: { $ref: '#/$defs/simpleTypes' }, minItems: 1, uniqueItems: true },
        ],
      },
      const: true,
      enum: { type: 'array', items: true },
      multipleOf: { type: 'number', exclusiveMinimum: 0 },
      ...argumentsOf(NUMBER, 'maximum', 'exclusiveMaximum', 'minimum', 'exclusiveMinimum'),
      ...argumentsOf(COUNT, 'maxLength', 'minLength', 'maxItems', 'minItems', 'maxContains', 'minContains'),
      ...argumentsOf(COUNT, 'maxProperties', 'minProperties'),
      pattern: { type: 'string', format: 'regex' },
      uniqueItems: FLAG,
      required: TEXTS,
      dependentRequired: { type: 'object', additionalProperties: TEXTS },
    },
    $defs: {
      nonNegativeInteger: { type: 'integer', minimum: 0 },
      simpleTypes: { enum: ['array', 'boolean', 'integer', 'null', 'number', 'object', 'string'] },
      stringArray: { type: 'array', items: TEXT, uniqueItems: true },
    },
  },
  'meta-data': {
    properties: {
      title: TEXT,
      description: TEXT,
      default: true,
      deprecated: FLAG,
      readOnly: FLAG,
      writeOnly: FLAG,
      examples: { type: 'array', items: true },
    },
  },
  'format-annotation': { properties: { format: TEXT } },
  content: { properties: { contentEncoding: TEXT, contentMediaType: TEXT, contentSchema: SCHEMA } },
};

/** Earlier drafts define this keyword, and schemas still use it. */
const LEGACY: Part = { properties: { definitions: NAMED_SCHEMAS } };

/** The schema of each keyword's argument. */
const ARGUMENTS = new Map([...Object.values(PARTS), LEGACY].flatMap(({ properties }) => Object.entries(properties)));
const KEYWORDS = [...ARGUMENTS.keys()].sort((a, b) => (a < b ? -1 : 1));

/** Keywords whose argument is a schema, a list of schemas, or an object whose members are schemas. */
export const WITH_SCHEMA = KEYWORDS.filter((keyword) => ARGUMENTS.get(keyword) === SCHEMA);
export const WITH_LIST = KEYWORDS.filter((keyword) => ARGUMENTS.get(keyword) === SCHEMAS);
export const WITH_NAMED = KEYWORDS.filter((keyword) => ARGUMENTS.get(keyword) === NAMED_SCHEMAS);
/** The keywords that Cairn validates or resolves, and the annotations. `format` is reported as unchecked. */
export const KNOWN_KEYWORDS: ReadonlySet<string> = new Set(KEYWORDS.filter((keyword) => keyword !== 'format'));
/** The keywords that can reject a value, apart from `$ref`. */
export const VALIDATING_KEYWORDS: ReadonlySet<string> = new Set([
  '$dynamicRef',
  ...['applicator', 'unevaluated', 'validation'].flatMap((name) => Object.keys(PARTS[name]!.properties)),
]);

const COMMON = { $schema: DIALECT, $dynamicAnchor: 'meta', type: ['object', 'boolean'] };

/** The documents by URI. */
export const META_SCHEMAS: ReadonlyMap<string, object> = new Map([
  [
    DIALECT,
    {
      $id: DIALECT,
      ...COMMON,
      allOf: Object.keys(PARTS).map((name) => ({ $ref: `meta/${name}` })),
      ...LEGACY,
    },
  ],
  ...Object.entries(PARTS).map(([name, part]): [string, object] => {
    const address = new URL(`meta/${name}`, DIALECT).href;
    return [address, { $id: address, ...COMMON, ...part }];
  }),
]);
