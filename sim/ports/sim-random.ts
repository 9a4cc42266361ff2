import { Prng } from '../prng.ts';
import type { Random } from '../../src/ports/random.ts';

/** Repeatable randomness for one node. */
export class SimRandom extends Prng implements Random {}
