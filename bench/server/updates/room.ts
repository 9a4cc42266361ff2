const SETTINGS = 40;

/** A document of 2 KB. The members that the benchmarks change come last. */
export function roomDocument(): object {
  const setting = (i: number): [string, object] => [`setting${i}`, { isOn: i % 2 === 0, text: `the value ${i}` }];
  const settings = Object.fromEntries(Array.from({ length: SETTINGS }, (_, i) => setting(i)));
  return { title: 'A busy room', settings, members: ['ann', 'bob', 'eve'], topic: '', stats: { joins: 0 } };
}

export const MESSAGE = {
  from: 'ann',
  text: 'A message of about a hundred bytes, as people write them in a busy room.',
};
