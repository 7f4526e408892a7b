// `npm run build [FOLDER…]`: compiles packages to their dist/, copies their other files, and writes their README.md.
// npm pack and npm publish call it (prepack). Each package is compiled against the sources of the others, so the order
// does not matter. A failed build leaves no dist/ behind, and one that is up to date is left alone.

import { spawnSync } from "node:child_process";
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { hashInputs, isBuilt, recordBuild } from "./packing/fingerprint.mjs";
import { writePackedDocs } from "./packing/packed-docs.mjs";
import { listPackages } from "./packing/workspaces.mjs";
import { ensurePackages, root } from "./setup/packages.mjs";
import { pinnedNode } from "./setup/pinned-node.mjs";

const all = listPackages().map(({ folder }) => folder);
const given = process.argv.slice(2);
if (!given.every((name) => all.includes(name))) {
  console.error(`usage: node scripts/build.mjs [${all.join("|")}]…`);
  process.exit(2);
}
ensurePackages();
for (const name of given.length === 0 ? all : given) {
  const inputs = hashInputs(`packages/${name}`);
  if (isBuilt(`packages/${name}`, inputs)) continue;
  const directory = join(root, "packages", name);
  const dist = join(directory, "dist");
  rmSync(dist, { recursive: true, force: true });
  compile(directory);
  const cjs = join(dist, "cjs");
  if (existsSync(cjs)) writeFileSync(join(cjs, "package.json"), '{ "type": "commonjs" }\n');
  writePackedDocs(`packages/${name}`, process.env);
  recordBuild(`packages/${name}`, inputs);
}

function compile(directory) {
  const tsdown = join(root, "node_modules", "tsdown", "dist", "run.mjs");
  const args = [
    tsdown,
    "--log-level",
    "warn",
    "--config",
    join(root, "scripts", "packing", "tsdown-config.mjs"),
  ];
  // Standard output belongs to npm pack --json.
  const { status } = spawnSync(pinnedNode(), args, { cwd: directory, stdio: ["ignore", 2, 2] });
  if (status === 0) return;
  rmSync(join(directory, "dist"), { recursive: true, force: true });
  process.exit(1);
}
