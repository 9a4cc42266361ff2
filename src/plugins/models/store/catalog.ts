// Lists, rolls back and deletes versions. Each change is one transaction, so `current` always names
// a version that exists (models-are-whole).

import type { CairnClient } from '../../../client/index.ts';
import type { ModelJson, VersionJson } from '../model-json.ts';
import { Refusal } from '../refusal.ts';
import {
  currentKey,
  currentOf,
  isCurrent,
  isModelName,
  isStoredVersion,
  MODELS_PREFIX,
  notFound,
  versionJson,
  versionKey,
  versionsPrefix,
  type Current,
} from './keys.ts';
import { MAX_VERSIONS } from './write-version.ts';

/** It leaves out other keys under `models/`, which a program may have had before the plugin. */
export async function listModels(cairn: CairnClient): Promise<ModelJson[]> {
  const models: ModelJson[] = [];
  for await (const { key, isGroup } of cairn.list({ prefix: MODELS_PREFIX })) {
    const name = key.slice(MODELS_PREFIX.length, -1);
    const model = isGroup && isModelName(name) ? await readModel(cairn, name) : null;
    if (model !== null) models.push(model);
  }
  return models;
}

export function readModel(cairn: CairnClient, name: string): Promise<ModelJson | null> {
  return cairn.transaction(async (tx) => {
    const current = (await tx.get(currentKey(name)))?.value;
    if (!isCurrent(current)) return null;
    const versions: VersionJson[] = [];
    for await (const { value } of tx.range({ prefix: versionsPrefix(name) })) {
      if (isStoredVersion(value)) versions.push(versionJson(value));
    }
    return { name, current: current.version, versions: versions.sort((a, b) => a.version - b.version) };
  });
}

export function useVersion(cairn: CairnClient, name: string, version: number): Promise<void> {
  return cairn.transaction(async (tx) => {
    const [current, stored] = await tx.getMany([currentKey(name), versionKey(name, version)]);
    if (!current) throw notFound(name);
    if (!stored) throw notFound(name, version);
    tx.put(currentKey(name), { version, latest: currentOf(name, current.value).latest } satisfies Current);
  });
}

/** Leaves the parts of the version as orphans. */
export function deleteVersion(cairn: CairnClient, name: string, version: number): Promise<void> {
  return cairn.transaction(async (tx) => {
    const [current, stored] = await tx.getMany([currentKey(name), versionKey(name, version)]);
    if (!stored) throw notFound(name, version);
    if (current && currentOf(name, current.value).version === version) {
      const remedy = 'Make another version current first, or delete the whole model';
      throw new Refusal(
        'model_in_use',
        `version ${version} of "${name}" is current, so it cannot be deleted. ${remedy}`,
      );
    }
    tx.delete(versionKey(name, version));
  });
}

/** Resolves with the deleted versions, whose parts are orphans afterwards. It also works on a damaged model. */
export function deleteModel(cairn: CairnClient, name: string): Promise<number[]> {
  return cairn.transaction(async (tx) => {
    // A push changes `current`, so no version appears between this read and the commit.
    const current = await tx.get(currentKey(name));
    const prefix = versionsPrefix(name);
    const versions: number[] = [];
    for await (const { keyBytes } of cairn.rangeKeys({ prefix, limit: MAX_VERSIONS })) {
      const number = Buffer.from(keyBytes).toString().slice(prefix.length);
      if (/^[1-9]\d{0,14}$/.test(number)) versions.push(Number(number));
    }
    if (current === null && versions.length === 0) throw notFound(name);
    tx.delete(currentKey(name));
    for (const version of versions) tx.delete(versionKey(name, version));
    return versions.sort((a, b) => a - b);
  });
}
