import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { HIGHEST_VERSION } from '../../src/base/versions.ts';
import { projectRoot } from '../tidy/source-tree.ts';
import { RELEASES } from '../upgrade/releases.ts';
import { assertNoCrash, checkWrites, secretsDigest, untilSettled } from './checks.ts';
import { guideBlock } from './guide.ts';
import { eventually } from './namespace.ts';
import type { Scenario } from './scenario.ts';

const CHART = 'deploy/helm/cairn';

/** Starts from the last release. Its image must be in the same repository, with the release's name as its tag. */
export function upgradeScenario(scenario: Scenario): void {
  const { namespace, image } = scenario;
  const release = RELEASES.at(-1)!;

  scenario.phase(`the chart and the image of ${release.name} form a cluster`, async (t) => {
    const archive = join(scenario.directory, 'released.tgz');
    const tree = `${release.commit}:${CHART}`;
    execFileSync('git', ['archive', '--prefix=cairn/', `--output=${archive}`, tree], { cwd: projectRoot() });
    const releasedImage = { ...image, tag: release.name };
    await scenario.shell(guideBlock('Install', 0, releasedImage).replace(CHART, './released.tgz'));
    assert.equal(await namespace.kubectl('exec cairn-0 -- cairn --version'), release.name);
    await scenario.startLoad(releasedImage);
    await checkWrites(namespace, t);
  });

  scenario.phase('an upgrade in place keeps the Secrets and fails no request', async (t) => {
    const before = await secretsDigest(namespace);
    await scenario.follow('Restart and upgrade');
    await untilSettled(namespace, 3);
    const images = await namespace.kubectl('get pod cairn-0 cairn-1 cairn-2 -o jsonpath={..containers[0].image}');
    assert.deepEqual(new Set(images.split(' ')), new Set([`${image.repository}:${image.tag}`]));
    const raised = await scenario.follow('Restart and upgrade', 1);
    assert.equal(Number(/\d+$/.exec(raised)?.[0]), HIGHEST_VERSION, raised);
    assert.equal(await secretsDigest(namespace), before);
    assert.deepEqual((await checkWrites(namespace, t)).failures, []);
    await assertNoCrash(namespace);
  });

  scenario.phase('two more pods join and receive data', async (t) => {
    await scenario.follow('Scale');
    await untilSettled(namespace, 5);
    await checkWrites(namespace, t);
    await assertNoCrash(namespace);
  });

  scenario.phase('an upgrade that omits replicas is refused, and changes nothing', async (t) => {
    const state = (): Promise<string> =>
      namespace.kubectl('get statefulset/cairn configmap/cairn-nodes -o jsonpath={.items[0].spec}{.items[1].data}');
    const before = await state();
    const values = `image.repository=${image.repository},image.tag=${image.tag},resources.requests.cpu=10m`;
    await assert.rejects(namespace.helm(`upgrade cairn ${CHART} --set-string`, values), /cairn node remove/);
    assert.equal(await state(), before);
    assert.deepEqual((await checkWrites(namespace, t)).failures, []);
  });

  scenario.phase('two pods are removed', async (t) => {
    await scenario.follow('Scale', 1);
    await untilSettled(namespace, 3);
    await checkWrites(namespace, t);
  });

  scenario.phase('a paused cluster resumes with all acknowledged writes', async (t) => {
    await scenario.follow('Pause');
    await eventually(async () => assert.equal((await namespace.nodePods()).length, 0));
    await scenario.follow('Pause', 1);
    await untilSettled(namespace, 3);
    await checkWrites(namespace, t);
    await assertNoCrash(namespace);
  });
}
