/**
 * Thrown by blocking calls on a disk that was switched off. Code under test must not catch it and
 * go on.
 */
export class PowerLoss extends Error {
  override readonly name = 'PowerLoss';

  constructor() {
    super('the simulated machine is off');
  }
}
