// The messages between a lane and its thread. Both directions send lists, because a message costs
// more than a run of a small model.

import type { Tensor, TensorSpec } from '../tensor.ts';

export type NamedTensors = readonly (readonly [name: string, tensor: Tensor])[];

/** The inputs and outputs that a file declares. The last two members explain the unsupported inputs and outputs. */
export interface Signature {
  readonly inputs: readonly TensorSpec[];
  readonly outputs: readonly TensorSpec[];
  readonly unfitInputs: readonly string[];
  readonly unfitOutputs: readonly string[];
}

export interface InferenceRequest {
  readonly inputs: NamedTensors;
  readonly outputs: readonly string[];
}

export type Task =
  /** It loads the file, answers with its signature, and keeps nothing. */
  | { readonly type: 'inspect'; readonly file: Uint8Array }
  /** `file` comes with the first task of a model, and the thread keeps it until a batch releases it. */
  | ({ readonly type: 'run'; readonly model: string; readonly file: Uint8Array | null } & InferenceRequest);

export interface Batch {
  readonly tasks: readonly Task[];
  /** The models to forget after the tasks. */
  readonly release: readonly string[];
}

export interface Failure {
  readonly code: 'invalid_model' | 'model_failed' | 'too_large';
  readonly message: string;
  /** The WebAssembly has trapped or is out of memory, so the thread must not run anything else. */
  readonly isFatal: boolean;
}

export type Answer = { readonly result: Signature | NamedTensors } | { readonly failure: Failure };

/** Answers come in the order of their tasks. */
export type FromThread = 'ready' | readonly Answer[];

export interface ThreadData {
  /** Its one element counts the tasks that the thread has begun. */
  readonly begun: Int32Array;
}
