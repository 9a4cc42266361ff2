import assert from 'node:assert/strict';
import type { PredictionJson, PushJson } from '../../../src/plugins/models/model-json.ts';
import type { PluginAnswer, PluginNode } from '../runtime/start-plugin-node.ts';

export const MODELS = '/models/v2/models';

/** The calls of one user to the plugin `models` of a real node. */
export class ModelCalls {
  readonly #node: PluginNode;
  readonly #options: { readonly token?: string };

  constructor(node: PluginNode, token?: string) {
    this.#node = node;
    this.#options = token === undefined ? {} : { token };
  }

  /** `path` stands behind `/v2/models`. */
  call<Json = Record<string, unknown>>(method: string, path: string, body?: unknown): Promise<PluginAnswer<Json>> {
    return this.#node.call<Json>(method, `${MODELS}${path}`, body, this.#options);
  }

  async ok<Json = Record<string, unknown>>(method: string, path: string, body?: unknown): Promise<Json> {
    const { status, text, json } = await this.call<Json>(method, path, body);
    assert.equal(status, 200, text);
    return json;
  }

  push(name: string, file: Uint8Array, ...inputs: readonly string[]): Promise<PushJson> {
    const query = inputs.map((input) => `input=${encodeURIComponent(input)}`).join('&');
    return this.ok('POST', `/${name}/versions?${query}`, file);
  }

  /** `model` is a name, or `name/versions/n`. */
  predict(model: string, body: object): Promise<PredictionJson> {
    return this.ok('POST', `/${model}/predict`, body);
  }

  /** The output `y` for each value of the input `x`. */
  async ys(model: string, ...xs: readonly unknown[]): Promise<unknown[]> {
    const { results } = await this.predict(model, { values: xs.map((x) => ({ x })) });
    return results.map(({ outputs, error }) => error ?? outputs['y']);
  }
}

export function assertProblem(answer: PluginAnswer, status: number, code: string, detail = /./): void {
  assert.deepEqual([answer.status, answer.json['code']], [status, code], answer.text);
  assert.match(String(answer.json['detail']), detail);
}
