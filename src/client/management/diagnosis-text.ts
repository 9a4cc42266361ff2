// The words in which the command and the console show the load, slow requests and sizes. Callers escape the results.

import type { DiskPart, LoadEntry, LoadList, SizesJson, SlowRequestJson, KeySizes } from '../../base/diagnosis-json.ts';

export const HIDDEN = '(hidden)';
export const HIDDEN_NOTE = 'A key or prefix is hidden unless you may read it. Administrators see all names.';
export const LOAD_TITLES: Readonly<Record<LoadList, string>> = {
  users: 'user',
  addresses: 'address',
  calls: 'call',
  prefixes: 'prefix',
  keys: 'key',
};
export const DISK_TITLES: Readonly<Record<DiskPart, string>> = {
  liveBytes: 'live data',
  historyBytes: 'history',
  indexBytes: 'indexes',
  rememberedResponseBytes: 'remembered responses',
  logBytes: 'log',
  ballastBytes: 'ballast',
  otherBytes: 'other',
};
export const DISK_PARTS = Object.keys(DISK_TITLES) as DiskPart[];

export function nameText(text: string | undefined, base64: string | undefined): string | undefined {
  return text ?? (base64 === undefined ? undefined : `${base64} (base64)`);
}

export function loadName(list: LoadList, { name, nameBase64 }: LoadEntry): string {
  if (name === '') return list === 'users' ? '(anonymous)' : '(all keys)';
  return nameText(name, nameBase64) ?? HIDDEN;
}

/** Small rates keep a decimal, so that a rare conflict does not show as 0. */
export function rateText(count: number, seconds: number): string {
  const rate = count / seconds;
  return rate >= 10 || Number.isInteger(rate) ? String(Math.round(rate)) : rate.toPrecision(rate < 1 ? 1 : 2);
}

export function slowUser({ user, isRedacted }: SlowRequestJson): string {
  return user ?? (isRedacted ? HIDDEN : '-');
}

/** A prefix ends with a star. */
export function slowSubject({ key, keyBase64, prefix, prefixBase64, isRedacted }: SlowRequestJson): string {
  const start = nameText(prefix, prefixBase64);
  return start === undefined ? (nameText(key, keyBase64) ?? (isRedacted ? HIDDEN : '-')) : `${start}*`;
}

export function slowPlan({ plan }: SlowRequestJson): string {
  if (plan === undefined) return '-';
  const access = plan.index === null ? 'scan' : `index ${(plan.indexes ?? [plan.index]).join(', ')}`;
  return `${access}${plan.sortsInMemory === true ? ', sort in memory' : ''}, ${plan.examined ?? 0} keys examined`;
}

/** The rows of a table of sizes, with the total last. `prefix` is absent in the rows that are no group. */
export function sizeRows({
  groups,
  ungrouped,
  other,
  total,
}: SizesJson): (KeySizes & { name: string; prefix?: string })[] {
  const rest = [
    { name: '(keys without a delimiter)', ...ungrouped },
    { name: '(other prefixes)', ...other },
  ];
  return [
    ...groups.map((group) => ({ name: nameText(group.prefix, group.prefixBase64)!, ...group })),
    ...rest.filter(({ keys }) => keys > 0),
    { name: '(total)', ...total },
  ];
}
