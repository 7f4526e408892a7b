// Bundles the application into single files, with esbuild and with Rollup: node bundle.mjs DIRECTORY

import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { rollup } from "rollup";

const input = "bundled.mjs";
const directory = process.argv[2];

// An ES module needs a `require` for the CommonJS packages that esbuild puts into the bundle.
const require =
  'import { createRequire } from "node:module"; const require = createRequire(import.meta.url);';
const common = { entryPoints: [input], bundle: true, platform: "node" };
await build({ ...common, format: "cjs", outfile: join(directory, "esbuild.cjs") });
const banner = { js: require };
await build({ ...common, format: "esm", outfile: join(directory, "esbuild.mjs"), banner });

const tidegate = {
  name: "tidegate",
  resolveId: (id) => (id.startsWith("tidegate") ? fileURLToPath(import.meta.resolve(id)) : null),
};
const bundle = await rollup({ input, external: /^node:/, plugins: [tidegate] });
// Rollup leaves ioredis out, so these files are beside the installed packages.
await bundle.write({ format: "cjs", file: "rollup.cjs" });
await bundle.write({ format: "es", file: "rollup.mjs" });
