// Prints the size and the source files of a bundle with a limiter in memory. An import of a Node module would fail it.

import { readFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { build } from "esbuild";

const options = { bundle: true, minify: true, platform: "neutral", write: false, metafile: true };
const stdin = {
  contents: 'export { createLimiter, tokenBucket } from "tidegate"',
  resolveDir: ".",
};
const { outputFiles, metafile } = await build({ stdin, ...options });
const bytes = gzipSync(outputFiles[0].contents).length;
// A file of the package joins several source files, and names each in a comment.
const files = Object.keys(metafile.inputs)
  .filter((input) => input !== "<stdin>")
  .flatMap((input) => readFileSync(input, "utf8").match(/(?<=^\/\/ )src\/.*/gm) ?? []);
// They share a file with the memory store, so only the output shows whether they were left out.
const hasSharedCalls = outputFiles[0].text.includes("takeAll:");
console.log(JSON.stringify({ bytes, files, hasSharedCalls }));
