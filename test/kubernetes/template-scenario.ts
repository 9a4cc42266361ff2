import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { assertNoCrash, checkWrites, secretsDigest, untilSettled } from './checks.ts';
import type { Scenario } from './scenario.ts';

export function templateScenario(scenario: Scenario): void {
  const { namespace } = scenario;
  const manifests = (): string => readFileSync(join(scenario.directory, 'cairn.yaml'), 'utf8');

  scenario.phase('rendered manifests create their Secrets in the cluster', async (t) => {
    await scenario.follow('Install from rendered manifests');
    assert.doesNotMatch(manifests(), /^kind: Secret$/m);
    await untilSettled(namespace, 3);
    await scenario.startLoad();
    await checkWrites(namespace, t);
  });

  scenario.phase('a second rendering is identical, and its Jobs keep the Secrets', async (t) => {
    const [rendered, digest] = [manifests(), await secretsDigest(namespace)];
    await namespace.kubectl('delete jobs --all');
    await scenario.follow('Install from rendered manifests');
    await namespace.kubectl('wait --for=condition=Complete jobs --all --timeout=5m');
    assert.equal(manifests(), rendered);
    assert.equal(await secretsDigest(namespace), digest);
    assert.deepEqual((await checkWrites(namespace, t)).failures, []);
    await assertNoCrash(namespace);
  });
}
