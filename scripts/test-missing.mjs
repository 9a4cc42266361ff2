// A reporter for node:test that fails the run if a test was skipped because a program or a public test suite is
// missing. Without it, a failed installation would make CI pass with fewer tests.

/** The reason of such a skip must contain one of these phrases. */
const MISSING = /not installed|is missing/;

export default async function* reportMissing(events) {
  const lines = [];
  for await (const { type, data } of events) {
    if (type === 'test:pass' && MISSING.test(String(data.skip))) lines.push(`✖ ${data.name}: ${data.skip}\n`);
  }
  if (lines.length === 0) return;
  process.exitCode = 1;
  yield `\nCAIRN_TEST_REQUIRE_PROGRAMS is set, so these tests must not be skipped:\n${lines.join('')}`;
}
