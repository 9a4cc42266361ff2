/**
 * Whether an unknown option or member looks like a condition: `ifMatch`, `IfRevision`, `if_absent`,
 * `ifexists`. A write refuses it, as to ignore it would overwrite data.
 */
export function isConditionName(name: string): boolean {
  return /^[iI]f[A-Z_-]/.test(name) || /^if[_-]?(?:rev|absent|exist|not|match|none|unchanged|unmodified)/i.test(name);
}
