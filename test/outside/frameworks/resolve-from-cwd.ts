// For --import: the packages that the working directory depends on replace those of the repository.

import { readFileSync } from "node:fs";
import { registerHooks } from "node:module";
import { pathToFileURL } from "node:url";

const names = Object.keys(JSON.parse(readFileSync("package.json", "utf8")).dependencies);
const parentURL = pathToFileURL("package.json").href;

registerHooks({
  resolve(specifier, context, next) {
    const isOurs = !context.parentURL?.includes("/node_modules/");
    const isReplaced = isOurs && names.some((name) => `${specifier}/`.startsWith(`${name}/`));
    return next(specifier, isReplaced ? { ...context, parentURL } : context);
  },
});
