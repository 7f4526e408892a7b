// Chooses the tests of other programs for a change. A name is the beginning of a path in test/outside.

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";
import { root } from "../setup/packages.mjs";

const OUTSIDE = "test/outside/";

/** These run for each change, also for an unknown one. */
export const ALWAYS = [
  "project/install",
  "stores/",
  "clients/cases",
  "dashboard/dashboard.test",
  "proxies/envoy-rate-limit",
];

/** Further tests, by the beginning of a changed path. */
export const BY_CHANGE = {
  ".github/": ["project/release"],
  "clients/": ["clients/", "hosts/", "coming-from/"],
  "compose.yaml": ["deploy/compose"],
  "deploy/": ["deploy/"],
  Dockerfile: ["deploy/image"],
  "docs/": ["project/site"],
  "examples/": ["clients/languages", "models/gateway", "project/chat", "runtimes/durable-objects"],
  "package-lock.json": ["project/first-start", "deploy/image", "runtimes/runtimes"],
  "packages/client/": ["clients/fields", "hosts/javascript", "runtimes/runtimes"],
  "packages/control/": ["dashboard/"],
  "packages/dashboard-agent/": ["dashboard/"],
  "packages/envoy-quota/": ["proxies/envoy-quota"],
  "packages/server/dashboard/": ["dashboard/"],
  "packages/server/proto/": ["clients/"],
  "packages/server/src/calls/": ["clients/fields"],
  "packages/server/src/cli/": ["project/data-steps", "proxies/envoy", "deploy/image"],
  "packages/server/src/config": ["deploy/compose", "deploy/kubernetes.test"],
  "packages/server/src/frontends/": ["clients/", "proxies/", "coming-from/envoy"],
  "packages/server/src/frontends/admin/": ["dashboard/"],
  "packages/server/src/net/": ["clients/grpc", "proxies/"],
  "packages/server/src/node/": ["dashboard/", "project/data-steps"],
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

/** Returns the test files for these changed paths. Also chooses the tests of a changed page, and changed tests. */
export function chooseOutsideTests(changed) {
  const names = [...ALWAYS, ...changed.flatMap(namesFor)];
  const pages = changed.filter((path) => path.endsWith(".md") && existsSync(join(root, path)));
  return findOutsideTests().filter(
    (file) =>
      names.some((name) => file.startsWith(OUTSIDE + name)) ||
      pages.some((page) => read(page).includes(`test=${file}`) || read(file).includes(page)),
  );
}

export function findOutsideTests(folder = OUTSIDE) {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = posix.join(folder, entry.name);
    if (entry.isDirectory()) return entry.name === "node_modules" ? [] : findOutsideTests(path);
    return path.endsWith(".test.ts") ? [path] : [];
  });
}

function namesFor(path) {
  if (!path.startsWith(OUTSIDE))
    return Object.entries(BY_CHANGE).flatMap(([start, names]) =>
      path.startsWith(start) ? names : [],
    );
  const name = posix.relative(OUTSIDE, path);
  // A helper stands for the tests of its folder.
  return name.endsWith(".test.ts") ? name : name.slice(0, name.indexOf("/") + 1);
}

const read = (path) => readFileSync(join(root, path), "utf8");
