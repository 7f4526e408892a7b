// The projects and tags of the tests. test/README.md says how to run them.

import { globSync, readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { defineConfig } from "vitest/config";

const isLong = process.env.TIDEGATE_TEST_LONG === "1";
/** Set by `npm run test:outside`, which installs the programs that those tests need. */
const isOutside = process.env.TIDEGATE_TEST_OUTSIDE === "1";

const MINUTE_MS = 60_000;
/** Long enough for a very busy machine. A test that fails usually ends much sooner, in `eventually()`. */
const TIMEOUT_MS = (isLong || isOutside ? 30 : 10) * MINUTE_MS;

const INSIDE = ["test/!(outside)/**/*.test.ts", "packages/*/test/**/*.test.ts"];
const SLOWEST_OUTSIDE =
  "test/outside/**/{rollout,site,install,store-faults,any-client,cases,dashboard}.test.ts";

function project(name, include, options = {}) {
  return { extends: true, test: { name, include, ...options } };
}

/** Returns the files that have a comment such as "// Needs its own process: it measures the heap." */
function findFilesThatNeed(what) {
  const comment = new RegExp(`^// Needs ${what}\\b`, "m");
  return globSync(INSIDE, { cwd: import.meta.dirname }).filter((file) =>
    comment.test(readFileSync(`${import.meta.dirname}/${file}`, "utf8")),
  );
}

// Vitest starts projects in the order of their names. The long ones come first, so that no core idles at the end.

function insideProjects() {
  const slow = INSIDE.map((pattern) => pattern.replace(".test.ts", ".slow.test.ts"));
  const isSlow = (file) => file.endsWith(".slow.test.ts");
  const isolated = findFilesThatNeed("its own process");
  const alone = findFilesThatNeed("the machine to itself");

  return [
    // Most files would spend much of their time on loading and compiling the sources, so they share their processes.
    project("long", slow, { exclude: [...isolated, ...alone], isolate: false }),
    project("long-isolated", isolated.filter(isSlow)),
    project("quick", INSIDE, { exclude: [...slow, ...isolated], isolate: false }),
    project("quick-isolated", isolated, { exclude: slow }),
    project("alone", alone, { maxWorkers: 1, sequence: { groupOrder: 1 } }),
  ];
}

function outsideProjects() {
  return [
    project("long-outside", [SLOWEST_OUTSIDE]),
    project("outside", ["test/outside/**/*.test.ts"], { exclude: [SLOWEST_OUTSIDE] }),
  ];
}

export default defineConfig({
  test: {
    projects: isOutside ? outsideProjects() : insideProjects(),
    tags: [
      { name: "long", description: "Only in npm test -- --long" },
      { name: "release", description: "Only in npm run test:release" },
    ],

    // Node loads the sources itself, as it does for `npm start`. Vite's loader would bypass Node's resolve hooks.
    experimental: { viteModuleRunner: false, nodeLoader: false },
    execArgv: [
      "--conditions=@tidegate/source",
      `--import=${import.meta.resolve("./test/support/exit-on-signal.ts")}`,
      // The set-up file prints warnings instead, so that Vitest shows only those of failed tests.
      "--no-warnings",
    ],
    setupFiles: ["test/support/set-up.ts"],
    silent: "passed-only",

    // More processes than cores, because many tests wait for servers. The long ones also wait for real timeouts.
    maxWorkers: Math.min(availableParallelism() + 1, 8) + (isLong || isOutside ? 1 : 0),
    maxConcurrency: 32,
    sequence: { hooks: "list" },
    testTimeout: TIMEOUT_MS,
    hookTimeout: TIMEOUT_MS,
    coverage: { exclude: ["**/test/**", "scripts/**"] },
  },
});
