import assert from 'node:assert/strict';
import { assertNoCrash, checkWrites, podAddresses, secretsDigest, untilSettled } from './checks.ts';
import type { Scenario } from './scenario.ts';

export function installScenario(scenario: Scenario): void {
  const { namespace } = scenario;

  scenario.phase('the first start forms a cluster although a name resolves late', async (t) => {
    // The quota delays the third pod, and so its name, until cairn-0 has failed to resolve a name.
    await namespace.kubectl('create quota two-pods --hard=pods=2');
    await Promise.all([
      scenario.follow('Install'),
      namespace.untilLogged('cairn-0', /ENOTFOUND|EAI_AGAIN/).then(() => namespace.kubectl('delete quota two-pods')),
    ]);
    await untilSettled(namespace, 3);
    await assertNoCrash(namespace);
    assert.match(await namespace.kubectl('exec cairn-1 -- cairn get user:1'), /"Ann"/);
    await scenario.startLoad();
    await checkWrites(namespace, t);
  });

  scenario.phase('an upgrade and a rollback keep the generated Secrets', async () => {
    assert.match(await scenario.follow('Connect', 1), /^\S{24,}$/);
    const before = await secretsDigest(namespace);
    await namespace.helm('upgrade cairn deploy/helm/cairn --reuse-values');
    await namespace.helm('rollback cairn');
    assert.equal(await secretsDigest(namespace), before);
  });

  scenario.phase('a rolling restart fails no request', async (t) => {
    await namespace.kubectl('rollout restart statefulset/cairn');
    await untilSettled(namespace, 3);
    assert.deepEqual((await checkWrites(namespace, t)).failures, []);
    await assertNoCrash(namespace);
  });

  scenario.phase('a pod that has lost its volume names the command that lets it join again', async (t) => {
    await namespace.kubectl('delete pvc/data-cairn-0 pod/cairn-0');
    await namespace.untilLogged('cairn-0', /cairn node remove cairn-0/);
    const [empty] = await namespace.nodePods();
    assert.equal(empty!.status.containerStatuses![0]!.ready, false);
    await scenario.follow('Replace a lost volume');
    await untilSettled(namespace, 3);
    await checkWrites(namespace, t);
  });

  scenario.phase('the cluster returns after all addresses have changed at once', async (t) => {
    const before = await podAddresses(namespace);
    await namespace.kubectl('delete pod cairn-0 cairn-1 cairn-2');
    await untilSettled(namespace, 3);
    for (const [i, address] of (await podAddresses(namespace)).entries()) assert.notEqual(address, before[i]);
    await checkWrites(namespace, t);
    await assertNoCrash(namespace);
  });
}
