// Chooses the tests in test/outside that CI runs. They start other programs, so all of them would take too long. The
// nightly workflow runs the rest.

import { existsSync } from "node:fs";
import { join } from "node:path";
import { root } from "../setup/packages.mjs";

/** These run for every change. FOR_EVERY_CHANGE in test-programs.mjs lists their programs. */
export const ALWAYS = [
  // The first example, from the packed library and behind a proxy.
  "proxies/first-example",
  // A quota in all clients, through outages of Redis and of the service, to its export.
  "clients/month-end",
  "clients/outages",
  // No other test of CI reaches the code of these: the Python and Go clients, SQL, the dashboard's page and Lua's lint.
  "clients/cases",
  "stores/postgres",
  "dashboard/dashboard",
  "project/lua",
  // The own tests of these two clients, for everything that the shared cases cannot express.
  "clients/go",
  "clients/python",
].map((name) => `test/outside/${name}.test.ts`);

/** Returns the fixed set, and the test files among these changed paths. */
export function chooseOutsideTests(changed) {
  const changedTests = changed.filter(
    (path) => /^test\/outside\/.*\.test\.ts$/.test(path) && existsSync(join(root, path)),
  );
  return [...new Set([...ALWAYS, ...changedTests])];
}
