import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import type { TestContext } from 'node:test';
import { promisify } from 'node:util';
import { afterwards, temporaryDirectory, until } from '../integration/data-directory.ts';
import { FailedStartError, startServer } from '../integration/server-process.ts';
import { identityModel } from '../plugins/models/sample-models.ts';
import { compile } from './installed-package.ts';

const PLUGIN = `
  import { ConflictError, type Change, type PluginSetup } from 'cairn-kv/plugin';

  const setup: PluginSetup = (plugin) => {
    plugin.route<{ seat: number }>('POST', '/seats/:name', async ({ params, body, cairn }) => {
      try {
        await cairn.put('seat:' + body.seat.toFixed(), params['name'], { ifAbsent: true });
      } catch (error) {
        throw error instanceof ConflictError ? plugin.error(409, 'seat_taken', 'the seat is taken') : error;
      }
      return body;
    });
    plugin.route('GET', '/guests/:name', async ({ params, cairn }) => (await cairn.get('guest:' + params['name']))?.value);
    plugin.trigger('guests', { prefix: 'seat:' }, async (changes: readonly Change<string>[]) => {
      for (const { key, value } of changes) await plugin.cairn.put('guest:' + value, key);
    });
  };
  export default setup;

  // @ts-expect-error There is no such method.
  export const wrong: PluginSetup = (plugin) => plugin.route('FETCH', '/', () => null);`;

type Call = (route: string, body?: object) => Promise<{ status: number; json: Record<string, unknown> | null }>;

/** Compiles a plugin against the package in the node_modules of `folder`, and runs it with `command`. */
export async function checkTypedPlugin(t: TestContext, command: string, folder: string): Promise<void> {
  fs.writeFileSync(path.join(folder, 'seats.mts'), PLUGIN);
  await compile(folder, 'seats.mts');
  const call = await startWith(t, command, `seats=${path.join(folder, 'seats.mjs')}`);
  assert.deepEqual(await call('/seats/seats/ann', { seat: 7 }), { status: 200, json: { seat: 7 } });
  // The plugin and its clients must have the same classes of errors.
  assert.equal((await call('/seats/seats/bob', { seat: 7 })).json?.['code'], 'seat_taken');
  await until('the trigger has run', async () => (await call('/seats/guests/ann')).json !== null);
  assert.equal((await call('/seats/guests/ann')).json, 'seat:7');
}

/** The start without the runtime names a command for each `way`. After a shell has run that, a model answers. */
export async function checkModels(
  t: TestContext,
  command: string,
  way: 'globally' | 'in a project' | 'in a clone',
  shell: { readonly cwd: string; readonly env: NodeJS.ProcessEnv },
): Promise<void> {
  const refusal: unknown = await startWith(t, command, 'models').catch((error: unknown) => error);
  assert.ok(refusal instanceof FailedStartError, String(refusal));
  const remedy = new RegExp(`^  ${way}: +(npm .*onnxruntime-web.*)$`, 'm').exec(refusal.stderr)?.[1];
  assert.ok(remedy !== undefined, refusal.message);
  await promisify(execFile)('sh', ['-c', remedy], shell);

  const call = await startWith(t, command, 'models');
  const pushed = await call('/models/v2/models/same/versions', identityModel('FP32', [-1, 1]));
  assert.equal(pushed.status, 200, JSON.stringify(pushed.json));
  const { json } = await call('/models/v2/models/same/predict', { values: [{ x: 7 }] });
  assert.deepEqual(json?.['results'], [{ outputs: { y: [7] } }]);
}

/** Resolves when the plugin runs. A call with a body is a POST. */
async function startWith(t: TestContext, command: string, plugin: string): Promise<Call> {
  const node = await startServer(temporaryDirectory(t), ['--plugin', plugin], {}, '127.0.0.1', command);
  afterwards(t, () => node.stop('SIGTERM'));
  const call: Call = async (route, body) => {
    const isBytes = body instanceof Uint8Array;
    const headers = { 'content-type': isBytes ? 'application/octet-stream' : 'application/json' };
    const post = { method: 'POST', headers, body: isBytes ? body : JSON.stringify(body) };
    const answer = await fetch(`${node.url}/api/v1/plugins${route}`, body === undefined ? {} : post);
    return { status: answer.status, json: (await answer.json()) as Record<string, unknown> | null };
  };
  await until('the plugin runs', async () => {
    const [status] = ((await call('')).json?.['items'] ?? []) as { state: string; error?: string }[];
    assert.notEqual(status?.state, 'failed', status?.error);
    return status?.state === 'running';
  });
  return call;
}
