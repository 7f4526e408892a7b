// The command `tidegate` of the checkout in BENCH_CHECKOUT, with the library of that checkout. Other packages come from
// this checkout, so nothing needs to be installed there.

import { realpathSync } from "node:fs";
import { registerHooks } from "node:module";
import { pathToFileURL } from "node:url";
import { doorOf, HERE } from "./checkout.ts";

const checkout = process.env.BENCH_CHECKOUT!;
const server = pathToFileURL(realpathSync(`${checkout}/packages/server/src`)).href;
const ownServer = pathToFileURL(`${HERE}packages/server/package.json`).href;

registerHooks({
  resolve(specifier, context, next) {
    if (/^tidegate(\/|$)/.test(specifier)) {
      return next(doorOf(checkout, specifier.replace("tidegate", ".")), context);
    }
    const isPackage = /^[@\w][^:]*$/.test(specifier) && context.parentURL?.startsWith(server);
    return next(specifier, isPackage ? { ...context, parentURL: ownServer } : context);
  },
});
await import(pathToFileURL(`${checkout}/packages/server/bin/tidegate.js`).href);
