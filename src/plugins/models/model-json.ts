// The JSON of the routes of the plugin. The `cairn` command reads it too, so this file imports nothing.

/** The names that the Open Inference Protocol gives to the types of elements. `BYTES` is text. */
export type Datatype = 'BOOL' | 'BYTES' | `FP${16 | 32 | 64}` | `${'INT' | 'UINT'}${8 | 16 | 32 | 64}`;

/** An input or an output, as the model declares it. */
export interface TensorSpec {
  readonly name: string;
  readonly datatype: Datatype;
  /** -1 stands for any length. */
  readonly shape: readonly number[];
}

export interface InputSpec extends TensorSpec {
  /** Where `predict` and `score` find the elements in a value. */
  readonly paths: readonly string[];
}

export interface VersionJson {
  readonly version: number;
  readonly sha256: string;
  readonly bytes: number;
  readonly createdAt: string;
  readonly inputs: readonly InputSpec[];
  readonly outputs: readonly TensorSpec[];
}

export interface PushJson extends VersionJson {
  readonly name: string;
  readonly warnings: readonly string[];
}

export interface ModelJson {
  readonly name: string;
  readonly current: number;
  /** The oldest comes first. */
  readonly versions: readonly VersionJson[];
}

export interface ModelListJson {
  readonly items: readonly ModelJson[];
}

export interface PredictionJson {
  readonly model: string;
  readonly version: number;
  readonly results: readonly ResultJson[];
}

/** A result for a key has that key, and its revision unless it is absent. */
export type ResultJson = { readonly key?: string; readonly revision?: number } & OutcomeJson;

export type OutcomeJson =
  | { readonly outputs: Readonly<Record<string, unknown>>; readonly error?: undefined }
  | { readonly error: ErrorJson; readonly outputs?: undefined };

export interface ErrorJson {
  readonly code: string;
  readonly message: string;
  readonly path?: string;
}
