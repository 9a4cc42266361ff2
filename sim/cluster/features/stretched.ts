/** The tuning with all its times multiplied by `slowness`. */
export function stretched<Tuning extends object>(tuning: Tuning, slowness: number): Tuning {
  const times = Object.entries(tuning).filter(([name]) => name.endsWith('Ms')) as [string, number][];
  return { ...tuning, ...Object.fromEntries(times.map(([name, ms]) => [name, ms * slowness])) };
}
