// Prints the size and the files of a bundle with a limiter in memory. An import of a Node module would fail it.

import { gzipSync } from "node:zlib";
import { build } from "esbuild";

const options = { bundle: true, minify: true, platform: "neutral", write: false, metafile: true };
const stdin = {
  contents: 'export { createLimiter, tokenBucket } from "tidegate"',
  resolveDir: ".",
};
const { outputFiles, metafile } = await build({ stdin, ...options });
const bytes = gzipSync(outputFiles[0].contents).length;
console.log(JSON.stringify({ bytes, files: Object.keys(metafile.inputs) }));
