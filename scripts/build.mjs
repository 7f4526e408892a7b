// `npm run build [PACKAGE|all]`: compiles packages to their dist/, copies their other files, and writes their
// README.md. npm pack and npm publish call it (prepack). A failed build leaves no dist/ behind.

import { spawnSync } from "node:child_process";
import { cpSync, existsSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { writePackedDocs } from "./packing/packed-docs.mjs";
import { ensurePackages, root } from "./setup/packages.mjs";
import { pinnedNode } from "./setup/pinned-node.mjs";

// The other packages are compiled against the library's declarations, so the library comes first.
const ORDER = {
  tidegate: ["tidegate"],
  server: ["tidegate", "server"],
  client: ["tidegate", "client"],
  all: ["tidegate", "server", "client"],
};

const target = process.argv[2] ?? "all";
if (!Object.hasOwn(ORDER, target) || process.argv.length > 3) {
  console.error(`usage: node scripts/build.mjs [${Object.keys(ORDER).join("|")}]`);
  process.exit(2);
}
ensurePackages();
for (const name of ORDER[target]) {
  const directory = join(root, "packages", name);
  const dist = join(directory, "dist");
  rmSync(dist, { recursive: true, force: true });
  compile(directory);
  const cjs = join(dist, "cjs");
  if (existsSync(cjs)) writeFileSync(join(cjs, "package.json"), '{ "type": "commonjs" }\n');
  // The files of the dashboard, which browsers load as they are.
  for (const file of readdirSync(join(directory, "src"), { recursive: true })) {
    if (/\.(js|css)$/.test(file)) cpSync(join(directory, "src", file), join(dist, file));
  }
  writePackedDocs(`packages/${name}`, process.env);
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
