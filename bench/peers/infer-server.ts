// The peer of `infer`: the ONNX runtime in the main thread of a bare `node:http` server. It has the
// one model of the file MODEL, takes flat tensors of FP32, and checks nothing.
import fs from 'node:fs';
import { serveJson } from './json-server.ts';

interface Tensor {
  readonly dims: readonly number[];
  readonly data: Float32Array;
}

interface Runtime {
  readonly env: { readonly wasm: { numThreads: number } };
  readonly Tensor: new (type: 'float32', data: Float32Array, dims: readonly number[]) => Tensor;
  readonly InferenceSession: {
    create(bytes: Uint8Array): Promise<{ run(feeds: Record<string, Tensor>): Promise<Record<string, Tensor>> }>;
  };
}

interface Request {
  readonly inputs: readonly { readonly name: string; readonly shape: number[]; readonly data: number[] }[];
}

// A clone is built without the runtime, so the compiler must not look for it.
const PACKAGE: string = 'onnxruntime-web';
const runtime = (await import(PACKAGE)) as Runtime;
runtime.env.wasm.numThreads = 1;
const session = await runtime.InferenceSession.create(fs.readFileSync(process.env.MODEL!));

serveJson(async ({ inputs }: Request) => {
  const feeds: Record<string, Tensor> = {};
  for (const { name, shape, data } of inputs)
    feeds[name] = new runtime.Tensor('float32', new Float32Array(data), shape);
  const outputs = Object.entries(await session.run(feeds)).map(([name, { dims, data }]) => ({
    name,
    datatype: 'FP32',
    shape: dims,
    data: Array.from(data),
  }));
  return { model_name: process.env.MODEL_NAME, model_version: '1', outputs };
});
