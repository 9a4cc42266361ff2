// The entry point of the thread of a lane. It carries out one batch at a time, task by task.

import { parentPort, workerData } from 'node:worker_threads';
import type { Answer, Batch, Failure, FromThread, NamedTensors, Task, ThreadData } from './messages.ts';
import { OnnxRuntime, signatureOf, type Session } from './onnx-runtime.ts';

/** More would not fit into an answer of 16 MiB, and would fill the heap on its way there. */
const MAX_OUTPUT_ELEMENTS = 2_000_000;
/** An answer waits this long for the rest of its batch. */
const MAX_HOLD_MS = 2;
const MAX_MESSAGE_CHARS = 500;

const port = parentPort!;
const { begun } = workerData as ThreadData;
// A thread whose event loop is empty waits for all background tasks of V8. While another thread runs
// a model, these tasks optimize the WebAssembly for seconds. The port keeps the loop alive.
port.ref();
const runtime = await OnnxRuntime.start();
/** A file that does not load keeps its error here, for the tasks that come without the file. */
const sessions = new Map<string, Promise<Session>>();

let previous = Promise.resolve();
port.on('message', (batch: Batch) => {
  previous = previous.then(() => carryOut(batch));
});
post('ready');

function post(message: FromThread): void {
  port.postMessage(message);
}

async function carryOut({ tasks, release }: Batch): Promise<void> {
  const answers: Answer[] = [];
  let postedAtMs = performance.now();
  for (const task of tasks) {
    Atomics.add(begun, 0, 1);
    answers.push(await answerTo(task));
    if (performance.now() - postedAtMs < MAX_HOLD_MS) continue;
    post(answers.splice(0));
    postedAtMs = performance.now();
  }
  if (answers.length > 0) post(answers);
  for (const model of release) {
    const session = await sessions.get(model)?.catch(() => undefined);
    sessions.delete(model);
    await session?.release();
  }
}

async function answerTo(task: Task): Promise<Answer> {
  let code: Failure['code'] = 'invalid_model';
  try {
    if (task.type === 'inspect') {
      const session = await runtime.load(task.file);
      const result = signatureOf(session);
      await session.release();
      return { result };
    }
    if (task.file !== null) sessions.set(task.model, runtime.load(task.file));
    const session = await sessions.get(task.model)!;
    code = 'model_failed';
    return withinLimit(await runtime.run(session, task.inputs, task.outputs));
  } catch (error) {
    return { failure: failureOf(code, error) };
  }
}

function withinLimit(result: NamedTensors): Answer {
  const count = result.reduce((sum, [, { data }]) => sum + data.length, 0);
  if (count <= MAX_OUTPUT_ELEMENTS) return { result };
  const message =
    `the model's outputs have ${count} elements, but the limit is ${MAX_OUTPUT_ELEMENTS}; ` + 'send a smaller batch';
  return { failure: { code: 'too_large', message, isFatal: false } };
}

/** The runtime reports expected failures as a plain Error. After any other error its memory is in an unknown state. */
function failureOf(code: Failure['code'], error: unknown): Failure {
  const text = error instanceof Error ? error.message : 'the ONNX runtime has aborted';
  const isFatal = !(error instanceof Error) || error.name !== 'Error' || /bad_alloc|failed to allocate/i.test(text);
  const message = text
    .replace(/^.*?ERROR_MESSAGE: /s, '')
    // Many messages name a line and a function of the runtime's C++ source.
    .replaceAll(/\S+\.(?:cc|h):\d+ (?:[^()\n]*\((?:[^()]|\([^()]*\))*\)(?: const)?(?: \[[^\]]*\])? )?/g, '')
    .replaceAll(/\s+/g, ' ')
    .trim();
  return { code, message: message.slice(0, MAX_MESSAGE_CHARS), isFatal };
}
