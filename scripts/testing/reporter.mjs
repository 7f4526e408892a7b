// Vitest's default reporter, with a plain line for each file and for the whole run. Vitest would count the tests of a
// longer run as skipped, which looks as if something were missing.

import { relative } from "node:path";
import { DefaultReporter } from "vitest/node";

const LEFT_OUT = {
  long: process.env.TIDEGATE_TEST_LONG !== "1",
  release: process.env.TIDEGATE_TEST_RELEASE !== "1",
};

export default class Reporter extends DefaultReporter {
  printTestModule(module) {
    const counts = countTests([module]);
    const mark = counts.failed === 0 ? "✔" : "✖";
    const seconds = (module.diagnostic().duration / 1_000).toFixed(1);
    this.log(`${mark} ${relative(".", module.moduleId)} (${describe(counts)}, ${seconds} s)`);
    // The details come at the end, which a long run may reach much later, or never.
    for (const line of describeFailures(module)) this.log(`    ${line}`);
  }

  onTestRunEnd(modules, unhandledErrors, reason) {
    super.onTestRunEnd(modules, unhandledErrors, reason);

    const counts = countTests(modules);
    counts.failed += unhandledErrors.length;
    this.log(describe(counts));

    if (counts.passed + counts.failed === 0) {
      this.log("No test has run. Check the name that you gave, or try npm run test:release.");
    }
  }

  /** The last line of onTestRunEnd() replaces this summary. */
  reportTestSummary() {}
}

/** An error in a hook, or while a file loads, counts as a failed test. */
function countTests(modules) {
  const counts = { passed: 0, failed: 0, skipped: 0, pending: 0 };

  for (const module of modules) {
    const suites = [module, ...module.children.allSuites()];
    counts.failed += suites.filter((suite) => suite.errors().length > 0).length;

    for (const test of module.children.allTests()) {
      const { state } = test.result();
      const isOfLongerRun = state === "skipped" && test.tags.some((tag) => LEFT_OUT[tag]);
      if (!isOfLongerRun) counts[state] += 1;
    }
  }
  return counts;
}

/** Returns the name and the first line of the error of each failed test or hook. */
function describeFailures(module) {
  const failures = [
    ...[module, ...module.children.allSuites()].map((suite) => [suite.fullName, suite.errors()]),
    ...module.children.allTests("failed").map((test) => [test.fullName, test.result().errors]),
  ];
  return failures
    .filter(([, errors]) => errors.length > 0)
    .map(([name = "the file", [error]]) => `${name}: ${error.message.split("\n", 1)}`);
}

function describe({ passed, failed, skipped }) {
  return `${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ""}`;
}
