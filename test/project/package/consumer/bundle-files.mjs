// Prints the source files of a bundle with a limiter in memory. An import of a Node module would fail it.

import { readFileSync } from "node:fs";
import { build } from "esbuild";

const options = { bundle: true, minify: true, platform: "neutral", write: false, metafile: true };
const stdin = {
  contents: 'export { createLimiter, tokenBucket } from "tidegate"',
  resolveDir: ".",
};
const { metafile } = await build({ stdin, ...options });
// A file of the package joins several source files, and names each in a comment.
const files = Object.keys(metafile.inputs)
  .filter((input) => input !== "<stdin>")
  .flatMap((input) => readFileSync(input, "utf8").match(/(?<=^\/\/ )src\/.*/gm) ?? []);
console.log(JSON.stringify(files));
