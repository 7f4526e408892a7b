// A plugin for the library's build. It publishes each .cjs file of the sources as it is, beside the chunk that imports
// it. Inside a chunk, the file would no longer be CommonJS. bundled-ioredis.cjs explains why that matters.

import { readFileSync } from "node:fs";
import { dirname, posix, resolve } from "node:path";

/** Paths of the source files, by the specifier that imports them. */
const sources = new Map();

export const keepCommonJsFiles = {
  name: "keep-common-js-files",

  resolveId(specifier, importer) {
    if (!/^\.\/[\w-]+\.cjs$/.test(specifier)) return null;

    sources.set(specifier, resolve(dirname(importer), specifier));
    return { id: specifier, external: true };
  },

  generateBundle(_options, bundle) {
    for (const { fileName, imports = [] } of Object.values(bundle)) {
      for (const specifier of imports.filter((imported) => sources.has(imported))) {
        this.emitFile({
          type: "asset",
          fileName: posix.join(posix.dirname(fileName), specifier),
          source: readFileSync(sources.get(specifier)),
        });
      }
    }
  },
};
