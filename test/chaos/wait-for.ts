import { sleep } from './system.ts';
import { ChaosViolation } from './violation.ts';

/** Long enough for everything that does happen, also on a very busy machine. */
export const TIMEOUT_MS = 120_000;
const POLL_INTERVAL_MS = 100;

/** Waits until `obstacle` returns null. Until then it says what it finds instead. */
export async function waitFor(what: string, obstacle: () => string | null | Promise<string | null>): Promise<void> {
  for (const endMs = performance.now() + TIMEOUT_MS; ; await sleep(POLL_INTERVAL_MS)) {
    const found = await obstacle();
    if (found === null) return;
    if (performance.now() > endMs) {
      throw new ChaosViolation(`expected within ${TIMEOUT_MS / 1000} s that ${what}, found ${found}`);
    }
  }
}
