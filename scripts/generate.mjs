// `npm run generate`: writes all files that follow from others. Tests fail if one of them is stale.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { findHelm, renderManifests } from "./generate/manifests.mjs";
import { ensurePackages, root } from "./setup/packages.mjs";
import { runSource } from "./setup/run-source.mjs";

if (process.argv.length > 2) {
  console.error("npm run generate takes no arguments. npm test reports stale files.");
  process.exit(2);
}
ensurePackages();
// The Redis script comes first, because the other generators load the library.
await import("./generate/lua.mjs");

const MANIFESTS = "deploy/kubernetes.yaml";
const helm = findHelm();
if (helm === undefined) {
  console.log(`skipped ${MANIFESTS}: it needs Helm, from https://helm.sh/docs/intro/install`);
} else {
  writeFileSync(join(root, MANIFESTS), renderManifests(helm));
  console.log(`wrote ${MANIFESTS}`);
}
runSource("scripts/generate/main.ts");
