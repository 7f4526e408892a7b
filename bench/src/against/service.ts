// The command `tidegate` of the checkout in BENCH_CHECKOUT, with Tidegate's packages of that checkout. Other packages
// come from this checkout, so nothing needs to be installed there.

import { realpathSync } from "node:fs";
import { registerHooks } from "node:module";
import { pathToFileURL } from "node:url";
import { entryPointOf, HERE } from "./checkout.ts";

const checkout = process.env.BENCH_CHECKOUT!;
const theirs = `${pathToFileURL(realpathSync(`${checkout}/packages`))}/`;
const ours = pathToFileURL(`${HERE}packages/`).href;

registerHooks({
  resolve(specifier, context, next) {
    const own = /^tidegate(?:-(\w+))?(\/.*)?$/.exec(specifier);
    if (own !== null) return next(entryPointOf(checkout, `.${own[2] ?? ""}`, own[1]), context);
    const isPackage = /^[@\w][^:]*$/.test(specifier);
    const parentURL = isPackage ? context.parentURL?.replace(theirs, ours) : context.parentURL;
    return next(specifier, { ...context, parentURL });
  },
});
await import(pathToFileURL(`${checkout}/packages/server/bin/tidegate.js`).href);
