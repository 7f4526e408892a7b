// Chooses the tests in test/outside that a change concerns. They run other programs, so all of them would take too
// long. The tables name tests by a prefix of their path in that folder.

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";
import { root } from "../setup/packages.mjs";

const OUTSIDE = "test/outside/";

/** These run for every change. */
export const ALWAYS = [
  "project/install",
  "stores/",
  "clients/cases",
  "dashboard/dashboard.test",
  "proxies/envoy-rate-limit",
];

/** Further tests, by a prefix of the changed path. */
export const BY_CHANGE = {
  ".github/": ["project/release"],
  "clients/": ["clients/", "hosts/", "coming-from/"],
  "compose.yaml": ["deploy/compose"],
  "deploy/": ["deploy/"],
  Dockerfile: ["deploy/image"],
  "docs/": ["project/site"],
  "examples/": ["clients/languages", "models/gateway", "project/chat", "runtimes/durable-objects"],
  "package-lock.json": ["project/first-start", "deploy/image", "runtimes/runtimes"],
  "package.json": ["project/first-start"],
  "packages/client/": ["clients/fields", "hosts/javascript", "runtimes/runtimes"],
  "packages/control/": ["dashboard/"],
  "packages/dashboard-agent/": ["dashboard/"],
  "packages/envoy-quota/": ["proxies/envoy-quota"],
  "packages/replay/": ["project/install", "deploy/image"],
  "packages/server/dashboard/": ["dashboard/"],
  "packages/server/proto/": ["clients/"],
  "packages/server/src/calls/": ["clients/fields"],
  "packages/server/src/cli/": ["project/data-steps", "proxies/envoy", "deploy/image"],
  "packages/server/src/config": ["deploy/compose", "deploy/kubernetes.test"],
  "packages/server/src/frontends/": ["clients/", "proxies/", "coming-from/envoy"],
  "packages/server/src/frontends/admin/": ["dashboard/"],
  "packages/server/src/net/": ["clients/grpc", "proxies/"],
  "packages/server/src/node/": ["dashboard/", "project/data-steps", "project/migrate-to-redis"],
  "packages/server/src/telemetry/": ["deploy/monitoring"],
  "packages/tidegate/redis-script.lua": ["project/lua"],
  "packages/control/src/cluster/lua/": ["project/lua"],
  "packages/server/src/node/cluster/lua/": ["project/lua"],
  "packages/tidegate/src/drop-in/": ["versions/"],
  "packages/tidegate/src/middleware/": ["frameworks/", "hosts/javascript"],
  "packages/tidegate/src/outgoing/": ["models/"],
  "packages/tidegate/src/platform/": ["runtimes/"],
  "packages/tidegate/src/runtime/": ["runtimes/"],
  "packages/tidegate/src/stores/": ["runtimes/"],
  "scripts/": ["project/", "deploy/image", "deploy/kubernetes.test"],
  "site/": ["project/site"],
};

/** Returns the test files for these changed paths. */
export function chooseOutsideTests(changed) {
  const prefixes = [...ALWAYS, ...changed.flatMap(testPrefixesFor)];
  const changedPages = changed.filter(
    (path) => path.endsWith(".md") && existsSync(join(root, path)),
  );

  return findOutsideTests().filter(
    (file) =>
      prefixes.some((prefix) => file.startsWith(OUTSIDE + prefix)) ||
      changedPages.some((page) => testsPage(file, page)),
  );
}

export function findOutsideTests(folder = OUTSIDE) {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = posix.join(folder, entry.name);
    if (entry.isDirectory()) return entry.name === "node_modules" ? [] : findOutsideTests(path);
    return path.endsWith(".test.ts") ? [path] : [];
  });
}

function testPrefixesFor(changedPath) {
  if (changedPath.startsWith(OUTSIDE)) {
    const name = posix.relative(OUTSIDE, changedPath);
    if (name.endsWith(".test.ts")) return [name];
    // A helper concerns the tests of its folder. At the top, the prefix is empty and selects all.
    return [name.slice(0, name.indexOf("/") + 1)];
  }

  return Object.entries(BY_CHANGE)
    .filter(([pathPrefix]) => changedPath.startsWith(pathPrefix))
    .flatMap(([, testPrefixes]) => testPrefixes);
}

/** Whether a code block of the page names the test file, or the test file names the page. */
function testsPage(file, page) {
  return read(page).includes(`test=${file}`) || read(file).includes(page);
}

const read = (path) => readFileSync(join(root, path), "utf8");
