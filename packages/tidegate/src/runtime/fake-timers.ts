// Detects the fake timers of an application's tests, which replace the global `Date` and later restore it.

export class FakeTimers {
  /** The result of the last detect(); at first, the state at the creation. */
  wereOn = isDateFake();
  #knownDate = Date;

  /** Returns whether fake timers are on now. Each check calls it, so it examines `Date` only if that was replaced. */
  detect(): boolean {
    if (Date !== this.#knownDate) {
      this.#knownDate = Date;
      this.wereOn = isDateFake();
    }
    return this.wereOn;
  }
}

/**
 * Fake timers mark their `Date`: Jest, Vitest and Sinon with `clock`, node:test with `isMock`. MockDate has a subclass.
 * Next.js only wraps the constructor.
 */
function isDateFake(): boolean {
  return "clock" in Date || "isMock" in Date || "now" in Object.getPrototypeOf(Date);
}
