// A reporter for Vitest that records the result of each test file as soon as it has ended. See release-results.mjs.

import { relative } from "node:path";
import { recordResult } from "./release-results.mjs";

export default class ReleaseReporter {
  #file = String(process.env.TIDEGATE_TEST_RESULTS);
  /** @type {import("vitest/node").Vitest | undefined} */
  #vitest;
  #isInterrupted = false;
  #hasRecordedError = false;

  /** @param {import("vitest/node").Vitest} vitest */
  onInit(vitest) {
    this.#vitest = vitest;

    // The files that are running then end with errors or with skipped tests, which is no result.
    const interrupt = () => {
      this.#isInterrupted = true;
    };
    vitest.onCancel(interrupt);
    for (const signal of ["SIGINT", "SIGTERM"]) process.prependOnceListener(signal, interrupt);
  }

  /** @param {import("vitest/node").TestModule} module */
  onTestModuleEnd(module) {
    this.#recordUnhandledError();
    this.#record(relative(".", module.moduleId), module.ok());
  }

  onTestRunEnd() {
    this.#recordUnhandledError();
  }

  /** A crash or a lost rejection fails no file. Vitest reports it at the end, which a run may never reach. */
  #recordUnhandledError() {
    if (this.#hasRecordedError || !this.#vitest?.state.getUnhandledErrors().length) return;
    this.#hasRecordedError = true;
    this.#record("an error outside the tests", false);
  }

  /** @param {string} step @param {boolean} hasPassed */
  #record(step, hasPassed) {
    if (!this.#isInterrupted) recordResult(this.#file, { step, hasPassed });
  }
}
