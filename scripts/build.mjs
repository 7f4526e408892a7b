// `npm run build [PACKAGE|all]`: compiles packages to their dist/, and copies their other files. npm pack and
// npm publish call it (prepack). A failed build leaves no dist/ behind.

import { spawnSync } from "node:child_process";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { ensurePackages, root } from "./shared/packages.mjs";
import { pinnedNode } from "./shared/pinned-node.mjs";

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
for (const name of ORDER[target]) build(join(root, "packages", name));
// The READMEs of all packages refer to this copy. The container image is built without the pages.
const docs = join(root, "docs");
if (existsSync(docs)) copyAssets(docs, join(root, "packages", "tidegate", "dist", "docs"));

function build(directory) {
  const dist = join(directory, "dist");
  rmSync(dist, { recursive: true, force: true });
  compile(directory, []);
  copyAssets(join(directory, "src"), dist);
  const { main } = JSON.parse(readFileSync(join(directory, "package.json"), "utf8"));
  if (main !== undefined) buildCommonJs(directory, join(dist, "cjs"));
}

/** Builds a second copy, for tools that cannot require an ES module, such as Jest. */
function buildCommonJs(directory, cjs) {
  const format = ["--module", "commonjs", "--moduleResolution", "bundler"];
  const off = ["--verbatimModuleSyntax", "--sourceMap", "--declarationMap"].flatMap((name) => [
    name,
    "false",
  ]);
  compile(directory, ["--outDir", cjs, "--noCheck", ...format, ...off]);
  for (const name of readdirSync(cjs, { recursive: true }).filter((one) => one.endsWith(".js"))) {
    const file = join(cjs, name);
    // Its only use is createRequire(), which also accepts a path.
    writeFileSync(file, readFileSync(file, "utf8").replaceAll("import.meta.url", "__filename"));
  }
  writeFileSync(join(cjs, "package.json"), '{ "type": "commonjs" }\n');
}

function compile(directory, options) {
  const tsc = join(root, "node_modules", "typescript", "bin", "tsc");
  const args = [tsc, "-p", join(directory, "tsconfig.build.json"), ...options];
  // Standard output belongs to npm pack --json.
  const { status } = spawnSync(pinnedNode(), args, { stdio: ["ignore", 2, 2] });
  if (status === 0) return;
  rmSync(join(directory, "dist"), { recursive: true, force: true });
  process.exit(1);
}

function copyAssets(source, dist) {
  for (const entry of readdirSync(source, { withFileTypes: true })) {
    const from = join(source, entry.name);
    const to = join(dist, entry.name);
    if (entry.isDirectory()) copyAssets(from, to);
    // The Lua files are part of script.ts.
    else if (!/\.(ts|lua)$/.test(entry.name)) {
      mkdirSync(dirname(to), { recursive: true });
      copyFileSync(from, to);
    }
  }
}
