// These scenarios follow docs/operate/kubernetes-data.md. The load never changes a key twice, so a recovered cluster
// must have every entry that the original had before the disaster.

import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { checkWrites, secretsDigest } from './checks.ts';
import { guideBlock } from './guide.ts';
import { startMinio } from './minio-pod.ts';
import { eventually, type Namespace } from './namespace.ts';
import type { Scenario } from './scenario.ts';

type Entries = ReadonlyMap<string, unknown>;

export function backupScenario(scenario: Scenario): void {
  const { namespace } = scenario;
  let original: Entries;
  addInstallPhase(scenario);

  scenario.phase('starting a backup fails no request', async (t) => {
    await scenario.follow('Start a backup');
    original = await readEntries(namespace, 'cairn-0');
    await untilBackedUp(namespace);
    assert.deepEqual((await checkWrites(namespace, t)).failures, []);
  });

  scenario.phase('a staging copy has the data, and shares neither users nor writes with the original', async (t) => {
    t.diagnostic(lastLine(await scenario.follow('Create a staging copy')));
    await assertContains(namespace, 'staging-cairn-0', original);
    assert.doesNotMatch(await namespace.kubectl('exec staging-cairn-0 -- cairn user list'), /shop/);
    await namespace.kubectl('exec staging-cairn-0 -- cairn put user:1', '{"name":"Bob"}');
    original = await readEntries(namespace, 'cairn-0');
    assert.deepEqual(original.get('user:1'), { name: 'Ann' });
    await untilBackedUp(namespace);
  });

  scenario.phase('repeating the restore refreshes the staging copy', async () => {
    await scenario.shell(lastLine(guideBlock('Create a staging copy', 0, scenario.image)));
    await assertContains(namespace, 'staging-cairn-0', original);
    await namespace.helm('uninstall staging');
  });

  scenario.phase('the backup is restored after the loss of all volumes', async () => {
    await restoreCluster(scenario, 's3://backups/shop');
    await assertContains(namespace, 'cairn-2', original);
  });
}

export function salvageScenario(scenario: Scenario): void {
  const { namespace } = scenario;
  let original: Entries;
  addInstallPhase(scenario);

  scenario.phase('one volume of three becomes a backup', async (t) => {
    original = await readEntries(namespace, 'cairn-0');
    await namespace.kubectl('delete pvc/data-cairn-1 pvc/data-cairn-2 pod/cairn-1 pod/cairn-2');
    await namespace.kubectl('create secret generic cairn-s3 --from-env-file', join(scenario.directory, 's3.env'));
    const manifest = guideBlock('Salvage a surviving volume', 0, scenario.image);
    writeFileSync(join(scenario.directory, 'salvage.yaml'), manifest);
    const output = await scenario.follow('Salvage a surviving volume', 1);
    t.diagnostic(/^saved \d+ keys.*/m.exec(output)?.[0] ?? assert.fail(output));
  });

  scenario.phase('the salvaged data is restored', async () => {
    await restoreCluster(scenario, 's3://backups/salvaged');
    await assertContains(namespace, 'cairn-2', original);
  });
}

function addInstallPhase(scenario: Scenario): void {
  scenario.phase('a cluster and MinIO start', async (t) => {
    await scenario.follow('Install');
    await scenario.startLoad();
    await startMinio(scenario);
    await checkWrites(scenario.namespace, t);
  });
}

/** Replaces the cluster, and checks its Secrets, its users and its new backup. */
async function restoreCluster(scenario: Scenario, target: string): Promise<void> {
  const { namespace } = scenario;
  const before = await secretsDigest(namespace);
  await namespace.kubectl('delete pod load');
  await scenario.follow('Restore a lost cluster');
  assert.doesNotMatch(await namespace.kubectl('get pvc -o name'), /data-cairn-/);
  const steps = guideBlock('Restore a lost cluster', 1, scenario.image);
  await scenario.shell(steps.replace('restore s3://backups/shop', `restore ${target}`));
  assert.equal(await secretsDigest(namespace), before);
  assert.match(await namespace.kubectl('exec cairn-0 -- cairn user list'), /shop/);
  await untilBackedUp(namespace);
}

/** Waits until the backup covers the time of this call. */
async function untilBackedUp(namespace: Namespace): Promise<void> {
  const nowMs = Number(await namespace.kubectl('exec cairn-0 -- date +%s%3N'));
  // Without a write, the restorable time advances only once a minute.
  await namespace.kubectl(`exec cairn-0 -- cairn put marker ${nowMs}`);
  await eventually(async () => {
    const status = await namespace.kubectl('exec cairn-0 -- cairn backup status -o json');
    const { restorableUntil } = JSON.parse(status) as { restorableUntil: string | null };
    assert.ok(restorableUntil !== null && Date.parse(restorableUntil) >= nowMs, status);
  });
}

async function readEntries(namespace: Namespace, pod: string): Promise<Entries> {
  const lines = (await namespace.kubectl(`exec ${pod} -- cairn export user:`)).split('\n');
  const entries = lines.map((line) => JSON.parse(line) as { key: string; value: unknown });
  return new Map(entries.map(({ key, value }) => [key, value]));
}

async function assertContains(namespace: Namespace, pod: string, expected: Entries): Promise<void> {
  assert.ok(expected.size > 1, 'the load has written nothing');
  const found = await readEntries(namespace, pod);
  for (const [key, value] of expected) assert.deepEqual(found.get(key), value, `${key} differs in ${pod}`);
}

function lastLine(text: string): string {
  return text.trim().split('\n').at(-1)!;
}
