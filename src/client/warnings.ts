/**
 * What a client that is not `strict` accepts although it is probably a mistake.
 * docs/guides/client.md explains each.
 */
export type WarningCode =
  | 'CAIRN_IGNORED_OPTION'
  | 'CAIRN_OPTION_VALUE'
  | 'CAIRN_NO_TTL'
  | 'CAIRN_NO_CONDITION'
  | 'CAIRN_NESTED_BYTES'
  | 'CAIRN_DUPLICATE_KEY'
  | 'CAIRN_ILL_FORMED_KEY';

/** Valid arguments that probably do not do what was meant. Even a `strict` client accepts them. */
export type HintCode = 'CAIRN_UPDATE_SYNTAX' | 'CAIRN_SWAPPED_BOUNDS' | 'CAIRN_NOT_JSON_SCHEMA' | 'CAIRN_TIME_OFFSET';

const ONLY_ONCE = 'Further cases of this kind are not reported.';
const emitted = new Set<WarningCode | HintCode>();

/** Emits each kind of warning once in a process. `describe` is called only then. */
export function warnOnce(code: WarningCode, describe: () => string): void {
  if (emitted.has(code)) return;
  emitted.add(code);
  const detail = `A CairnClient with \`strict: true\` throws an error instead of this warning. ${ONLY_ONCE}`;
  process.emitWarning(describe(), { type: 'CairnWarning', code, detail });
}

/** Emits each kind of hint once in a process. `find` returns null if there is no mistake. */
export function hintOnce(code: HintCode, find: () => string | null): void {
  const hint = emitted.has(code) ? null : find();
  if (hint === null) return;
  emitted.add(code);
  process.emitWarning(hint, { type: 'CairnWarning', code, detail: ONLY_ONCE });
}
