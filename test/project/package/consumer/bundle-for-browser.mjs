// Bundles entry points for a browser, each on its own: node bundle-for-browser.mjs SPECIFIER…
// This fails if one of them imports a module of Node, even through a chunk of which it uses only a part.

import { build } from "esbuild";

for (const specifier of process.argv.slice(2)) {
  await build({
    stdin: { contents: `export * from "${specifier}";`, resolveDir: process.cwd() },
    bundle: true,
    platform: "browser",
    format: "esm",
    write: false,
  });
}
