// Bundles an application that imports only the class of errors, and prints the names that the bundle defines.

import { build } from "esbuild";

const { outputFiles } = await build({
  stdin: { contents: 'export { TidegateError } from "tidegate";', resolveDir: process.cwd() },
  bundle: true,
  format: "esm",
  write: false,
});
const definitions = outputFiles[0].text.matchAll(/^(?:var|function) (\w+)/gm);
console.log(JSON.stringify(Array.from(definitions, ([, name]) => name)));
