import { fileURLToPath } from 'node:url';
import type { Report } from './load.ts';
import type { Namespace } from './namespace.ts';

/** In this folder, the script's import of `cairn-kv` finds the image's client. */
const SCRIPT_PATH = '/app/load.ts';
/** The pod has its own network, so a fixed port is free. */
const REPORT_PORT = '7000';

/** Runs load.ts in the pod `load`. */
export async function startLoad(namespace: Namespace, image: string, token: string, ca: string): Promise<void> {
  await namespace.kubectl('create configmap load --from-file', fileURLToPath(new URL('load.ts', import.meta.url)));
  const variables = { NAMESPACE: namespace.name, TOKEN: token, CA: ca, REPORT_PORT };
  const container = {
    image,
    command: ['node', SCRIPT_PATH],
    env: Object.entries(variables).map(([name, value]) => ({ name, value })),
    volumeMounts: [{ name: 'script', mountPath: SCRIPT_PATH, subPath: 'load.ts' }],
  };
  await namespace.createPod('load', container, [{ name: 'script', configMap: { name: 'load' } }]);
  await namespace.untilLogged('load', /^writing$/m);
}

export async function takeReport(namespace: Namespace, addresses: readonly string[]): Promise<Report> {
  const script = 'http.get(process.argv[1], (response) => response.pipe(process.stdout))';
  const url = `http://127.0.0.1:${REPORT_PORT}/${addresses.join(',')}`;
  return JSON.parse(await namespace.kubectl('exec load -- node -e', script, url)) as Report;
}
