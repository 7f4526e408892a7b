// Settings of tsdown for the package in the working directory. Its entry points are those of its package.json.

import { readFileSync } from "node:fs";

const manifest = JSON.parse(readFileSync("package.json", "utf8"));
const sources = Object.values(manifest.exports).flatMap((paths) => paths["@tidegate/source"] ?? []);

const common = {
  cwd: process.cwd(),
  root: "src",
  entry: sources,
  tsconfig: "tsconfig.build.json",
  target: false,
  deps: { neverBundle: true },
  dts: true,
  outExtensions: () => ({ js: ".js", dts: ".d.ts" }),
  clean: false,
  failOnWarn: true,
  // It comes with every use of TypeScript 7.
  suppressWarnings: ["TypeScript Go is experimental"],
  // Else a busy machine would cause a warning.
  checks: { bundlerTimings: false },
};

/** Code that several entry points use stands in shared chunks, so each class exists once. */
const library = {
  ...common,
  outputOptions: {
    chunkFileNames: "chunks/[name]-[hash].js",
    esModule: true,
    // The bundler of an application must see the plain `require("ioredis")`.
    polyfillRequire: false,
  },
};

/** For tools that cannot require an ES module, such as Jest. */
const commonJs = {
  ...library,
  format: "cjs",
  outDir: "dist/cjs",
  // Its only use is createRequire(), which also accepts a path.
  define: { "import.meta.url": "__filename" },
};

/** The service finds its files relative to its modules, so each module stays a file in its place. */
const service = {
  ...common,
  entry: [...sources, "./src/cli/main.ts", "./src/cli/serve/load-worker.ts"],
  unbundle: true,
  dts: false,
};

/** Its types need only one file. */
const serviceTypes = { ...common, dts: { dtsOnly: true } };

// biome-ignore lint/style/noDefaultExport: tsdown reads the default export.
export default manifest.bin === undefined ? [library, commonJs] : [service, serviceTypes];
