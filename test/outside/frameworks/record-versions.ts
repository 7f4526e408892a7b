// For --import, after any other hook: notes which version of each package the repository's own code receives. Each
// line of loaded-versions.txt in the working directory is like "express@4.18.0".

import { appendFileSync, readFileSync } from "node:fs";
import { registerHooks } from "node:module";
import { resolve } from "node:path";

const RECORD = resolve("loaded-versions.txt");
/** Matches the folder of the package in the URL of one of its files. */
const PACKAGE_FOLDER = /^file:.*\/node_modules\/(@[^/]+\/)?[^/]+\//;

registerHooks({
  resolve(specifier, context, next) {
    const resolved = next(specifier, context);
    const isOurs = !context.parentURL?.includes("/node_modules/");
    const folder = PACKAGE_FOLDER.exec(resolved.url)?.[0];

    if (isOurs && folder !== undefined) {
      const { name, version } = JSON.parse(readFileSync(new URL("package.json", folder), "utf8"));
      appendFileSync(RECORD, `${name}@${version}\n`);
    }
    return resolved;
  },
});
