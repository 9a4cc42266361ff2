// The published OpenAPI description of the Open Inference Protocol, as a check of real calls.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import { parse } from 'yaml';
import { JsonText } from '../../../src/encoding/json/json-text.ts';
import { compileSchema } from '../../../src/encoding/json/schema/compile.ts';
import { PUBLIC_DATA } from '../../encoding/json/public-data.ts';

export const FOLDER = 'open-inference-protocol';

interface Content {
  readonly content?: { readonly 'application/json': { readonly schema: { readonly $ref: string } } };
}

interface Description {
  readonly paths: Record<string, Record<string, { requestBody?: Content; responses: Record<string, Content> }>>;
  readonly components: { readonly schemas: object };
}

export interface Operation {
  readonly method: string;
  /** It has `${MODEL_NAME}` and `${MODEL_VERSION}`. */
  readonly path: string;
  /** The names of schemas. An answer may have none. */
  readonly request: string | undefined;
  readonly answer: string | undefined;
}

export class InferenceSchemas {
  readonly #description = parse(
    fs.readFileSync(path.join(PUBLIC_DATA, FOLDER, 'open_inference_rest.yaml'), 'utf8'),
  ) as Description;

  operations(): Operation[] {
    const nameOf = (body?: Content): string | undefined =>
      body?.content?.['application/json'].schema.$ref.split('/').at(-1);
    return Object.entries(this.#description.paths).flatMap(([route, methods]) =>
      Object.entries(methods)
        .filter(([method]) => method !== 'parameters')
        .map(([method, { requestBody, responses }]) => ({
          method: method.toUpperCase(),
          path: route,
          request: nameOf(requestBody),
          answer: nameOf(responses['200']),
        })),
    );
  }

  /** The description uses only keywords that mean the same in OpenAPI 3.0 and in JSON Schema 2020-12. */
  violations(name: string, text: string): string[] {
    const root = JSON.stringify({ $ref: `#/$defs/${name}`, $defs: this.#description.components.schemas });
    const schema = compileSchema(Buffer.from(root.replaceAll('#/components/schemas/', '#/$defs/')));
    const { violations } = schema.check(new JsonText(Buffer.from(text)), 1_000_000);
    assert.ok(violations !== null);
    return violations.map((violation) => `${violation.path}: ${violation.message}`);
  }

  assertFits(name: string, text: string): void {
    assert.deepEqual(this.violations(name, text), [], `${name}: ${text}`);
  }
}
